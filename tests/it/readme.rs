//! Runs the programs of the README, which build.rs has extracted.

const README: &str = include_str!("../../README.md");

fn report_of(test: fn()) -> String {
    let panic = std::panic::catch_unwind(test).unwrap_err();
    *panic.downcast().unwrap()
}

mod echo {
    include!(concat!(env!("OUT_DIR"), "/echo.rs"));

    #[test]
    fn the_echo_arrives() {
        main().unwrap();
    }
}

mod simulated {
    include!(concat!(env!("OUT_DIR"), "/simulated.rs"));

    #[test]
    fn it_fails_as_the_readme_shows() {
        let report = super::report_of(a_ping_works_after_the_faults);
        let shown = super::README.split("```").find(|block| block.contains("fails with seed")).unwrap();

        // Three dots stand for text that is left out.
        for part in shown.lines().skip(1).flat_map(|line| line.split("...")) {
            assert!(report.contains(part.trim()), "`{part}` is not in:\n{report}");
        }
    }
}

mod fuzzed {
    include!(concat!(env!("OUT_DIR"), "/fuzzed.rs"));

    #[test]
    fn it_finds_the_marked_bug() {
        let report = super::report_of(no_request_causes_a_panic);
        assert!(report.contains("char boundary"), "{report}");
    }
}
