//! Rounds with the store: list, merge the unknown snapshots, put the state, and delete what it replaces.

use alloc::{
    collections::{BTreeMap, BTreeSet},
    format,
    string::{String, ToString},
    vec::Vec,
};
use core::{mem, time::Duration};

use septa_core::{Instant, hints::hint_in, metrics::Metrics};

use super::{
    format::{DAMAGED, Defect},
    store::{Operation, Reply, StoreCall, StoreReply},
};
use crate::{clock::Clock, problem::Problem, state::State};

/// Time from a write of this instance to its save. Further writes share that.
const SAVE_DELAY: Duration = Duration::from_secs(1);
/// Time between two rounds without a write, to which each instance adds up to a quarter.
const INTERVAL: Duration = Duration::from_secs(60);
const RETRY_DELAY: Duration = Duration::from_secs(2);
/// Further rounds after a failure of the last save.
const LAST_RETRIES: u64 = 3;
const CALL_TIMEOUT: Duration = Duration::from_secs(60);
/// Time after which a call that still runs is reported.
const SLOW_CALL: Duration = Duration::from_secs(10);
/// Maximum number of snapshots in a store: four for each possible member. Stops a wrong store from filling memory.
const MAX_SNAPSHOTS: usize = 4096;
/// Maximum number of listings in the first round. Stops a store that lists what it does not have from causing a loop.
const MAX_LISTINGS: usize = 16;
const ENDING: &str = ".snapshot";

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

#[derive(Debug)]
pub(crate) struct Saver {
    cluster: [u8; 32],
    interval: Duration,
    /// Whether the state has all that the store had at the start. Until then, no snapshot is replaced.
    is_loaded: bool,
    /// The listed snapshots that the state includes.
    merged: BTreeSet<String>,
    unusable: BTreeMap<String, Defect>,
    /// Why the latest round has failed.
    error: Option<String>,
    round: Option<Round>,
    next_round: Instant,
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
    listing: Option<BTreeSet<String>>,
    listings: usize,
    /// Whether the latest listing equals the one before, and all of it could be read.
    is_stable: bool,
    has_put: bool,
    unread: Vec<String>,
    replaced: Vec<String>,
}

impl Round {
    fn deadline(&self) -> Instant {
        self.called_at.saturating_add(CALL_TIMEOUT)
    }

    fn has_listed_nothing(&self) -> bool {
        self.listing.as_ref().is_some_and(BTreeSet::is_empty)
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
            merged: BTreeSet::new(),
            unusable: BTreeMap::new(),
            error: None,
            round: None,
            next_round,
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

    pub(crate) fn is_loaded(&self) -> bool {
        self.is_loaded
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
        if self.round.as_ref().is_some_and(|round| round.called_at.saturating_add(SLOW_CALL) <= now) {
            self.error = Some(no_response(SLOW_CALL));
        }
    }

    /// A running round does not count, because it may have taken the state already.
    pub(crate) fn flush(&mut self, now: Instant) -> Flush {
        let flush = Flush(self.begun.saturating_add(1));
        // A snapshot can have been damaged since it was read or stored.
        self.merged.clear();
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
        let unusable = self.unusable.first_key_value();
        let unusable = unusable.map(|(name, defect)| Problem::UnusableSnapshot { name: name.clone(), defect });
        self.error.clone().map(|cause| Problem::SnapshotStore { cause }).into_iter().chain(unusable)
    }

    pub(crate) fn poll_call(&mut self) -> Option<StoreCall> {
        self.call.take()
    }

    pub(crate) fn poll_timeout(&self) -> Instant {
        self.round.as_ref().map_or(self.next_round, Round::deadline)
    }

    pub(crate) fn handle_timeout(&mut self, now: Instant) {
        if self.round.as_ref().is_some_and(|round| round.deadline() <= now) {
            self.fail(now, Some(no_response(CALL_TIMEOUT)));
        }

        if self.round.is_none() && self.next_round <= now {
            self.begun = self.begun.saturating_add(1);
            self.next_round = now.saturating_add(self.interval);
            self.begin_call(
                now,
                Round {
                    called_at: now,
                    listing: None,
                    listings: 0,
                    is_stable: false,
                    has_put: false,
                    unread: Vec::new(),
                    replaced: Vec::new(),
                },
                Operation::List,
            );
        }
    }

    /// `has_cluster`: whether a ready member hears this instance, and so will give it the state.
    pub(crate) fn handle_reply(
        &mut self,
        now: Instant,
        reply: StoreReply,
        state: &mut State,
        clock: &mut Clock,
        has_cluster: bool,
    ) {
        let Some(mut round) = self.round.take_if(|_| reply.id == self.last_call) else { return };
        match reply.result {
            Err(cause) => return self.fail(now, Some(cause)),
            Ok(Reply::Listed(names)) => {
                let is_snapshot = |name: &String| name.ends_with(ENDING) && !name.starts_with('.');
                let names = BTreeSet::from_iter(names.into_iter().filter(is_snapshot));
                if names.len() > MAX_SNAPSHOTS {
                    return self.fail(now, Some(format!("it has more than {MAX_SNAPSHOTS} snapshots")));
                }

                self.merged.retain(|name| names.contains(name));
                self.unusable.retain(|name, _| names.contains(name));
                round.unread = names.difference(&self.merged).cloned().collect();
                round.is_stable = round.listing.as_ref() == Some(&names);
                round.listing = Some(names);
                round.listings = round.listings.saturating_add(1);
            }
            // Another member has replaced it.
            Ok(Reply::Got(_, None)) => round.is_stable = false,
            Ok(Reply::Got(name, Some(entries))) => {
                match entries.and_then(|entries| state.import(now, clock, &entries).map_err(|_| DAMAGED)) {
                    Ok(()) => _ = (self.unusable.remove(&name), self.merged.insert(name)),
                    Err(defect) => _ = self.unusable.insert(name, defect),
                }
            }
            Ok(Reply::Put(name)) => {
                self.puts = self.puts.saturating_add(1);
                self.merged.insert(name);
                if !round.has_listed_nothing() {
                    return self.delete_next(now, round);
                }

                // A server that is no store, or that rewrites the prefix, looks empty and accepts every put.
                round.listing = Some(self.merged.clone());
                round.has_put = true;
                return self.begin_call(now, round, Operation::List);
            }
            Ok(Reply::Deleted) => return self.delete_next(now, round),
        }

        match round.unread.pop() {
            Some(name) => self.begin_call(now, round, Operation::Get(name)),
            None if self.is_loaded => self.save(now, round, state),
            None if !self.unusable.is_empty() => self.fail(now, None),
            // One listing can miss both a snapshot and its replacement. Busy members can keep any two from being equal.
            None if round.is_stable || has_cluster => self.save(now, round, state),
            None if round.listings < MAX_LISTINGS => self.begin_call(now, round, Operation::List),
            None => {
                let name = round.listing.iter().flatten().find(|name| !self.merged.contains(*name));
                let cause =
                    name.map(|name| format!("{name:?} is listed but not found; remove it if it is a dead link"));
                self.fail(now, cause.or_else(|| Some("other instances keep replacing them".into())));
            }
        }
    }

    fn save(&mut self, now: Instant, mut round: Round, state: &State) {
        if round.has_put && round.has_listed_nothing() {
            return self
                .fail(now, Some("the store does not list what it has taken; check its server and its path".into()));
        }
        if !self.merged.is_empty() && !mem::replace(&mut self.is_loaded, true) {
            if round.has_put {
                septa_core::log!(INFO, "no snapshot to load: the store was empty");
            } else {
                septa_core::log!(INFO, "snapshots loaded", snapshots = self.merged.len(), keys = state.stats().keys);
            }
        }
        self.digest = state.digest();
        let digest = format!("{:032x}", self.digest);
        // A copy that a person has named otherwise stays.
        let is_ours = |name: &&String| digest_of(name).is_some_and(|other| other != digest);
        round.replaced = self.merged.iter().filter(is_ours).cloned().collect();
        if self.merged.iter().any(|name| digest_of(name) == Some(&digest)) {
            return self.delete_next(now, round);
        }
        let mut name = format!("{digest}{ENDING}");
        while self.unusable.contains_key(&name) {
            name.insert(digest.len(), '-');
        }
        self.begin_call(now, round, Operation::Put(name, state.export().into()));
    }

    fn delete_next(&mut self, now: Instant, mut round: Round) {
        self.saved = self.begun;
        self.is_loaded = true;
        match round.replaced.pop() {
            Some(name) => self.begin_call(now, round, Operation::Delete(name)),
            None => self.error = None,
        }
    }

    fn begin_call(&mut self, now: Instant, round: Round, operation: Operation) {
        self.round = Some(Round { called_at: now, ..round });
        self.last_call = self.last_call.saturating_add(1);
        self.call = Some(StoreCall { id: self.last_call, cluster: self.cluster, operation });
    }

    fn fail(&mut self, now: Instant, error: Option<String>) {
        self.round = None;
        self.call = None;
        self.error = error;
        self.failed = self.begun;
        self.failures = self.failures.saturating_add(1);
        self.next_round = self.next_round.min(now.saturating_add(RETRY_DELAY));
    }

    pub(crate) fn collect_metrics(&self, metrics: &mut Metrics) {
        metrics.add("septa_snapshots_saved_total", "Snapshots that this instance has stored.", &[], self.puts);
        metrics.add("septa_snapshots_failures_total", "Loads and saves that have failed.", &[], self.failures);
    }
}

fn no_response(time: Duration) -> String {
    format!("no response within {} s; check the server or the disk", time.as_secs())
}

/// The digest in the name of a snapshot that an instance has stored.
fn digest_of(name: &str) -> Option<&str> {
    let digest = name.strip_suffix(ENDING)?.trim_end_matches('-');
    (digest.len() == 32 && digest.bytes().all(|byte| matches!(byte, b'0'..=b'9' | b'a'..=b'f'))).then_some(digest)
}
