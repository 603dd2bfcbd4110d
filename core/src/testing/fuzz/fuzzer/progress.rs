//! Shows that a long check is at work.

use alloc::{format, string::String};
use core::time::Duration;
use std::{
    io::{self, Write},
    sync::{
        Mutex, PoisonError,
        mpsc::{self, RecvTimeoutError},
    },
    thread,
};

/// The real time until the first line. Each later interval is twice as long, up to [`MAX_INTERVAL`].
const FIRST_INTERVAL: Duration = Duration::from_secs(10);
const MAX_INTERVAL: Duration = Duration::from_secs(60);

/// What a search does with an input.
#[derive(Clone, Copy, Default)]
pub(super) enum Stage {
    #[default]
    FirstRun,
    SecondRun,
    ThirdRun,
    Shrinking,
}

/// The index of a search's current input, and its stage. Other threads read them.
#[derive(Default)]
pub(super) struct Progress(Mutex<(usize, Stage)>);

impl Progress {
    pub(super) fn set(&self, index: usize, stage: Stage) {
        *self.0.lock().unwrap_or_else(PoisonError::into_inner) = (index, stage);
    }

    pub(super) fn get(&self) -> (usize, Stage) {
        *self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Runs `work`, while another thread prints the progress. So a line also appears in the middle of a slow run.
    ///
    /// `name` returns the name of the input with an index. `count` is the number of inputs, if it is known.
    pub(super) fn show_during(&self, name: impl Fn(usize) -> String + Sync, count: Option<u64>, work: impl FnOnce()) {
        let test = thread::current();
        let test = test.name().filter(|name| *name != "main").unwrap_or("fuzzer");
        let name = &name;

        thread::scope(|scope| {
            // Dropping the sender ends the thread, also if `work` panics.
            let (_working, ended) = mpsc::channel::<()>();
            let show = move || {
                let mut interval = FIRST_INTERVAL;
                let mut elapsed = Duration::ZERO;
                while ended.recv_timeout(interval) == Err(RecvTimeoutError::Timeout) {
                    elapsed += interval;
                    interval = (2 * interval).min(MAX_INTERVAL);
                    let line = format!("{test}: after {elapsed:?}, {}\n", self.describe(name, count));
                    // Not `eprint!`, whose output the test runner holds back.
                    let _ = io::stderr().write_all(line.as_bytes());
                }
            };
            // If the system refuses a thread, the check only runs without these lines.
            let _ = thread::Builder::new().spawn_scoped(scope, show);
            work();
        });
    }

    fn describe(&self, name: impl Fn(usize) -> String, count: Option<u64>) -> String {
        let (index, stage) = self.get();
        let activity = match stage {
            Stage::FirstRun => "at the first run",
            Stage::SecondRun => "at the second run",
            Stage::ThirdRun => "at the third run",
            Stage::Shrinking => "shrinking the failure",
        };
        let of_all = count.map(|count| format!(" ({} of {count})", index + 1)).unwrap_or_default();
        format!("{activity} of {}{of_all}", name(index))
    }
}
