//! Moves to the next process of a peer while its old one still drains, and makes way for that of this node.

use super::decisions::SuccessorSearch;
use crate::{
    ConnectionId, Instant, PeerId,
    connection::{CloseReason, codes},
    node::{
        Node,
        connections::entry::Entry,
        peers::transition::{DialState, Input, Presence},
    },
};

impl Node {
    /// Takes back a connection of the peer's next process, if only one that is shutting down has replaced it.
    pub(super) fn reinstate_successor(&mut self, id: PeerId) {
        let Some(peer) = self.peers.get(&id) else { return };
        let entries = || peer.connections.iter().filter_map(|other| Some((*other, self.connections.get(other)?)));
        let running = || entries().filter(|(_, entry)| !entry.is_shutting_down);
        let is_needed =
            entries().any(|(_, entry)| entry.is_present()) && !running().any(|(_, entry)| entry.is_present());

        if is_needed && let Some((successor, _)) = running().rfind(|(_, entry)| entry.live_standby().is_some()) {
            self.reinstate(successor);
        }
    }

    /// Begins to dial the next process of a peer that has announced its shutdown, with the backoff of a redial.
    ///
    /// A node that only listens, as to a topic, has no call that could be refused.
    pub(super) fn seek_successor(&mut self, id: PeerId) {
        if self.peers.get(&id).is_some_and(|peer| peer.successor_search.is_none()) && self.needs_successor(&id) {
            self.schedule_successor_dial(id, 0);
        }
    }

    pub(in crate::node) fn expire_successor_search(&mut self, id: PeerId) {
        let now = self.now;
        let due = self.peers.get_mut(&id).and_then(|peer| peer.successor_search.take_if(|it| it.deadline <= now));
        if let Some(search) = due.filter(|_| self.needs_successor(&id)) {
            self.schedule_successor_dial(id, search.dials.saturating_add(1));
            self.dial_successor(now, id);
        }
    }

    /// Whether the peer is shutting down, and this node wants it beyond its calls. Those dial the successor themselves.
    fn needs_successor(&self, id: &PeerId) -> bool {
        let is_kept = self.peers.get(id).is_some_and(|peer| peer.retries(&self.config));
        let current = self.connection_to(id).and_then(|current| self.connections.get(&current));
        let is_wanted = |entry: &Entry| entry.is_shutting_down && (is_kept || entry.is_unprompted);
        !self.stage.refuses_inbound() && current.is_some_and(is_wanted)
    }

    pub(crate) fn is_peer_shutting_down(&self, id: &PeerId) -> bool {
        self.connection_to(id).and_then(|current| self.connections.get(&current)).is_some_and(|it| it.is_shutting_down)
    }

    fn schedule_successor_dial(&mut self, id: PeerId, dials: u32) {
        let backoff = self.book.backoff(&id).unwrap_or(&self.config.backoff);
        let deadline = self.now.saturating_add(backoff.delay(dials, self.random.next_u64()));
        if let Some(peer) = self.peers.get_mut(&id) {
            peer.successor_search = Some(SuccessorSearch { deadline, dials }.into());
        }
    }

    /// Dials a connected peer that is shutting down, unless another connection to it is alive. A failure is not reported.
    #[doc(hidden)]
    pub fn dial_successor(&mut self, now: Instant, id: PeerId) {
        if self.switch_connection(now, id) {
            return;
        }
        let [old] = *self.present(&id) else { return };
        if let Some(entry) = self.connections.get_mut(&old) {
            entry.awaits_successor = true;
        }

        if self.can_add_socket(&id) && self.book.dial_addrs(&id).next().is_some() {
            let _ = self.step_as(id, Presence::Leaving, Input::Connect);
            self.settle_peer(id);
        }
    }

    /// Moves to another live connection of a peer, because the process at the current one refuses work. False if it has none.
    pub(crate) fn switch_connection(&mut self, now: Instant, id: PeerId) -> bool {
        self.advance(now);
        let Some(old) = self.connection_to(&id) else { return false };
        let Some(successor) = self.connected_successor(&id, old) else { return false };
        if let Some(entry) = self.connections.get_mut(&old) {
            entry.awaits_successor = true;
        }

        self.reinstate(successor);
        self.retire_duplicate(old);
        self.settle_duplicates(id);
        self.settle_peer(id);
        true
    }

    /// The newest live connection that may belong to the peer's next process.
    ///
    /// The old process displaces that one whenever it dials again.
    fn connected_successor(&self, id: &PeerId, old: ConnectionId) -> Option<ConnectionId> {
        let is_candidate = |entry: &Entry| {
            let is_alive = entry.is_ready() || entry.live_standby().is_some();
            is_alive && !entry.awaits_successor && !entry.is_shutting_down && entry.is_relayed == self.is_relayed(old)
        };
        let others = self.peers.get(id)?.connections.iter().copied().filter(|other| *other != old);
        others.rev().find(|other| self.connections.get(other).is_some_and(is_candidate))
    }

    /// Retires the connection to a peer's old process, because another one has opened. Its calls go on.
    pub(in crate::node) fn replace_predecessor(&mut self, id: PeerId) {
        for old in self.present(&id) {
            match self.connections.get(&old).filter(|entry| entry.awaits_successor) {
                // It can return if the successor ends, because its notice starts the search for another one.
                Some(entry) if entry.is_shutting_down => self.retire_duplicate(old),
                Some(_) => self.retire_connection(old, codes::connection::SUPPLANTED),
                None => {}
            }
        }
    }

    /// Cancels the redial of a relay that has replaced the last connection of this draining node with another one.
    ///
    /// That is the connection of the next process, which holds the reservation. Calls still dial the relay.
    pub(in crate::node) fn leave_relay_to_successor(&mut self, id: PeerId, reason: &CloseReason) {
        let is_replaced = matches!(reason, CloseReason::Remote { code: codes::connection::SUPPLANTED });
        let is_waiting = self.peers.get(&id).is_some_and(|peer| peer.dial_state == DialState::Waiting);
        if is_replaced && is_waiting && self.stage.refuses_inbound() && self.is_own_relay(&id) {
            let _ = self.step(id, Input::Cancel);
        }
    }
}
