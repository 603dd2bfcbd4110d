//! Finds the run that has made another thread panic.
//!
//! The thread may belong to another test, or panic after its run has ended. So a run is blamed only if the panic
//! follows it again and again, and never comes in the pauses between.
#![allow(clippy::disallowed_methods, reason = "the threads of a handler run in real time")]

use alloc::{collections::VecDeque, vec::Vec};
use core::time::Duration;
use std::{thread, time::Instant};

use crate::testing::fuzz::world::{
    Log, Step,
    panics::{Panic, threads::Listener},
};

/// The time that threads get to finish the work of a run.
const GRACE: Duration = Duration::from_millis(10);
/// Replays of one run.
const TRIALS: usize = 12;
/// Replays that the panic must follow. A pause is three times as long, so chance passes about once in 4^6 cases.
const MIN_HITS: usize = 6;

/// The index of an input, and the steps of one of its runs.
pub(super) type RecentRun = (usize, Vec<Step>);

/// Plays the steps, and calls the function before it drops the machine.
type Replay<'a> = &'a dyn Fn(&[Step], fn());

pub(super) fn wait_for_threads() {
    if cfg!(not(target_family = "wasm")) {
        thread::sleep(GRACE);
    }
}

/// Replays runs while the other fuzzers are paused.
pub(super) struct Trial<'a> {
    pub(super) listener: &'a Listener,
    pub(super) log: &'a Log,
    pub(super) replay: Replay<'a>,
}

impl Trial<'_> {
    /// Returns the first of `runs` that causes a panic at the place of `suspect`, and that panic.
    pub(super) fn blame(&self, suspect: &Panic, runs: &VecDeque<RecentRun>) -> Option<(RecentRun, Panic)> {
        wait_for_threads();
        self.listener.take();

        // Usually the panic is another test's, which shows without a wait after each run.
        for (_, steps) in runs {
            (self.replay)(steps, thread::yield_now);
        }
        (self.replay)(&runs.front()?.1, wait_for_threads);
        self.recurrence(suspect)?;

        let run = runs.iter().find(|(_, steps)| self.cause(suspect, steps).is_some())?;
        Some((run.clone(), self.confirm(suspect, &run.1)?))
    }

    fn confirm(&self, suspect: &Panic, steps: &[Step]) -> Option<Panic> {
        let mut hits = Vec::new();
        for _ in 0..TRIALS {
            let start = Instant::now();
            hits.extend(self.cause(suspect, steps));

            let end = 4 * start.elapsed();
            while start.elapsed() < end {
                self.log.heartbeat();
                wait_for_threads();
            }
            if self.recurrence(suspect).is_some() {
                return None;
            }
            if hits.len() == MIN_HITS {
                return hits.pop();
            }
        }
        None
    }

    fn cause(&self, suspect: &Panic, steps: &[Step]) -> Option<Panic> {
        (self.replay)(steps, wait_for_threads);
        // Dropping the machine can also make a thread panic.
        wait_for_threads();
        self.recurrence(suspect)
    }

    fn recurrence(&self, suspect: &Panic) -> Option<Panic> {
        self.listener.take().into_iter().find(|panic| panic.place == suspect.place)
    }
}
