//! Makes room for new connections when the node is full.
//!
//! Connections that have not finished their handshake give way to new ones. Ordinary peers give way to *kept* peers,
//! which are those that are persistent or protected. Idle connections are [trimmed](super::trimming) instead.

use alloc::vec::Vec;
use core::time::Duration;

use crate::{
    ConnectionId, Multiaddr, PeerId, Role,
    collections::OrdMap,
    node::{LimitName, Node, Prefix, connections::entry::Phase, leading_ip},
};

/// One in this many places for handshakes is [spared](Node::spared).
const SPARED_SHARE: usize = 4;
/// The age up to which a handshake can be spared. It allows for three round trips of a very slow line.
const MAX_SPARED_AGE: Duration = Duration::from_secs(5);

impl Node {
    /// Selects the connection to evict so that a new one from `remote` fits [`Config::max_pending_inbound`].
    ///
    /// Picks the oldest unauthenticated connection, with the [spared](Self::spared) ones last, or else the oldest that
    /// stalled after authenticating a peer that is not kept. Networks above their
    /// [share](crate::node::Config::max_pending_per_prefix) lose connections first. A network that has used its share can
    /// replace only its own connections, so it cannot push out the others.
    ///
    /// [`Config::max_pending_inbound`]: crate::node::Config::max_pending_inbound
    pub(in crate::node) fn pending_to_evict(&self, remote: &Multiaddr) -> Option<ConnectionId> {
        let mut held: OrdMap<Prefix, usize> = OrdMap::new();
        for network in self.connections.pending().iter().filter_map(|id| self.network_of(*id)) {
            let count = held.entry(network).or_default();
            *count = count.saturating_add(1);
        }
        let held_by = |network: Option<Prefix>| network.and_then(|network| held.get(&network)).copied().unwrap_or(0);
        let own = leading_ip(remote).map(Prefix::host);
        let share = self.config.max_pending_per_prefix;
        let spared = self.spared();
        let candidates = || {
            let others = self.silent().filter(|id| !spared.contains(id));
            others.chain(spared.iter().copied()).chain(self.unfinished())
        };
        if held_by(own) >= share {
            return candidates().find(|id| self.network_of(*id) == own);
        }
        candidates().find(|id| held_by(self.network_of(*id)) > share).or_else(|| candidates().next())
    }

    /// The oldest handshakes that can still be honest. If the oldest always went first, a crowd on slow lines would replace
    /// each handshake before its end, and nobody would get in.
    fn spared(&self) -> Vec<ConnectionId> {
        let is_young = |id: &ConnectionId| {
            let entry = self.connections.get(id);
            entry.is_some_and(|entry| self.now.saturating_duration_since(entry.created) < MAX_SPARED_AGE)
        };
        self.silent().filter(is_young).take(self.config.max_pending_inbound / SPARED_SHARE).collect()
    }

    /// The limit that prevents another inbound connection, if any.
    pub(in crate::node) fn full(&self) -> Option<LimitName> {
        match () {
            () if self.connections.len() >= self.config.max_connections => Some(LimitName::Connections),
            () if self.connections.inbound() >= self.config.max_inbound => Some(LimitName::Inbound),
            () => None,
        }
    }

    /// Whether another connection is allowed beyond the limits, in case its peer is one that the application keeps.
    pub(in crate::node) fn has_reserve(&self) -> bool {
        let reserve = self.config.reserved_connections;
        let (all, inbound) = self.counted_for_reserve();
        self.book.kept() > 0
            && all < self.config.max_connections.saturating_add(reserve)
            && inbound < self.config.max_inbound.saturating_add(reserve)
    }

    /// Returns the total and inbound connection counts that the reserve is checked against.
    ///
    /// Up to `max_pending_inbound` closing connections are not counted. Otherwise an attacker could occupy the reserve
    /// by being denied repeatedly.
    fn counted_for_reserve(&self) -> (usize, usize) {
        let leaving = || self.connections.values().filter(|entry| matches!(entry.phase, Phase::Leaving { .. }));
        let inbound = leaving().filter(|entry| entry.role == Role::Listener).count();
        let excused = |count: usize| count.min(self.config.max_pending_inbound);
        let all = self.connections.len().saturating_sub(excused(leaving().count()));
        (all, self.connections.inbound().saturating_sub(excused(inbound)))
    }

    /// Keeps one reserve slot free by evicting the reserve's oldest unauthenticated connection, except `newest`.
    pub(in crate::node) fn free_reserve(&mut self, newest: ConnectionId) {
        let is_reserved = |id: &ConnectionId| self.connections.get(id).is_some_and(|entry| entry.is_reserved);
        let oldest = self.silent().find(|id| *id != newest && is_reserved(id));
        if let Some(oldest) = oldest.filter(|_| !self.has_reserve()) {
            self.evict_pending(oldest);
        }
    }

    /// Whether an outbound connection can start its handshake. Above the limit, this is true only for a kept peer.
    /// Another connection [makes room](Self::make_room_for) once that peer is authenticated.
    pub(in crate::node) fn has_slot_for(&self, peer: Option<&PeerId>) -> bool {
        if peer.is_some_and(|peer| self.is_kept(peer)) {
            let reserve = self.config.reserved_connections;
            self.counted_for_reserve().0 < self.config.max_connections.saturating_add(reserve)
        } else {
            self.connections.len() < self.config.max_connections
        }
    }

    /// Whether a peer can keep its connection in the reserve: a slot has become free, or another peer makes room for a
    /// persistent or protected one.
    pub(in crate::node) fn make_room_for(&mut self, peer: &PeerId, role: Role) -> bool {
        let staying = || self.connections.values().filter(|entry| !matches!(entry.phase, Phase::Leaving { .. }));
        let is_full = staying().count() > self.config.max_connections;
        let inbound = staying().filter(|entry| entry.role == Role::Listener).count();
        let is_full_inbound = role == Role::Listener && inbound > self.config.max_inbound;
        if !is_full && !is_full_inbound {
            return true;
        }
        let victim = if self.is_kept(peer) { self.victim(is_full_inbound) } else { None };
        match victim {
            Some(victim) => self.trim_connection(victim),
            None => return false,
        }
        true
    }

    /// Selects the most dispensable connection, in the order of [`trim`](Self::trim). Connections that another one has
    /// replaced come first, then those without work, and of these the ones within their grace period last.
    fn victim(&self, must_be_inbound: bool) -> Option<ConnectionId> {
        let candidates = self.connections.iter().filter(|(_, entry)| !must_be_inbound || entry.role == Role::Listener);
        let places = candidates.filter_map(|(id, entry)| {
            let since = entry.since()?;
            let peer = entry.peer?;
            if self.is_kept(&peer) || matches!(entry.phase, Phase::Leaving { .. }) {
                return None;
            }
            let is_young = since.saturating_add(self.config.trim_grace) > self.now;
            Some((entry.is_present(), self.has_work(*id), is_young, self.trim_rank(&peer, since), *id))
        });
        places.min().map(|(.., id)| id)
    }

    /// Inbound connections whose peers are not authenticated yet, oldest first.
    fn silent(&self) -> impl Iterator<Item = ConnectionId> {
        let is_silent =
            move |id: &&ConnectionId| self.connections.get(id).is_some_and(|entry| entry.phase == Phase::Upgrading);
        self.connections.pending().iter().filter(is_silent).copied()
    }

    /// Inbound connections that are admitted but not open and whose peer is not kept, oldest first. A peer can stall
    /// the rest of the handshake until its deadline.
    fn unfinished(&self) -> impl Iterator<Item = ConnectionId> {
        let is_unfinished = move |id: &&ConnectionId| {
            let entry = self.connections.get(id).filter(|entry| entry.phase == Phase::Admitted);
            entry.and_then(|entry| entry.peer).is_some_and(|peer| !self.is_kept(&peer))
        };
        self.connections.pending().iter().filter(is_unfinished).copied()
    }

    fn network_of(&self, id: ConnectionId) -> Option<Prefix> {
        leading_ip(&self.connections.get(&id)?.endpoints.remote).map(Prefix::host)
    }
}
