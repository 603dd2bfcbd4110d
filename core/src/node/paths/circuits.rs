//! Connections through relays. The protocols that create them are in `septa-nat`.
//!
//! The remote address of a circuit begins with that of its relay, so limits and bans by network apply to the relay's.

use alloc::vec::Vec;
use core::time::Duration;

use super::relaying::{Relayed, Relaying};
use crate::{
    ConnectionId, ExpectedPeer, Instant, Link, Multiaddr, PeerId,
    connection::{DenyReason, codes},
    node::{
        AttemptId, Circuit, Endpoints, Event, Intent, Node, Path, Scope, admission::admitting::Entrance,
        connections::entry::Entry, dial::race::Target,
    },
};

/// Maximum number of inbound circuits that are not open yet; a further one replaces the oldest. Stops a relay from
/// taking the places of direct connections. It does not apply to the user's own relays, if they set no limit.
pub const MAX_PENDING_CIRCUITS: usize = 16;

/// A direct path is awaited for this many times the handshake of the circuit. A punch takes about as long as two.
const PUNCH_WAIT_HANDSHAKES: u32 = 4;
/// Bounds of that time.
const PUNCH_WAIT: (Duration, Duration) = (Duration::from_secs(2), Duration::from_secs(5));

/// How the driver must carry out an [`Action::StartDial`](crate::node::Action::StartDial).
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
#[non_exhaustive]
pub enum Route {
    /// Connect from any port.
    Plain,
    /// Connect from this shared local port, or from any if that is impossible.
    Preferably(u16),
    /// Connect from this shared local port only.
    Punch(u16),
    /// Ask the relay of the address for a circuit.
    Circuit {
        /// The peer to reach.
        peer: PeerId,
        /// The narrowest scope at which the relay can be dialed.
        scope: Scope,
        /// Whether the user has given the address, and so trusts its relay.
        is_manual: bool,
    },
}

impl Route {
    /// The local ports to connect from, each if those before it cannot be used. 0 is any port. Empty if any will do.
    ///
    /// `spare` is the port that NAT traversal keeps for the time in which the listener's cannot be used.
    pub fn local_ports(self, spare: Option<u16>) -> Vec<u16> {
        match self {
            Self::Plain | Self::Circuit { .. } => Vec::new(),
            Self::Preferably(port) => {
                [Some(port), spare.filter(|spare| *spare != port), Some(0)].into_iter().flatten().collect()
            }
            Self::Punch(port) => [port].into(),
        }
    }
}

impl Node {
    /// Declares that the driver can dial circuits, so that the circuit addresses of peers are learned.
    pub fn enable_circuits(&mut self) {
        self.capabilities.dials_circuits = true;
    }

    /// Returns how an attempt connects. Always [`Route::Plain`] on a node without circuits, pins and punches.
    pub fn route(&self, id: AttemptId) -> Route {
        if let Some(port) = self.punch_port(id) {
            return Route::Punch(port);
        }
        self.route_of_dial(id).unwrap_or(Route::Plain)
    }

    /// Whether an attempt is for a relay or a persistent peer. The node can dial those as soon as it is built.
    #[doc(hidden)]
    pub fn is_for_kept_peer(&self, id: AttemptId) -> bool {
        let is_persistent = |peer| self.book.intent(peer) == Some(Intent::Persistent);
        matches!(self.route(id), Route::Preferably(_))
            || matches!(self.dialer.attempts().get(&id), Some(Target::Peer(peer)) if is_persistent(peer))
    }

    fn route_of_dial(&self, id: AttemptId) -> Option<Route> {
        let target = self.dialer.target(id)?;
        let (peer, dial, scope) = match target {
            Target::Peer(peer) => (peer, &**self.peers.get(&peer)?.dial.as_ref()?, Scope::Machine),
            Target::Addr(dial) => {
                let running = self.dialer.addr_dials().find(|running| running.dial.id == dial)?;
                (running.addr.peer_id()?, &running.dial, running.scope)
            }
        };
        let addr = &dial.attempts().iter().find(|attempt| attempt.id == id)?.candidate.addr;
        if !addr.is_circuit() {
            return self.pinned_port(&peer).map(Route::Preferably);
        }
        let is_manual =
            if let Target::Addr(_) = target { scope == Scope::Machine } else { self.book.is_manual(&peer, addr) };
        Some(Route::Circuit { peer, scope, is_manual })
    }

    /// The local port from which a peer is dialed. A replacement inherits it, because later punches rely on it.
    pub(in crate::node) fn pinned_port(&self, peer: &PeerId) -> Option<u16> {
        let inherited = || self.connections.get(&self.peers.get(peer)?.failover.as_ref()?.old)?.pinned_port;
        self.relaying.as_ref()?.pinned.get(peer).copied().or_else(inherited)
    }

    /// Exempts a peer from trimming and dials it from the local `port`; `None` undoes it. The caller bounds the pins.
    ///
    /// The port that a relay observes is the one at which a hole is punched.
    pub fn pin(&mut self, now: Instant, peer: PeerId, port: Option<u16>) {
        self.advance(now);
        let pinned = &mut self.relaying.get_or_insert_default().pinned;
        match port {
            Some(port) => _ = pinned.insert(peer, port),
            None => {
                pinned.remove(&peer);
                self.trim_again(peer);
            }
        }
    }

    /// Works like [`handle_dialed`](Self::handle_dialed), for a circuit that a relay has opened.
    pub fn handle_dialed_circuit(
        &mut self,
        now: Instant,
        id: AttemptId,
        endpoints: Endpoints,
        circuit: Circuit,
    ) -> Option<Link> {
        let link = self.handle_dialed(now, id, endpoints)?;
        Some(self.over_circuit(link, circuit))
    }

    /// Marks the connection of a new link as relayed.
    pub(crate) fn over_circuit(&mut self, link: Link, circuit: Circuit) -> Link {
        if let Some(id) = link.id {
            self.set_circuit(id, circuit, link.expected);
        }
        // The application opens its first streams on the circuit, so a punch must not cut them off when they idle.
        Link { keeps_streams: !circuit.is_restricted, ..link }
    }

    /// Works like [`handle_incoming`](Self::handle_incoming), for a circuit whose relay claims that it is from `source`.
    ///
    /// # Errors
    /// Returns the reason for refusing the circuit. A handshake with another peer than `source` fails later.
    pub fn handle_incoming_circuit(
        &mut self,
        now: Instant,
        endpoints: Endpoints,
        circuit: Circuit,
        source: PeerId,
    ) -> Result<Link, DenyReason> {
        self.handle_incoming_circuit_as(now, endpoints, circuit, source, |node| ConnectionId(node.new_id()))
    }

    pub(crate) fn handle_incoming_circuit_as(
        &mut self,
        now: Instant,
        endpoints: Endpoints,
        circuit: Circuit,
        source: PeerId,
        choose_id: impl FnOnce(&mut Self) -> ConnectionId,
    ) -> Result<Link, DenyReason> {
        let is_front_door = self.is_front_door(&circuit);
        let link = self.accept_with(now, endpoints, Entrance::Circuit { is_front_door }, choose_id)?;
        let is_limited = |id: &ConnectionId| self.relayed(*id).is_some_and(|it| !self.is_front_door(&it.circuit));
        let pending: Vec<ConnectionId> = self.connections.pending().iter().copied().filter(is_limited).collect();
        if let Some(oldest) = pending.first().filter(|_| !is_front_door && pending.len() >= MAX_PENDING_CIRCUITS) {
            self.evict_pending(*oldest);
        }
        Ok(self.over_circuit(Link { expected: ExpectedPeer::Exactly(source), ..link }, circuit))
    }

    /// Returns the path of a connection.
    pub fn path(&self, connection: ConnectionId) -> Option<Path> {
        let path = self.relayed(connection).map_or(Path::Direct, |relayed| Path::Relayed(relayed.circuit));
        self.connections.contains(&connection).then_some(path)
    }

    /// Notes that no direct connection to a relayed peer is to be expected, and emits [`Event::StaysRelayed`] once.
    pub fn stay_relayed(&mut self, now: Instant, peer: PeerId) {
        self.advance(now);
        if let Some(relayed) = self.connection_to(&peer).and_then(|id| self.relaying.as_mut()?.circuits.get_mut(&id))
            && !core::mem::replace(&mut relayed.is_final, true)
        {
            let circuit = relayed.circuit;
            self.book.set_failed_punch(&peer, true);
            self.tell(Event::StaysRelayed { peer, circuit });
        }
    }

    /// Until when a long stream should wait for a hole punch. `None` unless one can be expected to succeed.
    pub(in crate::node) fn punch_until(&self, peer: &PeerId) -> Option<Instant> {
        self.relaying.as_ref()?;
        let id = self.connection_to(peer)?;
        if self.relayed(id)?.is_final || self.book.has_failed_punch(peer) {
            return None;
        }

        let entry = self.connections.get(&id)?;
        let opened = entry.since()?;
        let wait = opened.saturating_duration_since(entry.created).saturating_mul(PUNCH_WAIT_HANDSHAKES);
        Some(opened.saturating_add(wait.clamp(PUNCH_WAIT.0, PUNCH_WAIT.1)))
    }

    /// Returns the circuit to a peer if it is restricted, is the only connection, and [stays](Self::stay_relayed) so.
    pub fn only_limited_relay(&self, peer: &PeerId) -> Option<Circuit> {
        let relayed = self.relayed(self.connection_to(peer)?)?;
        let mut others = self.peers.get(peer)?.connections.iter().filter_map(|id| self.connections.get(id));
        let has_hope = others.any(|other| !other.is_relayed && !other.is_leaving());
        (relayed.circuit.is_restricted && relayed.is_final && !has_hope).then_some(relayed.circuit)
    }

    /// Returns the connection to a peer if only the restriction of its circuit keeps it from being ready.
    pub(crate) fn restricted_connection(&self, peer: &PeerId) -> Option<ConnectionId> {
        self.connection_to(peer).filter(|id| self.connections.get(id).is_some_and(Entry::is_only_restricted))
    }

    pub(in crate::node) fn is_relayed(&self, id: ConnectionId) -> bool {
        self.relayed(id).is_some()
    }

    fn relayed(&self, id: ConnectionId) -> Option<&Relayed> {
        self.relaying.as_ref()?.circuits.get(&id)
    }

    /// Whether the peer is pinned or carries a circuit.
    pub(in crate::node) fn is_pinned(&self, peer: &PeerId) -> bool {
        self.relaying.as_ref().is_some_and(|relaying| relaying.pinned.contains_key(peer)) || self.carries_circuits(peer)
    }

    /// The relays through which this node and a peer can reach each other. One can be listed twice.
    pub(in crate::node) fn relays_for(&self, peer: &PeerId) -> Vec<PeerId> {
        let mut relays = Vec::new();
        let Some(relaying) = &self.relaying else { return relays };
        for relay in relaying.pinned.keys() {
            relays.push(*relay);
        }
        for addr in self.book.dial_addrs(peer) {
            if let Some(relay) = relay_of(addr) {
                relays.push(relay);
            }
        }
        relays
    }

    /// The peer of each running attempt that leads through a relay.
    pub(in crate::node) fn attempts_through(&self, relay: PeerId) -> Vec<PeerId> {
        let mut peers = Vec::new();
        for (id, target) in self.dialer.attempts() {
            if let Target::Peer(peer) = target
                && let Some(dial) = self.peers.get(peer).and_then(|peer| peer.dial.as_ref())
                && dial.attempts().iter().any(|it| it.id == *id && relay_of(&it.candidate.addr) == Some(relay))
            {
                peers.push(*peer);
            }
        }
        peers
    }

    pub(in crate::node) fn carries_circuits(&self, peer: &PeerId) -> bool {
        self.relaying.as_ref().is_some_and(|relaying| relaying.carried.contains_key(peer))
    }

    fn set_circuit(&mut self, id: ConnectionId, mut circuit: Circuit, expected: ExpectedPeer) {
        if let (ExpectedPeer::Exactly(peer), Some(entry)) = (expected, self.connections.get(&id))
            && self.is_neighbour(entry, circuit.relay, peer)
        {
            circuit.scope = circuit.scope.min(Scope::Network);
        }

        let Some(entry) = self.connections.get_mut(&id) else { return };
        entry.is_relayed = true;
        entry.is_restricted = circuit.is_restricted;
        let relaying = self.relaying.get_or_insert_default();
        relaying.circuits.insert(id, Relayed { circuit, is_final: false });
        let count = relaying.carried.entry(circuit.relay).or_default();
        *count = count.saturating_add(1);
    }

    /// Forgets a closed connection if it is a circuit. During a shutdown, the one to its relay has waited for this.
    pub(in crate::node) fn circuit_closed(&mut self, id: ConnectionId) {
        let Some(Relaying { circuits, carried, .. }) = self.relaying.as_deref_mut() else { return };
        let Some(relay) = circuits.remove(&id).map(|relayed| relayed.circuit.relay) else { return };
        match carried.remove(&relay) {
            Some(count @ 2..) => _ = carried.insert(relay, count.saturating_sub(1)),
            _ if self.stage.is_closing() => {
                for id in self.peers.get(&relay).map(|peer| peer.connections.clone()).unwrap_or_default() {
                    self.send_close(id, codes::connection::SHUTDOWN);
                }
            }
            _ => self.trim_again(relay),
        }
    }

    /// Emits [`Event::PathChanged`] if new streams to a peer take another path than before.
    pub(in crate::node) fn note_path(&mut self, peer: PeerId) {
        if self.relaying.is_none() {
            return;
        }
        let current = self.connection_to(&peer).and_then(|id| Some((id, self.path(id)?)));
        let Some(known) = self.peers.get_mut(&peer) else { return };
        let is_relayed = current.is_some_and(|(_, path)| path != Path::Direct);
        if core::mem::replace(&mut known.is_relayed, is_relayed) == is_relayed {
            return;
        }
        if !is_relayed {
            self.end_punch(&peer);
        }
        if let Some((connection, path)) = current {
            if !is_relayed {
                self.book.set_failed_punch(&peer, false);
            }
            self.tell(Event::PathChanged { peer, connection, path });
        }
    }
}

pub(in crate::node) fn relay_of(circuit: &Multiaddr) -> Option<PeerId> {
    circuit.relay_addr()?.peer_id()
}
