//! The tests that the step `debugging` builds for coverage and for ThreadSanitizer.

use std::{hint::black_box, thread};

#[test]
fn simulated() {
    let test = septa::sim::Test::new().faults([]).client("client", |_| async {
        for round in 0..777_001 {
            black_box(round);
        }
        Ok(())
    });
    test.check(0..1);
}

#[test]
fn plain() {
    thread::spawn(|| println!("a thread")).join().unwrap();
}
