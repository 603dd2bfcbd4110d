//! Counters, violations and buffers that the nodes of a simulation share.

use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use septa_core::Instant;
use septa_driver::{event_loop::Scratch, runtime::Runtime};
use septa_sim_engine::gist;

pub(super) const MAX_VIOLATIONS: usize = 16;

/// Counters of the directly driven nodes.
#[derive(Clone, Copy, PartialEq, Eq, Default, Debug)]
#[non_exhaustive]
pub struct Counts {
    /// Reads that returned at least one byte.
    pub deliveries: u64,
    /// Bytes read.
    pub bytes: u64,
    /// Timers of connections that fired.
    pub timers: u64,
    /// Connections created. Each is counted at both of its ends.
    pub connections: u64,
}

impl Counts {
    /// Returns the sum of deliveries and timers.
    pub fn events(&self) -> u64 {
        self.deliveries.saturating_add(self.timers)
    }
}

/// A broken contract of a node or connection, or a failure that an application [reported](super::Context::report).
#[derive(Clone, PartialEq, Eq, Debug, thiserror::Error)]
#[error("{host}, at {at:?}: {what}")]
#[non_exhaustive]
pub struct Violation {
    /// The host on which it happened.
    pub host: String,
    /// The time on the host's clock.
    pub at: Instant,
    /// The broken rule. Its text is the same for every violation.
    pub rule: &'static str,
    /// The details.
    pub what: String,
}

impl Violation {
    /// The rule for everything that an application [reports](super::Context::report).
    pub const REPORTED: &'static str = "the application finds nothing wrong";

    /// Returns a description without the details, for grouping equal failures.
    ///
    /// This is the rule. An application's reports all share one rule, so their first words are appended.
    pub fn cause(&self) -> String {
        match self.rule {
            Self::REPORTED => format!("{}: {}", self.rule, gist(&self.what)),
            rule => rule.to_owned(),
        }
    }
}

type Reporter = Arc<dyn Fn(&Violation) + Send + Sync>;

pub(super) struct Shared {
    is_checked: bool,
    state: Mutex<State>,
}

#[derive(Default)]
struct State {
    counts: Counts,
    violations: Vec<Violation>,
    reporter: Option<Reporter>,
    has_quic: bool,
    /// No node needs it between the runs of its task. `None` while a node uses it.
    scratch: Option<Box<Scratch>>,
}

/// The results of one run of a node's task.
pub(super) struct Work {
    pub(super) counts: Counts,
    pub(super) is_checked: bool,
    /// The first broken rule, with details.
    pub(super) violation: Option<(&'static str, String)>,
}

impl Work {
    /// Records a violation of `rule` if checks are on and `kept` returns false.
    pub(super) fn check(&mut self, rule: &'static str, kept: impl FnOnce() -> bool, broken: impl FnOnce() -> String) {
        if self.is_checked && !kept() {
            self.violation.get_or_insert_with(|| (rule, broken()));
        }
    }

    /// Records a violation of `rule` if checks are on and `kept` returns an error.
    pub(super) fn require(&mut self, rule: &'static str, kept: impl FnOnce() -> Result<(), String>) {
        if self.is_checked
            && let Err(broken) = kept()
        {
            self.violation.get_or_insert((rule, broken));
        }
    }
}

impl Shared {
    pub(super) fn new(is_checked: bool) -> Self {
        Self { is_checked, state: Mutex::default() }
    }

    pub(super) fn set_quic(&self, has_quic: bool) {
        self.lock().has_quic = has_quic;
    }

    pub(super) fn has_quic(&self) -> bool {
        self.lock().has_quic
    }

    pub(super) fn is_checked(&self) -> bool {
        self.is_checked
    }

    pub(super) fn take_work(&self) -> (Work, Box<Scratch>) {
        let scratch = self.lock().scratch.take().unwrap_or_default();
        (Work { counts: Counts::default(), is_checked: self.is_checked, violation: None }, scratch)
    }

    pub(super) fn put_work(&self, host: &Arc<dyn Runtime>, work: Work, scratch: Box<Scratch>) {
        let Work { counts, violation, .. } = work;
        {
            let mut state = self.lock();
            state.scratch = Some(scratch);
            let all = &mut state.counts;
            for (sum, more) in [
                (&mut all.deliveries, counts.deliveries),
                (&mut all.bytes, counts.bytes),
                (&mut all.timers, counts.timers),
                (&mut all.connections, counts.connections),
            ] {
                *sum = sum.saturating_add(more);
            }
        }
        violation.into_iter().for_each(|(rule, what)| self.violated(host, rule, what));
    }

    pub(super) fn violated(&self, host: &Arc<dyn Runtime>, rule: &'static str, what: String) {
        let violation = Violation { host: format!("{host:?}"), at: host.now(), rule, what };
        let reporter = self.lock().reporter.clone();
        reporter.into_iter().for_each(|report| report(&violation));
        let mut state = self.lock();
        if state.violations.len() < MAX_VIOLATIONS {
            state.violations.push(violation);
        }
    }

    pub(super) fn set_reporter(&self, reporter: Reporter) {
        self.lock().reporter = Some(reporter);
    }

    pub(super) fn counts(&self) -> Counts {
        self.lock().counts
    }

    pub(super) fn violations(&self) -> Vec<Violation> {
        self.lock().violations.clone()
    }

    fn lock(&self) -> MutexGuard<'_, State> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }
}
