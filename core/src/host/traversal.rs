//! What the other crates of Septa need of a host. It is not for applications, and can change in any release.

use alloc::{boxed::Box, collections::VecDeque, vec::Vec};

use super::{Action, Entry, Event, Host, MachineId, Output, Running, StreamId, udp::Settings};
use crate::{
    Connection, ConnectionId, ExpectedPeer, Identity, Instant, Link, Multiaddr, PeerId, Seed,
    connection::{Config, codes},
    crypto::Provider,
    machine::{AcceptError, Carrier, Protocol, Runnable},
    multiaddr::Transport,
    node::{self, AttemptId, Circuit, DialFailure, Route},
    noise::Credentials,
    services,
    sync::Arc,
};

/// Carries out the events of a machine on its host, in place of the application.
pub trait Companion<M: Protocol>: Send + Sync + 'static {
    /// Handles an event before the carrier does. Returns it unless it is the companion's.
    fn handle(&mut self, machine: &mut M, event: Event) -> Option<Event>;

    /// Runs before and after each round of the carrier. Returns true if anything has happened.
    fn drive(&mut self, now: Instant, carrier: &mut Carrier<M>, host: &mut Host) -> bool;

    /// The earliest instant at which [`drive`](Self::drive) has something to do without further input.
    fn poll_timeout(&self) -> Option<Instant>;

    /// Runs before the carrier is stopped.
    fn stop(&mut self, _now: Instant, _machine: &mut M, _host: &mut Host) {}
}

/// An output of the host for NAT traversal.
#[derive(Debug)]
pub enum Request {
    /// Dial a circuit.
    Dial(AttemptId, Multiaddr, Route),
    /// Give up a dial, if it is one of a circuit.
    Cancel(AttemptId),
    /// The socket of a [guest](Host::dial_as_guest) could not be connected.
    GuestFailed(ConnectionId, DialFailure),
}

/// The state of a host that runs NAT traversal.
#[derive(Debug)]
pub(super) struct Traversing {
    /// Taken within the same poll. At most two for each attempt.
    requests: VecDeque<Request>,
    spare_port: u16,
    pub(super) machine: MachineId,
}

#[doc(hidden)]
impl Host {
    /// Works like [`run`](Self::run), for the machine that dials the node's circuits.
    ///
    /// # Errors
    /// See [`AcceptError`].
    pub fn run_traversal<F, M>(
        &mut self,
        now: Instant,
        machine: M,
        companion: impl Companion<M>,
        (local, spare_port): (PeerId, u16),
    ) -> Result<Running<M>, AcceptError>
    where
        M: Runnable<F, Event: Send + Sync> + Send + Sync + 'static,
    {
        if local != self.credentials.peer_id() {
            return Err(AcceptError::OtherPeer(local));
        }
        let running = self.run_with(now, machine, Some(Box::new(companion)))?;
        self.node_mut().enable_circuits();
        self.traversing = Some(Box::new(Traversing { requests: VecDeque::new(), spare_port, machine: running.id() }));
        Ok(running)
    }

    /// Returns the cryptography and a new seed for a machine that signs as `local`.
    ///
    /// # Errors
    /// The host is bare, or has another identity.
    #[doc(hidden)]
    pub fn equip(&mut self, local: PeerId) -> Result<(Arc<dyn Provider>, Seed), AcceptError> {
        let (own, seed) = self.id_and_seed()?;
        if own == local { Ok((self.credentials.provider().clone(), seed)) } else { Err(AcceptError::OtherPeer(local)) }
    }

    /// Returns the next request.
    pub fn poll_request(&mut self) -> Option<Request> {
        self.traversing.as_mut()?.requests.pop_front()
    }

    /// The addresses that were passed to [`announce`](Self::announce).
    pub fn listen_addrs(&self) -> &[Multiaddr] {
        self.builtins.as_ref().map_or(&[], |builtins| &builtins.info.listen_addrs)
    }

    /// The addresses that identify reports to a peer in this node's network.
    pub fn announced_addrs(&self) -> Vec<Multiaddr> {
        self.builtins.as_ref().map_or(Vec::new(), |builtins| builtins.profile.addrs(&builtins.info.listen_addrs))
    }

    /// Returns the node's peer id and a new seed, to create a machine with.
    ///
    /// # Errors
    /// The host is bare.
    pub fn id_and_seed(&mut self) -> Result<(PeerId, Seed), AcceptError> {
        Ok((self.credentials.peer_id(), self.builtins.as_mut().ok_or(AcceptError::Bare)?.seeds.child("machine")))
    }

    /// Replaces the announced addresses in identify.
    pub fn set_traversal(&mut self, traversal: Box<dyn services::Traversal>) {
        if let Some(builtins) = &mut self.builtins {
            builtins.profile.set_traversal(traversal);
            self.push_info();
        }
    }

    /// Tells the application of a failure or a recovery, unless it has begun a shutdown, which causes failures.
    pub fn report(&mut self, event: node::Event) {
        if !self.is_shutting_down() {
            self.node_mut().tell(event);
        }
    }

    /// Whether a [shutdown](Self::shutdown_gracefully) has begun, and no longer waits for the application's work.
    pub fn is_shutting_down(&self) -> bool {
        self.stage() >= node::Stage::Delivering
    }

    /// Sets up a connection on a circuit that an attempt has asked for, if it is still wanted.
    pub fn handle_dialed_circuit(&mut self, attempt: AttemptId, stream: StreamId, circuit: Circuit) {
        let now = self.now;
        self.begin_circuit(stream, circuit, |node, socket| {
            let Some((id, endpoints)) = socket else {
                node.handle_dial_failed(
                    now,
                    attempt,
                    DialFailure::Relay { cause: Circuit::cause_of_failure(true).into() },
                );
                return None;
            };
            let link = node.handle_dialed_as(now, attempt, endpoints, |_| id)?;
            Some(node.over_circuit(link, circuit))
        });
    }

    /// Sets up a connection on a circuit that a relay has offered, if it is admitted.
    pub fn handle_incoming_circuit(&mut self, source: PeerId, stream: StreamId, circuit: Circuit) {
        let now = self.now;
        self.begin_circuit(stream, circuit, |node, socket| {
            let (id, endpoints) = socket?;
            node.handle_incoming_circuit_as(now, endpoints, circuit, source, |_| id).ok()
        });
    }

    /// Connects to a peer with a new identity, and without the node. The caller bounds these connections.
    ///
    /// Its events arrive as [`Event::Connection`], or else [`Request::GuestFailed`] does.
    #[doc(hidden)]
    pub fn dial_as_guest(&mut self, addr: Multiaddr, peer: PeerId) -> Option<ConnectionId> {
        if let Some((Transport::Quic, remote)) = addr.socket() {
            let (identity, link, parts) = self.new_guest(peer)?;
            let pending = self.prepare_dial(remote, Some(Arc::new(identity)))?;
            let id = self.slots.reserve(None)?;
            self.begin_quic(id, link, pending, parts);
            return Some(id);
        }

        let id = self.builtins.as_ref().and_then(|_| self.slots.reserve(None))?;
        self.slots.reserved(id)?.guest_of = Some(peer);
        self.push(Output::Action(Action::Connect { id, addr }));
        Some(id)
    }

    /// Closes the connection of a guest, or gives up its dial.
    pub fn close_guest(&mut self, id: ConnectionId) {
        let now = self.now;
        match self.connection(id) {
            Some(connection) => connection.close(now, codes::connection::NO_ERROR),
            None => self.drop_dial(id),
        }
    }
}

impl Host {
    /// Lets the host ask for dials from its listening port, by [`Action::ConnectFrom`]. Hole punching needs them.
    ///
    /// Your listeners and these sockets must share their ports: `SO_REUSEPORT`, or `SO_REUSEADDR` on Windows.
    pub fn share_ports(&mut self) {
        self.shares_ports = true;
        self.node.note_several_sockets();
    }

    /// Begins an attempt of the node, by the route that it has chosen.
    pub(super) fn start_dial(&mut self, attempt: AttemptId, addr: Multiaddr) {
        let route = self.node.route(attempt);
        if matches!(route, Route::Circuit { .. }) && self.traversing.is_some() {
            return self.request(Request::Dial(attempt, addr, route));
        }
        if let Some((Transport::Quic, remote)) = addr.socket() {
            if let Err(cause) = self.check_quic() {
                return self.node.handle_dial_failed(self.now, attempt, DialFailure::System { cause: cause.into() });
            }
            if self.udp.is_some() {
                return self.dial_quic(attempt, remote);
            }
        }
        let Some(id) = self.slots.reserve(Some(attempt)) else {
            return self.node.handle_dial_failed(self.now, attempt, DialFailure::Other);
        };
        self.dialing.insert(attempt, id);
        let spare_port = self.traversing.as_ref().map(|traversing| traversing.spare_port);
        // From another port, a punch still reaches a peer whose port is open.
        let ports = if self.shares_ports { route.local_ports(spare_port) } else { Vec::new() };
        let action =
            if ports.is_empty() { Action::Connect { id, addr } } else { Action::ConnectFrom { id, addr, ports } };
        self.push(Output::Action(action));
    }

    pub(super) fn request(&mut self, request: Request) {
        if let Some(traversing) = &mut self.traversing {
            traversing.requests.push_back(request);
            self.wake_machines();
        }
    }

    /// Sets up the connection of a guest on its socket.
    pub(super) fn begin_guest(&mut self, id: ConnectionId, peer: PeerId, tag: u64) {
        let Some((_, link, (config, credentials))) = self.new_guest(peer) else { return };
        let connection = Connection::new(link, config, credentials, self.now);
        let serial = self.slots.next_serial();
        self.slots.fill(Box::new(Entry::new(id, serial, connection, tag)));
        self.touch(id);
    }

    /// Returns a new identity, and what a connection needs to reach `peer` with it.
    fn new_guest(&mut self, peer: PeerId) -> Option<(Identity, Link, Settings)> {
        let mut seed = self.builtins.as_mut()?.seeds.child("guest");
        let identity = Identity::generate(seed.child("identity"));
        let provider = self.credentials.provider().clone();
        let credentials = Credentials::new(&identity, provider, seed.child("credentials"));
        let credentials = Arc::new(credentials.in_network_of(&self.credentials));
        Some((identity, Link::dialer(ExpectedPeer::Exactly(peer), seed), (Arc::new(Config::default()), credentials)))
    }
}
