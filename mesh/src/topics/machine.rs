//! The mesh's side of the contract for protocols. Gossip handles all input from peers.

use bytes::Bytes;
use septa_core::{
    Instant, PeerId, ProtocolId,
    machine::{Arrival, Limits, Machine, Out, Peer, Protocol, Violation},
    metrics::Metrics,
    node::Node,
};

use super::{Event, Mesh};

/// Maximum number of events that wait for the application. Stops a burst from overflowing a queue in one turn.
pub(super) const MAX_EVENTS: usize = 32;

#[deny(clippy::missing_trait_methods, reason = "a default would hide the method of gossip")]
impl Protocol for Mesh {
    type Event = Event;

    septa_core::forward_protocol!(gate: protocols handle_connected handle_identified);

    fn handle_disconnected(&mut self, now: Instant, peer: &PeerId) {
        self.forget_move(peer);
        self.gate.handle_disconnected(now, peer);
    }

    fn handle_moving(&mut self, now: Instant, peer: &PeerId) {
        self.await_move(now, *peer);
        self.gate.handle_moving(now, peer);
    }

    fn served(&self) -> &[ProtocolId] {
        &self.served
    }

    fn limits(&self) -> Limits {
        Limits { max_events: MAX_EVENTS, ..self.gate.limits() }
    }

    fn collect_metrics(&self, now: Instant, metrics: &mut Metrics) {
        self.add_metrics(now, metrics);
    }

    fn drop_banned(&mut self, node: &Node) {
        self.drop_banned_messages(node);
    }

    fn bounds_events(&self) -> bool {
        // The messages that have arrived move into the queues of their topics, for the application to take later.
        self.is_leaving && !self.is_closed()
    }

    fn handle_shutdown(&mut self, now: Instant) {
        self.is_leaving = true;
        self.gate.inner_mut().keep_unjudged_senders(now);
        // Messages of other topics would stay unread behind a pause.
        self.resume();
    }

    fn poll_event(&mut self) -> Option<Event> {
        self.next_event()
    }

    fn poll_timeout(&self) -> Option<Instant> {
        self.gate.poll_timeout().into_iter().chain([self.deadline()]).min().filter(|next| *next < Instant::NEVER)
    }

    fn handle_timeout(&mut self, now: Instant) {
        self.gate.handle_timeout(now);
        if self.deadline() <= now {
            self.handle_deadline(now);
        }
    }
}

#[deny(clippy::missing_trait_methods, reason = "a default would hide the method of gossip")]
impl Machine for Mesh {
    fn handle_peer(&mut self, now: Instant, peer: Peer, protocol: &ProtocolId, connection_info: &Arrival) {
        self.gate.handle_peer(now, peer, protocol, connection_info);
    }

    fn handle_reopened(&mut self, now: Instant, peer: Peer) {
        self.gate.handle_reopened(now, peer);
    }

    fn handle_foreign_stream(&mut self, now: Instant, peer: Peer) {
        self.gate.handle_foreign_stream(now, peer);
    }

    fn handle_gone(&mut self, now: Instant, peer: Peer) {
        if let Some(pause) = &mut self.pause {
            pause.peers.remove(&peer);
        }
        self.resumed.remove(&peer);
        self.gate.handle_gone(now, peer);
    }

    fn handle_message(&mut self, now: Instant, peer: Peer, message: Bytes) -> Result<(), Violation> {
        self.now = now;
        if let Some(pause) = &mut self.pause {
            pause.peers.insert(peer);
        }
        self.gate.handle_message(now, peer, message)
    }

    fn handle_part(
        &mut self,
        now: Instant,
        peer: Peer,
        offset: usize,
        len: usize,
        part: Bytes,
    ) -> Result<(), Violation> {
        self.now = now;
        self.gate.handle_part(now, peer, offset, len, part)
    }

    fn backlog(&self, peer: Option<Peer>) -> usize {
        self.gate.backlog(peer)
    }

    fn is_relied_on(&self, peer: Peer) -> bool {
        self.gate.is_relied_on(peer)
    }

    fn has_room(&self, peer: Peer) -> bool {
        let is_paused = self.pause.as_ref().is_some_and(|pause| pause.peers.contains(&peer));
        !is_paused && self.gate.has_room(peer)
    }

    fn poll_peer(&mut self) -> Option<Peer> {
        self.resumed.pop_first().or_else(|| self.gate.poll_peer())
    }

    fn poll_message(&mut self, now: Instant, peer: Peer, out: &mut Out) {
        let queued = if self.is_closed() { self.backlog(Some(peer)) } else { 0 };
        self.gate.poll_message(now, peer, out);
        if queued > 0 && self.backlog(Some(peer)) < queued {
            self.prolong(now);
        }
    }
}
