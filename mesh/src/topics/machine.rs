//! The mesh's side of the contract for protocols. Gossip handles all input from peers.

use bytes::Bytes;
use septa_core::{
    Instant, PeerId, ProtocolId,
    connection::Priority,
    machine::{Arrival, Limits, Machine, Out, Peer, Protocol, Violation, Wish},
    node::{Dialed, FailedAttempt},
    protocol::identify::RemoteInfo,
};

use super::{Event, Mesh};

/// Maximum number of events that wait for the application. Stops a burst from overflowing a queue in one turn.
pub(super) const MAX_EVENTS: usize = 32;

#[deny(clippy::missing_trait_methods, reason = "a default would hide the method of gossip")]
impl Protocol for Mesh {
    type Event = Event;

    fn protocols(&self) -> &[ProtocolId] {
        self.gate.protocols()
    }

    fn served(&self) -> &[ProtocolId] {
        &self.served
    }

    fn limits(&self) -> Limits {
        Limits { max_events: MAX_EVENTS, ..self.gate.limits() }
    }

    fn bounds_events(&self) -> bool {
        false
    }

    fn priority(&self) -> Priority {
        self.gate.priority()
    }

    fn handle_connected(&mut self, now: Instant, connection_info: &Arrival) {
        self.gate.handle_connected(now, connection_info);
    }

    fn handle_identified(&mut self, now: Instant, peer: &PeerId, info: &RemoteInfo) {
        self.gate.handle_identified(now, peer, info);
    }

    fn handle_disconnected(&mut self, now: Instant, peer: &PeerId) {
        self.gate.handle_disconnected(now, peer);
    }

    fn handle_dial_failed(&mut self, now: Instant, peer: &PeerId, attempts: &[FailedAttempt]) {
        self.gate.handle_dial_failed(now, peer, attempts);
    }

    fn handle_dialed(&mut self, now: Instant, outcome: &Dialed) {
        self.gate.handle_dialed(now, outcome);
    }

    fn handle_known_peers(&mut self, now: Instant, peers: &[PeerId]) {
        self.gate.handle_known_peers(now, peers);
    }

    fn handle_last_heard(&mut self, now: Instant, peer: &PeerId, at: Option<Instant>) {
        self.gate.handle_last_heard(now, peer, at);
    }

    fn poll_wish(&mut self) -> Option<Wish> {
        self.gate.poll_wish()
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

    fn handle_gone(&mut self, now: Instant, peer: Peer) {
        self.gate.handle_gone(now, peer);
    }

    fn handle_message(&mut self, now: Instant, peer: Peer, message: Bytes) -> Result<(), Violation> {
        self.now = now;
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

    fn has_room(&self, peer: Peer) -> bool {
        self.gate.has_room(peer)
    }

    fn poll_peer(&mut self) -> Option<Peer> {
        self.gate.poll_peer()
    }

    fn poll_message(&mut self, now: Instant, peer: Peer, out: &mut Out) {
        self.gate.poll_message(now, peer, out);
    }
}
