//! The tests that `docs/guide/your-own-protocol.md` and `docs/guide/fuzzing.md` show.

mod fuzzed_service;
mod host;
mod planted;
mod reporting;
mod runtimes;
mod simulated;
mod swarm;

#[test]
fn the_page_shows_the_beginning_of_each_file_as_it_is() {
    let page = include_str!("../../../../docs/guide/your-own-protocol.md");
    let files = [
        include_str!("../lib.rs"),
        include_str!("runtimes.rs"),
        include_str!("reporting.rs"),
        include_str!("swarm.rs"),
        include_str!("simulated.rs"),
    ];

    let sections: Vec<&str> = page.split("```rust\n").skip(1).collect();
    assert_eq!(sections.len(), files.len());
    for (section, file) in sections.into_iter().zip(files) {
        let (block, _prose) = section.split_once("```").unwrap();
        assert!(file.starts_with(block), "the page differs from:\n{file}");
    }
}

#[test]
fn the_page_on_fuzzing_shows_its_files_as_they_are() {
    let page = include_str!("../../../../docs/guide/fuzzing.md");
    let shown: Vec<_> = page.split("```rust\n").skip(1).filter_map(|rest| rest.split("```").next()).collect();
    let files = [include_str!("../../../../tests/it/fuzzed_handler.rs"), include_str!("../../fuzz/fuzzer.rs")];
    assert_eq!(shown, files);
}
