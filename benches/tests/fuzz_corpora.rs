//! Runs every fuzz target on its committed corpus, with the heap counted.

#[path = "../../fuzz/corpus.rs"]
mod corpus;

use std::{
    fs,
    path::{Path, PathBuf},
};

use corpus::names;
use septa_benches::CountingAllocator;
use septa_core::testing::fuzz::{Heap, MAX_INPUT, TARGETS, Target, check};

#[global_allocator]
static ALLOCATOR: CountingAllocator = CountingAllocator;

/// Corpora stay small: they are read in every run of the tests.
const MAX_INPUTS: usize = 128;
const MAX_BYTES: usize = 256 * 1024;

/// The target whose body is written in C. `capi/sanitize` runs its corpus.
const C_TARGET: &str = "c_calls";
/// The targets of the program. Its tests run their corpora.
const PROGRAM_TARGETS: [&str; 8] = [
    "accept_header",
    "address_book",
    "authorized_keys",
    "chat_keys",
    "chat_message",
    "crate_file",
    "lock_file",
    "settings_file",
];

fn fuzz() -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("../fuzz")
}

fn targets() -> impl Iterator<Item = &'static Target> {
    TARGETS
        .iter()
        .chain(septa_mesh::testing::fuzz::TARGETS)
        .chain(septa_cluster::testing::fuzz::TARGETS)
        .chain(septa_nat::testing::fuzz::TARGETS)
        .chain(septa_quic::testing::fuzz::TARGETS)
        .chain(septa_tls::testing::fuzz::TARGETS)
}

fn target_names() -> Vec<String> {
    let mut names: Vec<_> = targets().map(|target| target.name.to_owned()).collect();
    names.push(C_TARGET.to_owned());
    names.extend(PROGRAM_TARGETS.map(str::to_owned));
    names.sort();
    names
}

#[test]
fn every_committed_input_keeps_the_promises_of_its_target() {
    for target in targets() {
        for input in corpus::inputs(target.name) {
            // Shown by the test runner only if this input fails.
            println!("{}", input.place);
            target.check(&input.bytes, &ALLOCATOR);
        }
    }
}

/// Reading a corpus also refuses a missing pack, and files that are named by a hash.
#[test]
fn every_corpus_is_packed_and_small() {
    for target in target_names() {
        let inputs = corpus::inputs(&target);
        for input in &inputs {
            assert!(input.bytes.len() <= MAX_INPUT, "{} is too long to count", input.place);
        }
        let bytes: usize = inputs.iter().map(|input| input.bytes.len()).sum();
        assert!(inputs.len() <= MAX_INPUTS && bytes <= MAX_BYTES, "minimise the corpus of {target}");
    }
}

#[test]
fn a_pack_has_one_input_on_each_line() {
    assert_eq!(corpus::unpack("0x\n0x00\n0x000aff\n"), Ok(vec![vec![], vec![0], vec![0, 10, 255]]));
    assert_eq!(corpus::unpack("none\n"), Ok(Vec::new()));
}

#[test]
fn an_empty_or_damaged_pack_is_refused() {
    for text in ["", "\n", "0x00", "00\n", "0x0\n", "0xFF\n", "0x01\n0x00\n", "0x00\n0x00\n", "none\n0x00\n"] {
        assert!(corpus::unpack(text).is_err(), "{text:?}");
    }
}

#[test]
fn the_names_that_libfuzzer_gives_are_recognised() {
    let hash = "da39a3ee5e6b4b0d3255bfef95601890afd80709";
    assert!(corpus::has_hash(hash));
    assert!(corpus::has_hash(&format!("crash-{hash}")));
    assert!(!corpus::has_hash("added"));
}

#[test]
fn every_target_has_a_corpus_and_a_program_and_nothing_else_has() {
    let expected = target_names();
    let mut corpora = names(&corpus::folder());
    corpora.retain(|name| !expected.contains(name));
    assert_eq!(corpora, Vec::from_iter(expected.iter().map(|name| format!("{name}.hex"))));

    let programs: Vec<_> = expected.iter().map(|name| format!("{name}.rs")).collect();
    assert_eq!(names(&fuzz().join("fuzz_targets")), programs);
    let manifest = fs::read_to_string(fuzz().join("Cargo.toml")).unwrap();
    assert_eq!(manifest.matches("[[bin]]").count(), expected.len());
    for name in expected {
        let program = fs::read_to_string(fuzz().join("fuzz_targets").join(format!("{name}.rs"))).unwrap();
        if name != C_TARGET {
            assert_eq!(program, format!("#![no_main]\n\nsepta_fuzz::target!({name});\n"));
        }
        let entry = format!("[[bin]]\nname = \"{name}\"\npath = \"fuzz_targets/{name}.rs\"\n");
        assert!(manifest.contains(&entry), "fuzz/Cargo.toml has no program {name}");
    }
}

/// Says what a test wants it to say.
struct Claim {
    live: [isize; 2],
    peak: isize,
    calls: std::cell::Cell<usize>,
}

impl Heap for Claim {
    fn live(&self) -> isize {
        self.live[self.calls.replace(1)]
    }

    fn restart_peak(&self) {}

    fn peak(&self) -> isize {
        self.peak
    }
}

fn check_with(live: [isize; 2], peak: isize) {
    check(TARGETS[0].name, &[], &Claim { live, peak, calls: Default::default() });
}

#[test]
fn a_target_may_hold_its_bound() {
    check_with([100, 100], 100 + isize::try_from(TARGETS[0].max_heap).unwrap());
}

#[test]
#[should_panic = "bytes of heap, more than"]
fn a_target_may_not_hold_more_than_its_bound() {
    check_with([100, 100], 101 + isize::try_from(TARGETS[0].max_heap).unwrap());
}

#[test]
#[should_panic = "keeps memory"]
fn a_target_may_not_keep_memory() {
    check_with([100, 101], 200);
}
