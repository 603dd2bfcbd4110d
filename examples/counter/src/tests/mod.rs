//! The tests that `docs/guide/your-own-protocol.md` and `docs/guide/fuzzing.md` show.

mod fuzzed_service;
mod host;
mod planted;
mod runtimes;
mod simulated;
mod swarm;

#[test]
fn the_page_shows_its_files_as_they_are_and_the_machine_has_under_100_lines() {
    let (page, machine) = (include_str!("../../../../docs/guide/your-own-protocol.md"), include_str!("../lib.rs"));
    assert!(machine.lines().count() < 100);
    let shown: Vec<_> = page.split("```rust\n").skip(1).filter_map(|rest| rest.split("```").next()).collect();
    let files = [
        machine,
        include_str!("runtimes.rs"),
        include_str!("host.rs"),
        include_str!("swarm.rs"),
        include_str!("planted.rs"),
    ];
    assert_eq!(shown.len(), files.len());
    shown.into_iter().zip(files).for_each(|(shown, file)| assert_eq!(shown, file));
}

#[test]
fn the_page_on_fuzzing_shows_its_files_as_they_are() {
    let page = include_str!("../../../../docs/guide/fuzzing.md");
    let shown: Vec<_> = page.split("```rust\n").skip(1).filter_map(|rest| rest.split("```").next()).collect();
    let files = [include_str!("../../../manual/tests/it/fuzzed_handler.rs"), include_str!("../../fuzz/fuzzer.rs")];
    assert_eq!(shown, files);
}
