//! Counts the steps of a run where its supervisor can see them, and stops a replay before a step that is fatal.

use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};

use super::wire::Stop;
use crate::host::Host;

pub(super) struct Progress {
    /// How often the run has entered and left the code of a host.
    counter: &'static AtomicU64,
    stop: Option<Stop>,
    is_stopped: AtomicBool,
}

impl Progress {
    pub(super) fn new(counter: &'static AtomicU64, stop: Option<Stop>) -> Self {
        Self { counter, stop, is_stopped: AtomicBool::new(false) }
    }

    /// Begins a step of a host. Returns `None` if no more code of any host may run.
    pub(super) fn begin_step(&self, host: &Host) -> Option<Step> {
        if self.is_stopped.load(Ordering::Relaxed) {
            return None;
        }
        let progress = self.counter.fetch_add(1, Ordering::Relaxed) + 1;
        match &self.stop {
            Some(stop) if stop.progress == progress => {
                self.is_stopped.store(true, Ordering::Relaxed);
                host.referee.blame(&stop.invariant, format!("'{}' {}", host.name, stop.why));
                None
            }
            _ => Some(Step(self.counter)),
        }
    }

    pub(super) fn has_missed_stop(&self) -> bool {
        self.stop.is_some() && !self.is_stopped.load(Ordering::Relaxed)
    }
}

/// Ends a step when it is dropped.
pub(super) struct Step(&'static AtomicU64);

impl Drop for Step {
    fn drop(&mut self) {
        self.0.fetch_add(1, Ordering::Relaxed);
    }
}
