//! `docs/guide/first-application.md` shows this program as it is.

#[test]
fn the_page_shows_every_file_of_the_program() {
    let page = include_str!("../../../docs/guide/first-application.md");
    for file in [include_str!("../src/lib.rs"), include_str!("../src/main.rs"), include_str!("simulated.rs")] {
        assert!(page.contains(&format!("```rust\n{file}```")), "the page lacks:\n{file}");
    }
}
