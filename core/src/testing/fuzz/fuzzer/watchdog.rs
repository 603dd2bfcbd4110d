//! Reports a call that never returns.

use alloc::string::String;
use core::time::Duration;
use std::{
    io::{self, Write},
    process,
    sync::mpsc::{self, RecvTimeoutError},
    thread,
};

use crate::testing::fuzz::world::Log;

/// The timeout is counted in ticks, so that a process that was suspended loses only one.
const TICKS: u32 = 10;

/// Runs `work`. If no round ends for `timeout`, prints the log and ends the process: a thread cannot be stopped.
pub(super) fn watch(timeout: Duration, log: &Log, replay: impl Fn() -> String + Sync, work: impl FnOnce()) {
    thread::scope(|scope| {
        let (_running, ended) = mpsc::channel::<()>();
        let replay = &replay;
        // On a platform without threads, the search goes on unwatched.
        let _ = thread::Builder::new().spawn_scoped(scope, move || {
            let mut last = log.progress();
            let mut ticks = 0;
            while ended.recv_timeout(timeout / TICKS) == Err(RecvTimeoutError::Timeout) {
                let work = log.progress();
                (last, ticks) = (work, if work == last { ticks + 1 } else { 0 });
                if ticks == TICKS {
                    // Not `eprintln!`, whose output the test runner holds back.
                    let _ = writeln!(
                        io::stderr(),
                        "a call has not returned for {timeout:?} (the limit is `Fuzzer::timeout`)\nthe run:\n{log}{}",
                        replay()
                    );
                    log.close_journal();
                    process::exit(101);
                }
            }
        });
        work();
    });
}
