//! `docs/guide/first-application.md` shows this program as it is, and the chat on `mio` is as short as promised.

#[test]
fn the_page_shows_every_file_of_the_program() {
    let page = include_str!("../../../docs/guide/first-application.md");
    for file in [include_str!("../src/lib.rs"), include_str!("../src/main.rs")] {
        let first = file.lines().next().unwrap_or_default();
        assert!(
            page.contains(&format!("```rust\n{file}```")),
            "the page differs in the file that begins with '{first}'"
        );
    }
}

#[test]
fn the_chat_on_mio_has_at_most_60_lines() {
    let lines = include_str!("../examples/mio_chat.rs").lines().count();
    assert!(lines <= 60, "it has {lines}");
}
