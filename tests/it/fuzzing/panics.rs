//! Failures that do not unwind to the fuzzer: panics of tasks and threads, and aborts.

use std::{hint::black_box, panic::catch_unwind, thread};

use septa::{
    Format,
    fuzz::{Fuzzer, Handler},
};
use tokio::runtime::{Builder, Runtime};

use super::{finds, stderr_of};

fn refuse_three(number: u8) {
    assert!(number != 3, "three is refused");
}

fn with_task(builder: fn() -> Builder) -> Fuzzer<Handler<Runtime>> {
    let runtime = move || builder().worker_threads(1).build().unwrap();
    Fuzzer::typed_with_state(Format::Cbor, runtime, |runtime, _peer, number| {
        // The same panic is deliberate here, which must not excuse that of the task.
        let _ = catch_unwind(|| refuse_three(3));
        runtime.block_on(runtime.spawn(async move { refuse_three(number) })).is_ok()
    })
}

#[test]
fn a_panic_in_a_task_is_a_failure_unless_it_is_allowed() {
    let fuzzer = || with_task(Builder::new_current_thread);
    finds(fuzzer().allow_spawned_panics("four"), &["in a spawned task", "three is refused", "with 1 of", "sends 3"]);
    fuzzer().allow_spawned_panics("three").check(0..10);
}

#[test]
fn a_panic_on_a_worker_thread_is_a_failure_unless_it_is_allowed() {
    let fuzzer = || with_task(Builder::new_multi_thread);
    finds(fuzzer(), &["in a spawned thread", "three is refused", "with 1 of", "sends 3"]);
    fuzzer().allow_spawned_panics("three").check(0..10);
}

#[test]
fn a_detached_thread_fails_only_the_fuzzer_that_has_caused_its_panic() {
    let parse = |message: &[u8]| {
        if message == b"stop" {
            thread::Builder::new().spawn(|| panic!("stopped")).unwrap();
        }
        true
    };
    thread::scope(|scope| {
        let guilty = scope.spawn(|| finds(Fuzzer::parser(parse).samples(["stop"]), &["spawned thread", "stopped"]));
        while !guilty.is_finished() {
            Fuzzer::parser(parse).samples(["go"]).check(0..20);
        }
    });
}

#[test]
fn a_panic_that_no_run_repeats_gives_a_warning() {
    static FIRST: std::sync::Once = std::sync::Once::new();
    let handle = |_: u8| FIRST.call_once(|| drop(thread::Builder::new().spawn(|| panic!("once")).unwrap().join()));
    let Some(printed) = stderr_of(|| Fuzzer::typed(Format::Cbor, handle).check(0..5)) else { return };
    assert!(printed.contains("once; no run causes that reliably"), "{printed}");
}

#[test]
#[cfg_attr(not(unix), ignore = "needs a shell")]
fn a_failed_allocation_shows_its_request() {
    let handle = |is_huge| drop(black_box(Vec::<u8>::with_capacity(if is_huge { usize::MAX / 2 } else { 1 })));
    let Some(printed) = stderr_of(|| Fuzzer::typed(Format::Cbor, handle).check(7..100)) else { return };
    assert!(printed.contains("SEPTA_SEED=7 cargo test") && printed.ends_with(" sends true\n"), "{printed}");
}

#[test]
#[cfg_attr(not(unix), ignore = "needs a shell")]
fn a_stack_overflow_shows_its_message() {
    fn parse(message: &[u8]) -> bool {
        message != b"again" || black_box(parse(black_box(message)))
    }
    let Some(printed) = stderr_of(|| Fuzzer::parser(parse).samples(["again"]).check(0..100)) else { return };
    assert!(printed.ends_with(": b\"again\"\n"), "{printed}");
}
