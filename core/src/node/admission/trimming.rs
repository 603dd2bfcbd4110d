//! Closes connections when there are too many.

use alloc::{boxed::Box, vec::Vec};
use core::{cmp::Reverse, time::Duration};

use super::{census::Census, idle_search::IdleSearch};
use crate::{
    ConnectionId, Instant, PeerId, Role,
    collections::{OrdSet, sort_by_key},
    connection::codes,
    link::Query,
    node::{Config, Intent, Node, connections::entry::Phase, peers::transition::Presence, report::stats},
};

/// A search for idle connections frees one in this many inbound places, so that not each newcomer has to wait for one.
const IDLE_SHARE: usize = 10;
/// The shortest round of that search. Stops a flood of refused connections from causing a flood of probes.
const MIN_IDLE_TIME: Duration = Duration::from_secs(2);
/// A round of that search takes this part of `trim_grace`, so that a newcomer has a place before its call times out.
const ROUNDS_IN_GRACE: u32 = 10;
/// How long connections have to report their work before they are trimmed. They need not ask their peers for that.
const CENSUS_TIMEOUT: Duration = Duration::from_secs(1);

/// Whether the peer behaves well, and when the connection opened. The smallest rank is closed first.
pub(crate) type TrimRank = (bool, Reverse<Instant>);
/// Whether no other connection has replaced it, whether its peer behaves well, whether it is in use, and its rank.
type Candidate = ((bool, bool, bool, TrimRank), ConnectionId);

impl Node {
    /// Drains the most dispensable connections once more than [`Config::high_watermark`] are open, until the low
    /// watermark is reached.
    ///
    /// Connections to persistent and protected peers are exempt, as are those within their grace period and those with
    /// work of the application. Replaced duplicates go first, then misbehaving peers, then idle connections. Among equals
    /// the newest go first, so that a flood cannot push out established ones. A transient peer becomes dormant when it is
    /// drained, so that it is not redialed.
    ///
    /// If that is not enough, the next attempt follows when the next grace period ends, or when work may have ended.
    pub(in crate::node) fn trim(&mut self) {
        if !self.is_crowded() {
            self.trim_at = None;
            self.census = None;
            return;
        }
        if self.trim_at.is_some_and(|at| at > self.now) || !self.take_census() {
            return;
        }

        let excess = self.connections.open().saturating_sub(self.watermarks().0);
        let mut candidates: Vec<_> = self.connections.keys().filter_map(|id| self.candidate(*id)).collect();
        let count = candidates.len();
        candidates.retain(|(_, id)| !self.has_work(*id));
        let has_spared = candidates.len() < count;
        sort_by_key(&mut candidates, |candidate| *candidate);
        for (_, id) in candidates.into_iter().take(excess) {
            self.trim_connection(id);
        }

        let young = self.connections.keys().filter_map(|id| self.grace_end(*id)).filter(|end| *end > self.now);
        // If all remaining connections are to stay, there is no next attempt.
        let next = if has_spared { self.idle_round_end() } else { young.min().unwrap_or(Instant::NEVER) };
        self.trim_at = self.is_crowded().then_some(next);
    }

    /// Asks the candidates for their work, unless that has begun. Returns true once their reports are there.
    fn take_census(&mut self) -> bool {
        if self.census.is_none() {
            let awaited: OrdSet<_> = self.connections.keys().filter_map(|id| Some(self.candidate(*id)?.1)).collect();
            for id in awaited.iter() {
                self.ask(*id, Query::Census, Duration::ZERO);
            }
            self.census = Some(Box::new(Census::new(awaited, self.now.saturating_add(CENSUS_TIMEOUT))));
        }

        let now = self.now;
        let is_over = self.census.take_if(|census| census.is_over(now)).is_some();
        self.trim_at = self.census.as_ref().map(|census| census.deadline());
        is_over
    }

    /// Handles a connection's report, on which trimming may wait.
    pub(in crate::node) fn trim_after_report(&mut self, id: ConnectionId) {
        self.trim_if_idle(id);
        if let Some(census) = &mut self.census
            && census.handle_report(id)
        {
            self.trim_at = None;
            self.trim();
        }
    }

    /// Updates the next attempt for a connection that has opened, and trims.
    pub(in crate::node) fn trim_opened(&mut self, id: ConnectionId) {
        if let (Some(at), Some(end)) = (self.trim_at, self.grace_end(id)) {
            self.trim_at = Some(at.min(end));
        }
        // A census that was left when the node had room again has stale reports.
        let now = self.now;
        self.census.take_if(|census| census.is_over(now));
        self.trim();
    }

    /// Trims again for a peer that is no longer protected or persistent, and may have been skipped before.
    pub(in crate::node) fn trim_again(&mut self, id: PeerId) {
        if self.peers.get(&id).is_some_and(|peer| !peer.connections.is_empty()) {
            self.trim_at = None;
            self.trim();
        }
    }

    /// When the next attempt is due.
    pub(in crate::node) fn next_trim(&self) -> Option<Instant> {
        self.trim_at.filter(|at| self.is_crowded() && *at != Instant::NEVER)
    }

    /// Begins to look for idle inbound connections, because a newcomer has found no place.
    pub(super) fn search_idle(&mut self) {
        let wanted = self.places_to_free();
        if let Some(search) = &mut self.idle_search {
            return search.handle_refusal();
        }
        if wanted == 0 {
            return;
        }

        self.idle_search = Some(Box::new(IdleSearch::new(self.idle_round_end(), wanted)));
        let candidates: Vec<_> = self.connections.keys().copied().filter(|id| self.can_close_if_idle(*id)).collect();
        for id in candidates {
            self.ask(id, Query::Census, Duration::ZERO);
        }
    }

    pub(in crate::node) fn expire_idle_search(&mut self) {
        let round_end = self.idle_round_end();
        let Some(search) = self.idle_search.as_mut().filter(|search| search.deadline() <= self.now) else { return };
        let candidates = search.next_round(round_end);

        if candidates.is_empty() || self.free_places() > 0 {
            self.idle_search = None;
            return;
        }
        for id in candidates {
            self.ask(id, Query::Census, Duration::ZERO);
        }
    }

    /// Drains a connection if a search is running, and its latest report shows that it is idle.
    fn trim_if_idle(&mut self, id: ConnectionId) {
        if self.can_close_if_idle(id)
            && let Some(search) = &mut self.idle_search
            && let Some(report) = self.connections.get(&id).and_then(|entry| entry.report.as_ref())
            && search.handle_report(id, report, self.config.trim_grace.max(MIN_IDLE_TIME))
        {
            if let Some(peer) = self.connections.get(&id).and_then(|entry| entry.peer) {
                self.evicted.insert(self.now, peer);
            }
            self.trim_connection(id);
        }
        // The next newcomer can begin another at once.
        self.idle_search.take_if(|search| search.is_done());
    }

    /// Whether a peer would take back the place that it has just lost to a newcomer.
    pub(super) fn would_crowd_out(&self, peer: &PeerId) -> bool {
        self.evicted.contains(self.now, peer) && self.free_places() < self.places_to_free() && !self.is_kept(peer)
    }

    fn free_places(&self) -> usize {
        let free = self.config.max_inbound.saturating_sub(self.connections.inbound());
        free.min(self.config.max_connections.saturating_sub(self.connections.len()))
    }

    fn places_to_free(&self) -> usize {
        self.config.max_inbound.div_ceil(IDLE_SHARE)
    }

    fn can_close_if_idle(&self, id: ConnectionId) -> bool {
        self.connections.get(&id).is_some_and(|entry| entry.role == Role::Listener) && self.grace_end(id).is_some()
    }

    fn idle_round_end(&self) -> Instant {
        let round = self.config.trim_grace.checked_div(ROUNDS_IN_GRACE).unwrap_or_default();
        self.now.saturating_add(round.max(MIN_IDLE_TIME))
    }

    fn is_crowded(&self) -> bool {
        let open = self.connections.open();
        open > self.config.high_watermark && open > self.watermarks().1
    }

    /// Returns the low and the high watermark. Their defaults would undo a `max_inbound` above them, so they rise with it.
    pub(in crate::node) fn watermarks(&self) -> (usize, usize) {
        let Config { low_watermark: low, high_watermark: high, max_inbound, .. } = *self.config;
        let default = Config::default();
        if (low, high) != (default.low_watermark, default.high_watermark) || max_inbound <= high {
            return (low, high);
        }
        let more = max_inbound.saturating_sub(default.max_inbound);
        (low.saturating_add(more), high.saturating_add(more))
    }

    /// Whether the latest report of a connection shows work that is worth keeping.
    pub(super) fn has_work(&self, id: ConnectionId) -> bool {
        let Some(entry) = self.connections.get(&id).filter(|entry| entry.is_present()) else { return false };
        let is_trusted = entry.peer.is_some_and(|peer| !self.is_graylisted(&peer));
        is_trusted && entry.report.as_ref().is_some_and(|report| report.has_work)
    }

    /// Drains a dispensable connection. If it was the peer's last, the peer becomes dormant so that it is not redialed.
    pub(in crate::node) fn trim_connection(&mut self, id: ConnectionId) {
        self.close_connection(id, codes::connection::RESOURCE_LIMIT);
        stats::increase(&mut self.reports.counters.connections_trimmed);
        let Some(peer) = self.connections.get(&id).and_then(|entry| entry.peer) else { return };
        if self.presence(&peer) != Presence::Present
            && let Some(known) = self.peers.get_mut(&peer)
        {
            known.intent = Intent::Dormant;
        }
        self.settle_peer(peer);
    }

    /// Returns the rank of a connection that can be drained; `None` if it must stay.
    fn candidate(&self, id: ConnectionId) -> Option<Candidate> {
        let entry = self.connections.get(&id)?;
        let since = entry.since()?;
        let peer = entry.peer?;
        let is_old = self.grace_end(id)? <= self.now;
        let is_in_use = entry.report.as_ref().is_some_and(|report| !report.are_streams_idle);
        let rank @ (is_trusted, _) = self.trim_rank(&peer, since);
        is_old.then_some(((entry.is_present(), is_trusted, is_in_use, rank), id))
    }

    /// Ranks misbehaving peers first, then the newest connections.
    pub(in crate::node) fn trim_rank(&self, peer: &PeerId, since: Instant) -> TrimRank {
        (!self.is_graylisted(peer), Reverse(since))
    }

    /// Whether the application keeps the peer: its connections are not closed to make room for others.
    #[doc(hidden)]
    pub fn is_kept(&self, peer: &PeerId) -> bool {
        self.peers.get(peer).is_some_and(|known| known.intent == Intent::Persistent) || self.book.is_protected(peer)
    }

    /// When an open connection can be drained at the earliest; `None` if never.
    fn grace_end(&self, id: ConnectionId) -> Option<Instant> {
        let entry = self.connections.get(&id)?;
        entry.peer.filter(|peer| !self.is_kept(peer) && !self.is_pinned(peer))?;
        match entry.phase {
            Phase::Open { since, .. } => Some(since.saturating_add(self.config.trim_grace)),
            Phase::Retiring { since, .. } => Some(since),
            Phase::Upgrading | Phase::Admitted | Phase::Leaving { .. } => None,
        }
    }
}
