//! The cache as a part of an instance: its state, its timer and its queries.

use alloc::{
    boxed::Box,
    collections::{BTreeMap, VecDeque},
    string::String,
    vec::Vec,
};
use core::time::Duration;

use bytes::Bytes;
use septa_core::{
    Instant, PeerId,
    metrics::{Histogram, Metrics, Tally},
    trace::Propagator,
};

use super::{
    command::{Outcome, RequestId, Stats},
    config::Config,
    link::{FAILOVER_TICKS, Links},
    loads::Load,
    message::full_key,
    replica::Replica,
    request::Request,
};
use crate::{
    clock::{Clock, Stamp},
    placement::{MemberSet, Placement, Segment},
    store::Store,
    view::View,
    wire::Writer,
};

/// A longer gap between two calls of `handle_timeout` means that the process was stopped.
const PAUSE: Duration = Duration::from_secs(3);
/// Time after a pause in which no holder is skipped: its connection has probably ended because of the pause.
const RECOVERY: Duration = Duration::from_secs(3);

#[derive(Debug)]
pub(crate) struct Cache {
    pub(super) config: Config,
    pub(super) local: PeerId,
    pub(super) view: View,
    pub(super) placement: Placement,
    /// The position of this instance in the view.
    pub(super) this: usize,
    pub(super) joining: MemberSet,
    pub(super) leaving: MemberSet,
    /// Whether this instance has ever been active. Until then, its view may lack most members.
    pub(super) was_active: bool,
    /// The others that hold a segment which this instance holds or has entries of. In a full mesh, all others.
    /// Otherwise a leaver has no leavers among them.
    pub(super) partners: MemberSet,
    /// Whether there are partners that were not asked for yet.
    pub(crate) has_new_partners: bool,
    /// Whether this joiner has got its share under an earlier view. Otherwise each of hundreds would wait for all others.
    pub(super) was_filled: bool,
    pub(super) links: Links,
    pub(super) replica: Replica,
    /// Whether the replica may have segments of which this instance is no holder.
    pub(super) has_strays: bool,

    pub(super) requests: BTreeMap<RequestId, Box<Request>>,
    /// By key and tag. Each has at least one request.
    pub(super) loads: BTreeMap<(Bytes, u64), Load>,
    pub(super) last_id: RequestId,
    /// The last request before this instance began to leave.
    pub(super) last_before_leaving: RequestId,
    /// Whether this instance has departed or withdrawn.
    pub(super) is_out: bool,
    pub(super) outcomes: VecDeque<(RequestId, Outcome)>,
    pub(super) clears: BTreeMap<String, Stamp>,
    pub(super) stats: Stats,
    pub(super) read_times: Histogram,
    pub(super) write_times: Histogram,
    pub(super) failures: Tally,
    pub(crate) propagator: Option<Propagator>,
    pub(super) serial: u64,
    pub(super) writer: Writer,
    pub(super) batch: Writer,

    /// All requests share one timer, which stops at the first tick without any.
    next_tick: Option<Instant>,
    last_timeout: Option<Instant>,
    recovered_at: Option<Instant>,
}

impl Cache {
    pub(crate) fn new(config: Config, local: PeerId, placement: Placement, hash_key: [u8; 16]) -> Self {
        Self {
            config,
            local,
            view: View::new([]),
            placement,
            this: usize::MAX,
            joining: MemberSet::NONE,
            leaving: MemberSet::NONE,
            was_active: false,
            partners: MemberSet::NONE,
            has_new_partners: false,
            was_filled: false,
            links: Links::default(),
            replica: Replica::new(Store::new(config.max_bytes, hash_key)),
            has_strays: false,
            requests: BTreeMap::new(),
            loads: BTreeMap::new(),
            last_id: RequestId(0),
            last_before_leaving: RequestId(0),
            is_out: false,
            outcomes: VecDeque::new(),
            clears: BTreeMap::new(),
            stats: Stats::default(),
            read_times: Histogram::default(),
            write_times: Histogram::default(),
            failures: Tally::default(),
            propagator: None,
            serial: 0,
            writer: Writer::default(),
            batch: Writer::default(),
            next_tick: None,
            last_timeout: None,
            recovered_at: None,
        }
    }

    /// Counts the requests that have not ended. That includes loads, and writes whose caller has gone.
    pub(crate) fn running_requests(&self) -> usize {
        self.requests.len()
    }

    pub(crate) fn poll_outcome(&mut self) -> Option<(RequestId, Outcome)> {
        self.outcomes.pop_front()
    }

    /// Returns a clear of this instance, which the state must carry to the members that have missed it.
    pub(crate) fn poll_cleared(&mut self) -> Option<(String, Stamp)> {
        self.clears.pop_first()
    }

    pub(crate) fn handle_cleared(&mut self, bucket: &str, stamp: Stamp) {
        self.replica.clear(bucket, stamp);
    }

    pub(crate) fn stats(&self) -> Stats {
        let store = self.replica.store.stats();
        Stats {
            evictions: store.evictions,
            entries: store.entries,
            bytes: store.bytes,
            is_settled: self.is_settled(),
            ..self.stats
        }
    }

    /// Adds the numbers that are not in [`stats`](Self::stats).
    pub(crate) fn collect_metrics(&self, metrics: &mut Metrics) {
        for (operation, times) in [("read", &self.read_times), ("write", &self.write_times)] {
            let help = "Time of the reads and writes through this instance, without that of loaders.";
            metrics.add("septa_cache_call_seconds", help, &[("operation", operation)], times);
        }
        for (code, count) in self.failures.with(&["timed_out", "limit_reached"]) {
            metrics.add("septa_cache_failures_total", "Calls that have failed.", &[("code", code)], count);
        }
    }

    pub(crate) fn owners(&self, bucket: &str, key: &[u8]) -> Vec<PeerId> {
        let owners = self.placement.owners(self.placement.segment(&full_key(bucket, key)));
        owners.iter().filter_map(|member| Some(self.view.members().get(member)?.peer)).collect()
    }

    /// Whether this instance has a value for the key in its own memory.
    pub(crate) fn holds(&self, now: Instant, bucket: &str, key: &[u8]) -> bool {
        let key = full_key(bucket, key);
        let record = self.replica.store.peek(now, self.placement.segment(&key), &key);
        record.is_some_and(|record| record.value.is_some() && !self.replica.is_cleared(&key, record.version))
    }

    pub(crate) fn poll_timeout(&self) -> Option<Instant> {
        self.next_tick
    }

    /// Must also be called about once a second while nothing is due.
    pub(crate) fn handle_timeout(&mut self, now: Instant, clock: &mut Clock) {
        if self.was_paused(now) {
            self.recovered_at = Some(now.saturating_add(RECOVERY));
        }
        let second = |at: Instant| Duration::from_nanos(at.as_nanos()).as_secs();
        if self.last_timeout.replace(now).map(second) != Some(second(now)) {
            self.replica.store.sweep(now);
        }
        if self.next_tick.is_some_and(|tick| now < tick) {
            return;
        }
        self.next_tick = None;
        for link in self.links.iter_mut() {
            link.queued.retain(|(id, round)| self.requests.get(id).is_some_and(|it| it.round.number == *round));
            let is_idle = link.queued.is_empty() && link.in_flight.is_empty();
            link.unanswered_ticks = if is_idle { 0 } else { link.unanswered_ticks.saturating_add(1) };
        }
        self.links.tick_dials();
        self.advance_all(now, clock);
        self.drop_strays();
        self.replica.purge();
        if self.replica.is_purging() {
            self.start_timer(now);
        }
    }

    pub(super) fn start_timer(&mut self, now: Instant) {
        if self.next_tick.is_none() {
            let tick = self.config.failover_timeout.checked_div(FAILOVER_TICKS).unwrap_or_default();
            self.next_tick = Some(now.saturating_add(tick.clamp(Duration::from_millis(1), Duration::from_secs(1))));
        }
    }

    pub(super) fn is_recovering(&self, now: Instant) -> bool {
        self.was_paused(now) || self.recovered_at > Some(now)
    }

    fn was_paused(&self, now: Instant) -> bool {
        self.last_timeout.is_some_and(|last| now.saturating_duration_since(last) > PAUSE)
    }

    pub(super) fn holders(&self, segment: Segment) -> MemberSet {
        self.placement.holders(segment)
    }

    pub(super) fn members(&self) -> MemberSet {
        MemberSet::of(0..self.view.members().len())
    }

    /// Every position but that of this instance.
    pub(super) fn others(&self) -> MemberSet {
        !MemberSet::of([self.this])
    }

    /// Whether only some members are linked, and the others are dialed on demand.
    pub(super) fn is_sparse(&self) -> bool {
        self.view.is_sparse()
    }

    /// Returns a member that a request waits for a link to.
    pub(crate) fn poll_demanded(&mut self) -> Option<PeerId> {
        self.links.demanded.pop()
    }

    /// Returns the members to which the cache needs links.
    pub(crate) fn needed(&self, now: Instant) -> impl Iterator<Item = &PeerId> {
        (self.partners | self.links.in_use(now))
            .iter()
            .filter_map(|member| Some(&self.view.members().get(member)?.peer))
    }
}
