//! Decides when a round with the store begins and when it has failed, and tells the results.

mod loading;
mod round;

use alloc::{
    collections::BTreeSet,
    format,
    string::{String, ToString},
    vec::Vec,
};
use core::{mem, time::Duration};

use septa_core::{Instant, hints::hint_in, metrics::Metrics};

use super::{
    inventory::Inventory,
    keys::Fingerprints,
    name::Name,
    start::Start,
    store::{Operation, StoreCall},
};
use crate::{clock::Clock, problem::Problem, state::State};

/// Time from a write of this instance to its save. Further writes share that.
const SAVE_DELAY: Duration = Duration::from_secs(1);
/// Time between two rounds without a write, to which each instance adds up to a quarter.
const INTERVAL: Duration = Duration::from_secs(60);
const RETRY_DELAY: Duration = Duration::from_secs(2);
/// Further rounds after a failure of the last save.
const LAST_RETRIES: u64 = 3;
/// Time after which a call is given up.
const CALL_TIMEOUT: Duration = Duration::from_secs(60);
/// Time after which a call that still runs is reported.
const SLOW_CALL: Duration = Duration::from_secs(10);
/// A call gets both times once more for each so many bytes that it is expected to move.
const BYTES_PER_TIMEOUT: usize = 4 << 20;
/// Each timeout doubles the next, up to this factor, so that a slow line still gets its snapshot through.
const MAX_TIMEOUT_FACTOR: u32 = 16;
/// Time for which the loss of all snapshots is reported.
const LOSS_REPORT: Duration = Duration::from_secs(3600);

/// A request to save the state; see [`Instance::flush`](crate::Instance::flush).
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Flush(pub(crate) u64);

/// The state was not saved. The text has the cause.
#[derive(Clone, PartialEq, Eq, Debug, thiserror::Error)]
#[error("{0}")]
pub struct NotSaved(pub(crate) String);

septa_core::error_hints!(NotSaved {
    Self(cause) => hint_in(cause)?,
});

/// The parts of the instance that a round works with.
pub(crate) struct Local<'i> {
    pub(crate) state: &'i mut State,
    pub(crate) clock: &'i mut Clock,
    pub(crate) keys: &'i Fingerprints,
    /// Whether a ready member hears the instance, and so gives it the state.
    pub(crate) has_cluster: bool,
}

#[derive(Debug)]
pub(crate) struct Saver {
    cluster: [u8; 32],
    interval: Duration,
    /// Whether the state has all that the store had at the start. Until then, no snapshot is replaced.
    is_loaded: bool,
    start: Start,
    inventory: Inventory,
    /// Why the latest round has failed.
    error: Option<String>,
    /// When the store was last found empty under this instance, while that is reported.
    vanished_at: Option<Instant>,
    /// Whether no flush has failed for that yet.
    is_loss_untold: bool,
    /// Whether the log has said that a snapshot without fingerprints had new writes.
    has_told_of_unmarked: bool,
    round: Option<Round>,
    next_round: Instant,
    /// Whether the next round reads every snapshot again.
    is_check_due: bool,
    /// The factor on the timeout of a call.
    timeout_factor: u32,
    /// The digest of the state at the latest heartbeat or save.
    digest: u128,
    /// The numbers of the latest rounds that have begun, have saved and have failed.
    begun: u64,
    saved: u64,
    failed: u64,
    last_call: u64,
    call: Option<StoreCall>,
    puts: u64,
    failures: u64,
}

#[derive(Debug)]
struct Round {
    called_at: Instant,
    /// The factor on the times of the running call, for its size.
    weight: u32,
    /// Whether the round reads every snapshot, and replaces one that lacks a key of this instance.
    is_check: bool,
    listing: Option<BTreeSet<String>>,
    listings: usize,
    /// Whether the latest listing equals the one before, and all of it could be read.
    is_stable: bool,
    unread: Vec<String>,
    put: Put,
    replaced: Vec<String>,
}

#[derive(PartialEq, Eq, Debug)]
enum Put {
    NotYet,
    Running(String),
    Failed { name: String, cause: String },
    Done,
}

impl Round {
    fn has_listed_nothing(&self) -> bool {
        self.listing.as_ref().is_some_and(BTreeSet::is_empty)
    }

    fn has_listed_whole(&self) -> bool {
        self.listing.iter().flatten().any(|name| matches!(Name::parse(name), Some(Name::Whole(_))))
    }

    fn slow_after(&self) -> Duration {
        SLOW_CALL.saturating_mul(self.weight)
    }
}

impl Saver {
    pub(crate) fn new(cluster: [u8; 32], now: Instant, random: u64) -> Self {
        let interval = INTERVAL.saturating_add(Duration::from_millis(random % 15_000));
        let next_round = now;
        Self {
            cluster,
            interval,
            is_loaded: false,
            start: Start::default(),
            inventory: Inventory::default(),
            error: None,
            vanished_at: None,
            is_loss_untold: false,
            has_told_of_unmarked: false,
            round: None,
            next_round,
            is_check_due: false,
            timeout_factor: 1,
            digest: 0,
            begun: 0,
            saved: 0,
            failed: 0,
            last_call: 0,
            call: None,
            puts: 0,
            failures: 0,
        }
    }

    pub(crate) fn require_snapshot(&mut self) {
        self.start.requires_snapshot = true;
    }

    pub(crate) fn is_loaded(&self) -> bool {
        self.is_loaded
    }

    /// Logs what was odd about the store. Call it when the instance becomes ready.
    pub(crate) fn report_start(&mut self, state: &State, has_cluster: bool) {
        self.start.report(state.digest() != 0, has_cluster);
    }

    pub(crate) fn handle_write(&mut self, now: Instant) {
        self.next_round = self.next_round.min(now.saturating_add(SAVE_DELAY));
    }

    /// Schedules a save of the writes of others, which can crash first or have another store, and reports a slow call.
    pub(crate) fn handle_heartbeat(&mut self, now: Instant, digest: u128, members: usize) {
        if mem::replace(&mut self.digest, digest) != digest {
            // All members together then begin about one such round a second.
            let delay = SAVE_DELAY.saturating_mul(members.saturating_add(1).try_into().unwrap_or(u32::MAX));
            self.next_round = self.next_round.min(now.saturating_add(delay));
        }
        if let Some(round) = &self.round
            && round.called_at.saturating_add(round.slow_after()) <= now
        {
            self.error = Some(no_response(round.slow_after()));
        }
        self.vanished_at.take_if(|at| at.saturating_add(LOSS_REPORT) <= now);
    }

    /// A running round does not count, because it may have taken the state already.
    pub(crate) fn flush(&mut self, now: Instant) -> Flush {
        let flush = Flush(self.begun.saturating_add(1));
        // A snapshot can have been damaged since it was read or stored.
        self.is_check_due = true;
        self.next_round = now;
        self.handle_timeout(now);
        flush
    }

    /// Whether a flush has succeeded, or has failed so often that an instance which leaves gives up.
    pub(crate) fn has_ended(&self, Flush(round): Flush) -> bool {
        self.round.is_none() && (self.saved >= round || self.failed >= round.saturating_add(LAST_RETRIES))
    }

    pub(crate) fn flushed(&self, Flush(round): Flush) -> Option<Result<(), String>> {
        let cause = || self.problems().next().map_or_else(|| "try again".into(), |problem| problem.to_string());
        (self.saved >= round).then_some(Ok(())).or_else(|| (self.failed >= round).then(|| Err(cause())))
    }

    pub(crate) fn problems(&self) -> impl Iterator<Item = Problem> {
        let failure = self.error.clone().map(|cause| Problem::SnapshotStore { cause });
        let unusable = self.inventory.first_unusable();
        let unusable = unusable.map(|(name, defect)| Problem::UnusableSnapshot { name: name.clone(), defect });
        let loss = self.vanished_at.map(|_| Problem::SnapshotsVanished);
        [failure, unusable, loss].into_iter().flatten()
    }

    pub(crate) fn poll_call(&mut self) -> Option<StoreCall> {
        self.call.take()
    }

    pub(crate) fn poll_timeout(&self) -> Instant {
        self.round.as_ref().map_or(self.next_round, |round| round.called_at.saturating_add(self.timeout(round)))
    }

    fn timeout(&self, round: &Round) -> Duration {
        CALL_TIMEOUT.saturating_mul(round.weight).saturating_mul(self.timeout_factor)
    }

    pub(crate) fn handle_timeout(&mut self, now: Instant) {
        if let Some(round) = self.round.as_ref().filter(|_| self.poll_timeout() <= now) {
            let cause = no_response(self.timeout(round));
            self.timeout_factor = self.timeout_factor.saturating_mul(2).min(MAX_TIMEOUT_FACTOR);
            self.fail(now, Some(cause));
        }
        if self.round.is_none() && self.next_round <= now {
            self.begin_round(now);
        }
    }

    fn begin_round(&mut self, now: Instant) {
        self.begun = self.begun.saturating_add(1);
        self.next_round = now.saturating_add(self.interval);
        let round = Round {
            called_at: now,
            weight: 1,
            is_check: self.is_check_due || !self.is_loaded,
            listing: None,
            listings: 0,
            is_stable: false,
            unread: Vec::new(),
            put: Put::NotYet,
            replaced: Vec::new(),
        };
        if mem::take(&mut self.is_check_due) {
            self.inventory.forget_merged();
        }
        self.begin_call(now, round, Operation::List);
    }

    fn begin_call(&mut self, now: Instant, round: Round, operation: Operation) {
        let len = match &operation {
            Operation::Put(_, entries) => entries.len(),
            Operation::Get(_) => self.inventory.usual_len(),
            Operation::List | Operation::Delete(_) => 0,
        };
        let weight = u32::try_from(len / BYTES_PER_TIMEOUT).unwrap_or(u32::MAX).saturating_add(1);
        self.round = Some(Round { called_at: now, weight, ..round });
        self.last_call = self.last_call.saturating_add(1);
        self.call = Some(StoreCall { id: self.last_call, cluster: self.cluster, operation });
    }

    /// Ends the round without a save, and begins the next one soon.
    fn fail(&mut self, now: Instant, error: Option<String>) {
        self.failures = self.failures.saturating_add(1);
        self.round = None;
        self.call = None;
        self.error = error;
        self.failed = self.begun;
        self.next_round = self.next_round.min(now.saturating_add(RETRY_DELAY));
    }

    pub(crate) fn collect_metrics(&self, metrics: &mut Metrics) {
        metrics.add("septa_snapshots_saved_total", "Snapshots that this instance has stored.", &[], self.puts);
        metrics.add("septa_snapshots_failures_total", "Loads and saves that have failed.", &[], self.failures);
    }
}

fn no_response(time: Duration) -> String {
    format!("no response within {} s; check the server, the line or the disk", time.as_secs())
}
