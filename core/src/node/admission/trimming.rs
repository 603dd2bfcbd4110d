//! Closes connections when there are too many.

use alloc::{boxed::Box, vec::Vec};
use core::{cmp::Reverse, time::Duration};

use super::idle_search::IdleSearch;
use crate::{
    ConnectionId, Instant, PeerId, Role,
    collections::sort_by_key,
    connection::codes,
    node::{Intent, Node, connections::entry::Phase, peers::transition::Presence, report::stats},
};

/// A search for idle connections frees one in this many inbound places, so that not each newcomer has to wait for one.
const IDLE_SHARE: usize = 10;
/// The shortest round of that search. Stops a flood of refused connections from causing a flood of probes.
const MIN_IDLE_TIME: Duration = Duration::from_secs(5);

/// Whether the peer behaves well, and when the connection opened. The smallest rank is closed first.
pub(crate) type TrimRank = (bool, Reverse<Instant>);
/// Whether no other connection has replaced it, and its rank.
type Candidate = ((bool, TrimRank), ConnectionId);

impl Node {
    /// Drains the most dispensable connections once more than
    /// [`Config::high_watermark`](crate::node::Config::high_watermark) are open, until the low watermark is reached.
    ///
    /// Connections to persistent and protected peers are exempt, as are those within their grace period. Replaced
    /// duplicates go first, then misbehaving peers, then the newest connections, so that a flood cannot push out
    /// established ones. A transient peer becomes dormant when it is drained, so that it is not redialed.
    ///
    /// If that is not enough, the next attempt follows when the next grace period ends. So all connections are checked
    /// at most once per grace period.
    pub(in crate::node) fn trim(&mut self) {
        if !self.is_crowded() {
            self.trim_at = None;
            return;
        }
        if self.trim_at.is_some_and(|at| at > self.now) {
            return;
        }
        let open = self.connections.open();
        let mut candidates: Vec<_> = self.connections.keys().filter_map(|id| self.candidate(*id)).collect();
        sort_by_key(&mut candidates, |candidate| *candidate);
        for (_, id) in candidates.into_iter().take(open.saturating_sub(self.config.low_watermark)) {
            self.trim_connection(id);
        }
        let young = self.connections.keys().filter_map(|id| self.grace_end(*id)).filter(|end| *end > self.now);
        // If all remaining connections are to stay, there is no next attempt.
        self.trim_at = self.is_crowded().then(|| young.min().unwrap_or(Instant::NEVER));
    }

    /// Updates the next attempt for a connection that has opened, and trims.
    pub(in crate::node) fn trim_opened(&mut self, id: ConnectionId) {
        if let (Some(at), Some(end)) = (self.trim_at, self.grace_end(id)) {
            self.trim_at = Some(at.min(end));
        }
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
        if wanted == 0 || self.idle_search.is_some() {
            return;
        }

        self.idle_search = Some(Box::new(IdleSearch::new(self.idle_round_end(), wanted)));
        let candidates: Vec<_> = self.connections.keys().copied().filter(|id| self.can_close_if_idle(*id)).collect();
        for id in candidates {
            self.probe(id, Duration::ZERO);
        }
    }

    pub(in crate::node) fn expire_idle_search(&mut self) {
        let round_end = self.idle_round_end();
        let Some(search) = self.idle_search.as_mut().filter(|search| search.deadline() <= self.now) else { return };
        let candidates = search.next_round(round_end);

        let free = self.config.max_inbound.saturating_sub(self.connections.inbound());
        let free = free.min(self.config.max_connections.saturating_sub(self.connections.len()));
        if candidates.is_empty() || free >= self.places_to_free() {
            self.idle_search = None;
            return;
        }
        for id in candidates {
            self.probe(id, Duration::ZERO);
        }
    }

    /// Drains a connection if a search is running, and its latest report shows that it is idle.
    pub(in crate::node) fn trim_if_idle(&mut self, id: ConnectionId) {
        if self.can_close_if_idle(id)
            && let Some(search) = &mut self.idle_search
            && let Some(report) = self.connections.get(&id).and_then(|entry| entry.report.as_ref())
            && search.handle_report(id, report)
        {
            self.trim_connection(id);
        }
    }

    fn places_to_free(&self) -> usize {
        self.config.max_inbound.div_ceil(IDLE_SHARE)
    }

    fn can_close_if_idle(&self, id: ConnectionId) -> bool {
        self.connections.get(&id).is_some_and(|entry| entry.role == Role::Listener) && self.grace_end(id).is_some()
    }

    fn idle_round_end(&self) -> Instant {
        self.now.saturating_add(self.config.trim_grace.max(MIN_IDLE_TIME))
    }

    fn is_crowded(&self) -> bool {
        self.connections.open() > self.config.high_watermark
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
        is_old.then(|| ((entry.is_present(), self.trim_rank(&peer, since)), id))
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
            Phase::Retiring { since } => Some(since),
            Phase::Upgrading | Phase::Admitted | Phase::Leaving { .. } => None,
        }
    }
}
