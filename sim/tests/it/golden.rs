//! Runs that must stay the same, byte for byte and step for step: in debug and release builds, on every machine.
//!
//! A changed hash means that the content, timing or order of traffic has changed. If that is intended, regenerate the
//! file with `SEPTA_GOLDEN=write cargo test -p septa-sim --test it golden`, and say why in the commit message.

use std::{env, fs, path::Path, thread};

use septa_sim::{plan_of, play, suite};

/// The number of golden runs.
const LINES: usize = 31 + OVER_OTHERS.len();
/// Their seeds draw QUIC, and the last three `/ws`.
const OVER_OTHERS: [(&str, u64); 9] = [
    ("restart", 3),
    ("both-levels", 3),
    ("requests", 5),
    ("relays", 5),
    ("torn-storage", 24),
    ("delivery", 3),
    ("both-levels", 6),
    ("relays", 13),
    ("delivery", 6),
];

#[test]
fn the_golden_runs_are_what_they_were() {
    let file = Path::new(env!("CARGO_MANIFEST_DIR")).join("golden.txt");
    if env::var("SEPTA_GOLDEN").is_ok_and(|wish| wish == "write") {
        fs::write(&file, chosen().map(|(name, seed)| line(&name, seed)).collect::<String>()).unwrap();
    }
    let golden = fs::read_to_string(&file).unwrap();
    assert_eq!(golden.lines().count(), LINES);
    // One after another, they would outlast all other tests.
    thread::scope(|scope| {
        for expected in golden.lines() {
            scope.spawn(move || check_line(expected));
        }
    });
}

fn check_line(expected: &str) {
    let mut words = expected.split(' ');
    let name = words.next().unwrap();
    let seed = words.next().unwrap().parse().unwrap();
    assert_eq!(line(name, seed).trim_end(), expected, "see the head of this test");
}

/// Seeds that are divisible by 8 use real ciphers.
fn chosen() -> impl Iterator<Item = (String, u64)> {
    let of_seed = |seed| suite::all().into_iter().map(move |scenario| (scenario.name().to_owned(), seed));
    [1, 8, 2, 16]
        .into_iter()
        .flat_map(of_seed)
        .take(LINES - OVER_OTHERS.len())
        .chain(OVER_OTHERS.map(|(name, seed)| (name.to_owned(), seed)))
}

fn line(name: &str, seed: u64) -> String {
    let scenario = suite::find(name).unwrap();
    // Ten thousand are too many for a build without optimisation. `.ci/run` takes as many for the same hash.
    let nodes = (name == "idle-peers").then_some(2000);
    let outcome = play(&*scenario, &plan_of(&*scenario, seed, nodes));
    assert_eq!(outcome.result, Ok(()), "{name} {seed}");
    format!("{name} {seed} {}\n", outcome.hash)
}
