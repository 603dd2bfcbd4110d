//! Resolves duplicate connections to one peer.

use core::time::Duration;

use super::decisions::{Asked, MIN_PROBE_TIMEOUT, Settling};
use crate::{
    ConnectionId, Instant, PeerId, Role,
    collections::sort_by_key,
    link::{ConnectionMessage, Query},
    node::{
        Node,
        connections::entry::{Entry, Phase},
    },
};

/// Number of round trips to wait for the answer to a liveness probe.
const PROBE_TIMEOUT_RTTS: u32 = 4;

/// How much a connection is worth beside another one to the same peer. The least is the best.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
struct Rank {
    is_shutting_down: bool,
    is_relayed: bool,
}

impl Node {
    /// Returns the connection on which to open new streams to a peer.
    ///
    /// Prefers a connection that is ready, then one to a process that is not shutting down, then a direct one, and among
    /// duplicates the one that will be kept. Never returns a connection that is closing.
    pub fn connection_to(&self, peer: &PeerId) -> Option<ConnectionId> {
        self.present(peer).into_iter().reduce(|old, new| {
            let is_ready = |id: ConnectionId| self.connections.get(&id).is_some_and(Entry::is_ready);
            if self.rank(old) != self.rank(new) {
                let (better, worse) = if self.rank(old) < self.rank(new) { (old, new) } else { (new, old) };
                return if is_ready(better) || !is_ready(worse) { better } else { worse };
            }
            // A side that dialed twice has abandoned the older connection.
            if self.role(old) == self.role(new) && is_ready(old) == is_ready(new) { new } else { self.better(old, new) }
        })
    }

    /// Checks for duplicate connections to a peer and takes the next step towards resolving them.
    ///
    /// Only the side with the larger peer id decides, so that both sides keep the same connection. It keeps the newest
    /// if the old one does not answer a probe, or if one side dialed both and has therefore abandoned the old one.
    /// Otherwise it prefers a connection that is ready, and then the one that it dialed itself.
    pub(in crate::node) fn settle_duplicates(&mut self, id: PeerId) {
        self.reinstate_successor(id);
        self.seek_successor(id);
        if self.settle_ranks(id) {
            return;
        }
        let Some((old, new)) = self.oldest_and_newest(&id) else {
            return self.end_settling(id);
        };
        let decides = self.local > id;
        let settling = self.peers.get(&id).and_then(|peer| peer.settling.as_deref().copied());
        match settling.map(|settling| settling.asked) {
            _ if decides && self.role(old) == self.role(new) => self.keep_only(id, new),
            Some(Asked::Alive { old: asked, probe }) if decides && asked == old => {
                if self.connections.get(&old).is_some_and(|entry| entry.has_answered(probe)) {
                    let kept = self.better(old, new);
                    self.keep_only(id, kept);
                }
            }
            _ if decides => self.send_probe(id, old, MIN_PROBE_TIMEOUT, |probe| Asked::Alive { old, probe }),
            Some(Asked::Peer) => {}
            _ => {
                let deadline = self.now.saturating_add(self.config.settle_timeout);
                self.set_settling(id, Settling { deadline, asked: Asked::Peer });
            }
        }
    }

    /// Takes the next step if the connections of a peer differ in rank. Returns true while they do.
    ///
    /// The best one is probed first. A peer comes through a relay if it has lost the direct path, and the notice of its
    /// shutdown does not pass a dead connection.
    fn settle_ranks(&mut self, id: PeerId) -> bool {
        let present = self.present(&id);
        let Some(best) = present.iter().copied().rev().min_by_key(|other| self.rank(*other)) else { return false };
        if present.iter().all(|other| self.rank(*other) == self.rank(best)) {
            return false;
        }
        match self.peers.get(&id).and_then(|peer| peer.settling.as_deref().copied()).map(|settling| settling.asked) {
            Some(Asked::Best { best: asked, probe }) if asked == best => {
                let is_ready = |entry: &Entry| entry.is_ready() || entry.is_only_restricted();
                if self.connections.get(&best).is_some_and(|entry| is_ready(entry) && entry.has_answered(probe)) {
                    self.retire_worse_than(id, best);
                    return false;
                }
            }
            _ => {
                // A connection that has just opened has no round-trip time yet, and is hardly dead.
                let min_timeout =
                    if present.last() == Some(&best) { self.config.settle_timeout } else { MIN_PROBE_TIMEOUT };
                self.send_probe(id, best, min_timeout, |probe| Asked::Best { best, probe });
            }
        }
        true
    }

    fn rank(&self, id: ConnectionId) -> Rank {
        let is_shutting_down = self.connections.get(&id).is_some_and(|entry| entry.is_shutting_down);
        Rank { is_shutting_down, is_relayed: self.is_relayed(id) }
    }

    /// Decides after a timeout: either the probe went unanswered, or the peer did not decide.
    pub(in crate::node) fn expire_settling(&mut self, id: PeerId) {
        let Some(settling) = self.peers.get(&id).and_then(|peer| peer.settling.as_deref().copied()) else { return };
        if settling.deadline > self.now {
            return;
        }
        self.end_settling(id);
        let Some((old, new)) = self.oldest_and_newest(&id) else { return };
        let kept = match settling.asked {
            Asked::Best { best, probe } => {
                // One that has answered is still in the application's handshake, which has its own deadline.
                if self.connections.get(&best).is_some_and(|entry| !entry.has_answered(probe)) {
                    self.retire_until_answered(best, probe);
                }
                return self.settle_duplicates(id);
            }
            Asked::Alive { old: asked, probe } if asked == old && self.better(old, new) == old => {
                self.retire_until_answered(old, probe);
                new
            }
            Asked::Alive { .. } => new,
            // Keep the connection that the peer would have chosen if the old one had answered its probe.
            Asked::Peer if self.role(old) == self.role(new) => new,
            Asked::Peer => self.better(new, old),
        };
        self.keep_only(id, kept);
    }

    fn send_probe(&mut self, id: PeerId, to: ConnectionId, min_timeout: Duration, asked: impl FnOnce(u32) -> Asked) {
        if let Some((probe, deadline)) = self.probe(to, min_timeout) {
            self.set_settling(id, Settling { deadline, asked: asked(probe) });
        }
    }

    /// Asks a connection for a sign of life. Returns the number of the probe, and the deadline for its answer.
    pub(in crate::node) fn probe(&mut self, to: ConnectionId, min_timeout: Duration) -> Option<(u32, Instant)> {
        self.ask(to, Query::Probe, min_timeout)
    }

    /// Works like [`probe`](Self::probe), with any kind of query.
    pub(in crate::node) fn ask(
        &mut self,
        to: ConnectionId,
        query: fn(u32) -> Query,
        min_timeout: Duration,
    ) -> Option<(u32, Instant)> {
        let probe = self.new_id() as u32;
        let entry = self.connections.get_mut(&to)?;
        let rtt = entry.report.as_ref().and_then(|report| report.rtt).unwrap_or_default();
        self.connections.send(to, ConnectionMessage::Query(query(probe)));
        let timeout = rtt.saturating_mul(PROBE_TIMEOUT_RTTS).max(min_timeout);
        Some((probe, self.now.saturating_add(timeout)))
    }

    /// Prefers the connection that is ready, and on a tie the one that the deciding side dialed.
    fn better(&self, old: ConnectionId, new: ConnectionId) -> ConnectionId {
        let is_ready = |id: ConnectionId| self.connections.get(&id).is_some_and(Entry::is_ready);
        let dialed_by_decider = |id: ConnectionId| {
            let ours = self.role(id) == Some(Role::Dialer);
            let decides = self.connections.get(&id).and_then(|entry| entry.peer).is_some_and(|peer| self.local > peer);
            ours == decides
        };
        match (is_ready(old), is_ready(new)) {
            (true, false) => old,
            (false, true) => new,
            _ if dialed_by_decider(old) => old,
            _ => new,
        }
    }

    /// Retires every open connection to a peer except `kept`.
    fn keep_only(&mut self, id: PeerId, kept: ConnectionId) {
        for other in self.present(&id).into_iter().filter(|other| *other != kept) {
            self.retire_duplicate(other);
        }
        self.end_settling(id);
    }

    /// Retires the connections to a peer that have a worse rank than `best`.
    fn retire_worse_than(&mut self, id: PeerId, best: ConnectionId) {
        for other in self.present(&id) {
            if self.rank(other) > self.rank(best) {
                self.retire_duplicate(other);
            }
        }
        self.end_settling(id);
    }

    fn end_settling(&mut self, id: PeerId) {
        if let Some(peer) = self.peers.get_mut(&id) {
            peer.settling = None;
        }
    }

    fn set_settling(&mut self, id: PeerId, settling: Settling) {
        if let Some(peer) = self.peers.get_mut(&id) {
            peer.settling = Some(settling.into());
        }
    }

    /// The open connections, in the order in which they opened.
    pub(in crate::node) fn present(&self, id: &PeerId) -> alloc::vec::Vec<ConnectionId> {
        let connections = self.peers.get(id).map(|peer| peer.connections.as_slice()).unwrap_or_default();
        let opened = |id: &ConnectionId| match self.connections.get(id)?.phase {
            Phase::Open { since, .. } => Some((since, *id)),
            _ => None,
        };
        let mut present: alloc::vec::Vec<_> = connections.iter().filter_map(opened).collect();
        sort_by_key(&mut present, |opened| *opened);
        present.into_iter().map(|(_, id)| id).collect()
    }

    fn oldest_and_newest(&self, id: &PeerId) -> Option<(ConnectionId, ConnectionId)> {
        match self.present(id).as_slice() {
            [old, .., new] => Some((*old, *new)),
            _ => None,
        }
    }

    fn role(&self, id: ConnectionId) -> Option<Role> {
        self.connections.get(&id).map(|entry| entry.role)
    }
}
