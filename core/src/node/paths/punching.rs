//! The sockets of a hole punch: both ends connect at once, and take the roles that they have agreed on (DCUtR).
//!
//! The end that has dialed the circuit is the dialer, even if its listener accepts the socket. Over QUIC, only that end
//! dials, and the other sends random datagrams from its listener.

use alloc::vec::Vec;
use core::{net::SocketAddr, time::Duration};

use super::relaying::Punching;
use crate::{
    ConnectionId, ExpectedPeer, Instant, Link, Multiaddr, PeerId, Role,
    connection::DenyReason,
    multiaddr::Transport,
    node::{Action, AttemptId, Endpoints, Node, Punch, admission::admitting::Entrance, connections::entry::Entry},
};

/// Maximum number of addresses of one punch; the rest is ignored. Stops a peer from aiming many packets at others.
pub const MAX_PUNCH_ADDRS: usize = 8;

/// How long a socket from an address of a punch takes the role of the punch.
const MEMORY: Duration = Duration::from_secs(10);

/// The pause between two datagrams that open a NAT. The DCUtR spec asks for 10 to 200 ms.
const UDP_PAUSE: Duration = Duration::from_millis(100);

impl Node {
    /// Begins a punch, which replaces the peer's last one. Does nothing unless the peer is connected by a circuit only.
    ///
    /// It does not wait for a dial slot, because its timing matters: the caller bounds the punches. If it succeeds,
    /// [`Event::PathChanged`](crate::node::Event::PathChanged) follows.
    pub fn punch(&mut self, now: Instant, punch: &Punch) {
        self.punch_over(now, Transport::Tcp, punch);
    }

    /// Over QUIC, only the end with the dialer's role dials. The other sends datagrams from its listener, and accepts.
    pub(crate) fn punch_over(&mut self, now: Instant, transport: Transport, punch: &Punch) {
        self.advance(now);
        let path = self.connection_to(&punch.peer).and_then(|id| self.path(id));
        let Some(circuit) = path.as_ref().and_then(|path| path.circuit()) else { return };
        let is_allowed = |addr: &SocketAddr| {
            let addr = transport.at(*addr);
            circuit.scope.allows(&addr)
                && self.capabilities.transports.contains(transport)
                && !self.is_banned_addr(&addr)
        };
        let addrs: Vec<SocketAddr> = punch.addrs.iter().copied().filter(is_allowed).take(MAX_PUNCH_ADDRS).collect();
        let last = self.relaying.get_or_insert_default().punches.remove(&(punch.peer, transport));
        let mut attempts = last.map(|last| last.attempts).unwrap_or_default();
        let is_running = !punch.window.is_zero() && !addrs.is_empty();
        let only_opens = transport == Transport::Quic && punch.role == Role::Listener;
        let dialed = if is_running && !only_opens { &addrs[..] } else { &[] };

        // An attempt that still runs is kept: a new one between the same ports could not begin before it has ended.
        let outdated = attempts.extract_if(.., |(_, addr)| !dialed.contains(addr));
        self.actions.extend(outdated.map(|(id, _)| Action::AbortDial { id }));
        for addr in dialed {
            if attempts.iter().all(|(_, running)| running != addr) {
                let id = AttemptId(self.new_id());
                attempts.push((id, *addr));
                self.actions.push_back(Action::StartDial { id, addr: transport.at(*addr) });
            }
        }
        let punching = Punching {
            dials_until: is_running.then(|| self.now.saturating_add(punch.window)),
            next_datagram: (is_running && only_opens).then_some(self.now),
            punch: Punch { addrs, ..*punch },
            attempts,
            expects_until: self.now.saturating_add(MEMORY.max(punch.window)),
            sockets_left: if transport == Transport::Tcp { MAX_PUNCH_ADDRS } else { 0 },
        };
        self.relaying.get_or_insert_default().punches.insert((punch.peer, transport), punching);
    }

    fn punches(&self) -> impl Iterator<Item = &Punching> {
        self.relaying.iter().flat_map(|relaying| relaying.punches.values())
    }

    fn punches_mut(&mut self) -> impl Iterator<Item = &mut Punching> {
        self.relaying.iter_mut().flat_map(|relaying| relaying.punches.values_mut())
    }

    /// The local port of an attempt, if it belongs to a punch.
    pub(in crate::node) fn punch_port(&self, id: AttemptId) -> Option<u16> {
        self.punches().find(|known| known.attempts.iter().any(|(other, _)| *other == id)).map(|known| known.punch.port)
    }

    /// Ends an attempt if it belongs to a punch, and returns the peer and this end's role.
    pub(in crate::node) fn end_punch_attempt(&mut self, id: AttemptId) -> Option<(PeerId, Role)> {
        self.punches_mut().find_map(|known| {
            let index = known.attempts.iter().position(|(other, _)| *other == id)?;
            known.attempts.remove(index);
            Some((known.punch.peer, known.punch.role))
        })
    }

    /// Returns the peer of the punch in which this end must be the dialer on a socket accepted from `remote`.
    ///
    /// If the peer's packet arrives first, the listener gets the connection, and both ends would wait for each other.
    pub(in crate::node) fn claim_accepted(&mut self, remote: &Multiaddr) -> Option<PeerId> {
        self.relaying.as_ref()?;
        let now = self.now;
        let remote = remote.socket_addr()?;
        let claims = |known: &Punching, is_exact: bool| {
            // A symmetric NAT uses another port than the peer has named, and its packet can overtake the relayed SYNC.
            let is_running = known.dials_until.is_some() || known.punch.window.is_zero();
            let is_peer = |addr: &SocketAddr| {
                if is_exact { *addr == remote } else { is_running && addr.ip() == remote.ip() }
            };
            let is_open = now < known.expects_until && known.sockets_left > 0;
            is_open && known.punch.addrs.iter().any(is_peer)
        };

        let is_exact = self.punches().any(|known| claims(known, true));
        let known = self.punches_mut().find(|known| claims(known, is_exact))?;
        known.sockets_left = known.sockets_left.saturating_sub(1);
        (known.punch.role == Role::Dialer).then_some(known.punch.peer)
    }

    /// Admits a socket of a punch. It counts as inbound if this end has the listener's role.
    pub(in crate::node) fn punched(
        &mut self,
        (peer, role): (PeerId, Role),
        endpoints: Endpoints,
        choose_id: impl FnOnce(&mut Self) -> ConnectionId,
    ) -> Result<Link, DenyReason> {
        let expected = ExpectedPeer::Exactly(peer);
        if role == Role::Listener {
            return self
                .accept_with(self.now, endpoints, Entrance::Socket(None), choose_id)
                .map(|link| Link { expected, ..link });
        }
        if self.is_banned_addr(&endpoints.remote) {
            return Err(DenyReason::Banned);
        }
        if !self.has_slot_for(Some(&peer)) {
            return Err(DenyReason::Limit);
        }
        let is_reserved = self.connections.len() >= self.config.max_connections;
        let id = choose_id(self);
        self.add_connection(id, Entry { is_reserved, ..Entry::new(role, Some(peer), None, endpoints) });
        self.peer_entry(peer).connections.push(id);
        Ok(Link::dialer(expected, self.seeds.child("punched")).of_node(id))
    }

    pub(in crate::node) fn end_punch(&mut self, peer: &PeerId) {
        let Some(relaying) = &mut self.relaying else { return };
        let ended = [Transport::Tcp, Transport::Quic].map(|transport| relaying.punches.remove(&(*peer, transport)));
        let attempts = ended.into_iter().flatten().flat_map(|ended| ended.attempts);
        self.actions.extend(attempts.map(|(id, _)| Action::AbortDial { id }));
    }

    pub(in crate::node) fn next_punch_deadline(&self) -> Option<Instant> {
        self.punches().map(|known| known.next_datagram.or(known.dials_until).unwrap_or(known.expects_until)).min()
    }

    pub(in crate::node) fn expire_punches(&mut self) {
        let Some(relaying) = &mut self.relaying else { return };
        relaying.punches.retain(|_, known| {
            if known.dials_until.take_if(|until| *until <= self.now).is_some() {
                self.actions.extend(known.attempts.drain(..).map(|(id, _)| Action::AbortDial { id }));
            }
            if known.next_datagram.take_if(|at| *at <= self.now).is_some() && known.dials_until.is_some() {
                self.actions.extend(known.punch.addrs.iter().map(|addr| Action::PunchUdp { addr: *addr }));
                known.next_datagram = Some(self.now.saturating_add(UDP_PAUSE));
            }
            self.now < known.expects_until
        });
    }
}
