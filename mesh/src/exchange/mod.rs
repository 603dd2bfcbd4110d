//! Peer exchange: nodes that know a third one find each other.
//!
//! A node with too few peers asks two neighbours for theirs. A response holds signed records of connected peers, each
//! with an address at which the sender has itself reached that peer. The protocol is Septa's own; peers that do not
//! announce it are never asked.
//!
//! A signature does not prove an address, so a node dials back a requester that has connected inbound, on the same IP
//! only. That handshake stops once the identity is proved, so the requester sees one `HandshakeFailed`.
//!
//! Only IP addresses are exchanged, and no circuits. Private addresses, including 100.64.0.0/10, are neither sent nor
//! accepted over a public connection. Loopback addresses pass only over loopback.
//!
//! A peer that runs a protocol in a closed group is named only by an exchange that is closed, too.

mod client;
#[cfg(feature = "testing")]
pub(crate) mod fixtures;
mod neighbour;
mod server;
#[cfg(test)]
mod tests;
pub(crate) mod wire;

use alloc::{
    collections::{BTreeMap, BTreeSet, VecDeque},
    vec::Vec,
};
use core::{convert::Infallible, time::Duration};

use bytes::Bytes;
pub use client::MAX_DIALS_PER_ANSWER;
use neighbour::Neighbour;
use septa_core::{
    Instant, InvalidProtocolId, Multiaddr, PeerId, ProtocolId, Seed, SeedStream,
    connection::Tracking,
    group::{ExchangeGate, Group},
    machine::{Arrival, Exchange, Failure, InboundLimits, Inquiry, Limits, Protocol, Question, Reply, Violation, Wish},
    node::Rate,
    node::{Dialed, FailedAttempt, Scope},
    protocol::identify::RemoteInfo,
};
use server::Deferred;
pub use server::{ANSWER_GAP, MAX_DIAL_BACKS};
pub use wire::{MAX_ANSWER_LEN, MAX_RECORD_LEN, MAX_RECORDS};

/// The protocol of peer exchange.
pub const PROTOCOL: ProtocolId = ProtocolId::from_static("/septa/peers/1.0.0");

/// Settings of a [`PeerExchange`].
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Config {
    /// The node asks for peers while fewer than this are connected; with 0 it only answers. More peers cost
    /// connections, and make a partition less likely. Default: 8.
    pub wanted_peers: usize,
    /// Minimum time between two rounds of requests, at least a second. Lowering it finds peers sooner, and lets a
    /// lying neighbour cause more dials. Default: 30 s.
    pub interval: Duration,
    /// If set, only peers that serve this protocol are asked for and counted. Default: none.
    pub protocol: Option<ProtocolId>,
}

impl Default for Config {
    fn default() -> Self {
        Self { wanted_peers: 8, interval: Duration::from_secs(30), protocol: None }
    }
}

/// Why peer exchange finds no peer.
#[derive(Clone, PartialEq, Eq, Debug, thiserror::Error)]
#[non_exhaustive]
pub enum Problem {
    /// The last response was empty.
    #[error("the only neighbour knows no other peer that accepts connections; peers behind one NAT meet only by mDNS")]
    NoOffers,
    /// The last dial has failed.
    #[error("a peer that a neighbour has named cannot be reached at {}: {}", .0.addr, .0.why)]
    Unreachable(FailedAttempt),
}

/// The state machine of peer exchange. It keeps one entry for each connected peer, and none for others.
#[derive(Debug)]
#[doc(alias = "pex")]
pub struct PeerExchange {
    config: Config,
    local: PeerId,
    protocol: [ProtocolId; 1],
    /// The name under which neighbours serve the protocol. A group's gate changes it.
    served_as: ProtocolId,
    rng: SeedStream,
    neighbours: BTreeMap<PeerId, Neighbour>,
    /// Neighbours that can be asked.
    servers: BTreeSet<PeerId>,
    /// Neighbours that count for [`Config::wanted_peers`].
    useful: BTreeSet<PeerId>,
    next_round: Instant,
    /// The open requests of the current round.
    asked: BTreeMap<u64, (PeerId, Scope)>,
    /// At most [`Config::wanted_peers`].
    dialing: BTreeSet<PeerId>,
    dial_backs: BTreeSet<Multiaddr>,
    /// The oldest first, at most [`Limits::max_inbound`].
    deferred: VecDeque<Deferred>,
    problem: Option<Problem>,
    requests: Vec<Question>,
    replies: VecDeque<(Inquiry, Reply)>,
    commands: VecDeque<Wish>,
}

impl PeerExchange {
    /// Creates the machine of the node `local`.
    pub fn new(config: Config, local: PeerId, mut seed: Seed) -> Self {
        Self {
            config,
            local,
            protocol: [PROTOCOL],
            served_as: PROTOCOL,
            rng: seed.public_stream(),
            neighbours: BTreeMap::new(),
            servers: BTreeSet::new(),
            useful: BTreeSet::new(),
            next_round: Instant::EPOCH,
            asked: BTreeMap::new(),
            dialing: BTreeSet::new(),
            dial_backs: BTreeSet::new(),
            deferred: VecDeque::new(),
            problem: None,
            requests: Vec::new(),
            replies: VecDeque::new(),
            commands: VecDeque::new(),
        }
    }

    /// Closes the machine to peers outside `group`. Each further one on a node needs another `protocol` than [`PROTOCOL`].
    ///
    /// # Errors
    /// See [`ExchangeGate::new`].
    pub fn into_gate(
        self,
        protocol: ProtocolId,
        group: Option<Group>,
    ) -> Result<ExchangeGate<Self>, InvalidProtocolId> {
        let mut gate = ExchangeGate::new(Self { protocol: [protocol], ..self }, group)?;
        if let Some(name) = gate.served().first().cloned() {
            gate.inner_mut().served_as = name;
        }
        Ok(gate)
    }

    /// Returns why the node has not got beyond its first neighbour, if that is so.
    pub fn problem(&self) -> Option<&Problem> {
        self.problem.as_ref().filter(|_| self.neighbours.len() == 1)
    }

    fn classify(&mut self, peer: PeerId) {
        let neighbour = self.neighbours.get(&peer);
        let sets = [(&mut self.servers, Some(&self.served_as)), (&mut self.useful, self.config.protocol.as_ref())];
        for (set, protocol) in sets {
            if neighbour.is_some_and(|neighbour| neighbour.serves(protocol)) {
                set.insert(peer);
            } else {
                set.remove(&peer);
            }
        }
    }
}

impl Protocol for PeerExchange {
    type Event = Infallible;

    fn protocols(&self) -> &[ProtocolId] {
        &self.protocol
    }

    fn is_best_effort(&self) -> bool {
        true
    }

    fn tracking(&self) -> Tracking {
        Tracking::Untracked
    }

    fn limits(&self) -> Limits {
        Limits {
            max_message_len: wire::MAX_QUESTION_LEN,
            max_answer_len: MAX_ANSWER_LEN,
            // Stops a crowd from filling memory.
            max_inbound: 256,
            max_inbound_per_peer: 2,
            inbound_timeout: Duration::from_secs(10),
            ..Limits::default()
        }
    }

    /// A peer that behaves asks once in some seconds.
    fn inbound_limits(&self) -> InboundLimits {
        InboundLimits::default().per_peer(Rate::per_second(100)).total(Rate::per_second(10_000)).waits(true)
    }

    fn handle_connected(&mut self, now: Instant, connection_info: &Arrival) {
        let mut neighbour = Neighbour::new(now, connection_info);
        if let Some(info) = &connection_info.info {
            neighbour.update(info);
        }
        self.neighbours.insert(connection_info.id, neighbour);
        self.classify(connection_info.id);
        self.problem = None;
    }

    fn handle_identified(&mut self, _: Instant, peer: &PeerId, info: &RemoteInfo) {
        self.neighbours.entry(*peer).and_modify(|neighbour| neighbour.update(info));
        self.classify(*peer);
    }

    fn handle_disconnected(&mut self, _: Instant, peer: &PeerId) {
        self.neighbours.remove(peer);
        self.classify(*peer);
    }

    fn handle_dialed(&mut self, _: Instant, outcome: &Dialed) {
        let Some(peer) = outcome.addr.peer_id() else { return };
        if self.dialing.remove(&peer) {
            self.problem = outcome.failed.first().cloned().map(Problem::Unreachable);
        }
        self.end_dial_back(peer, outcome);
    }

    fn poll_wish(&mut self) -> Option<Wish> {
        self.commands.pop_front()
    }

    fn poll_timeout(&self) -> Option<Instant> {
        self.deferred.front().map(|deferred| deferred.until).into_iter().chain(self.round_due()).min()
    }

    fn handle_timeout(&mut self, now: Instant) {
        self.answer_deferred(|deferred| deferred.until <= now);
        if self.round_due().is_some_and(|due| due <= now) {
            self.ask(now);
        }
    }
}

impl Exchange for PeerExchange {
    fn poll_question(&mut self, _: Instant) -> Option<Question> {
        self.requests.pop()
    }

    fn handle_answer(&mut self, _: Instant, id: u64, response: Result<Bytes, Failure>) -> Result<(), Violation> {
        if let (Some((source, scope)), Ok(response)) = (self.asked.remove(&id), response) {
            self.dial_some(source, scope, wire::decode_response(&response)?);
        }
        Ok(())
    }

    fn handle_question(
        &mut self,
        now: Instant,
        from: &PeerId,
        request_id: Inquiry,
        request: Bytes,
    ) -> Result<Reply, Violation> {
        Ok(self.reply(now, *from, request_id, wire::decode_request(&request)?))
    }

    fn poll_reply(&mut self) -> Option<(Inquiry, Reply)> {
        self.replies.pop_front()
    }

    fn handle_abandoned(&mut self, _: Instant, request_id: Inquiry) {
        self.deferred.retain(|deferred| deferred.request_id != request_id);
    }
}
