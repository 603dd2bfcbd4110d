//! The UDP sockets of a host, and their QUIC connections.
//!
//! The loop sees only datagrams. It is told neither to connect nor to close anything for such a connection.

use alloc::{boxed::Box, collections::VecDeque, vec::Vec};
use core::{cmp::Reverse, net::SocketAddr};

use super::{Action, Entry, Host, Output, entry::Socket};
use crate::{
    Connection, ConnectionId, Identity, Instant, Link,
    connection::Config,
    multiaddr::Transport,
    node::{AttemptId, Component, DialFailure, Endpoints, Event},
    noise::Credentials,
    quic::{Datagrams, Endpoint, EndpointEvent, Pending, boxed, closeness, destination},
    sync::Arc,
};

/// Maximum number of unsent datagrams that belong to no connection; further ones are dropped. Stops a flood of first
/// packets from filling memory between two polls.
const MAX_REPLIES: usize = 256;

/// What a connection is created with.
pub(super) type Settings = (Arc<Config>, Arc<Credentials>);

#[derive(Default, Debug)]
pub(super) struct Udp {
    /// With whether each listens.
    sockets: Vec<(Box<dyn Endpoint>, bool)>,
    replies: VecDeque<(Datagrams, Vec<u8>)>,
}

impl Host {
    /// Fails with the cause if the host refuses QUIC.
    #[doc(hidden)]
    pub fn check_quic(&self) -> Result<(), &'static str> {
        self.credentials.check_quic()
    }

    /// Adds a UDP socket. One that was added before keeps its connections, and only starts or stops listening.
    #[doc(hidden)]
    pub fn add_udp_socket(&mut self, endpoint: Box<dyn Endpoint>, listens: bool) {
        if let Err(cause) = self.check_quic() {
            if listens {
                let component = Component::Listener(Transport::Quic.at(endpoint.socket()));
                self.report(Event::Failing { component, cause: cause.into() });
            }
            return;
        }

        let Some(udp) = self.udp.take().or_else(|| boxed(Udp::default())) else { return };
        self.node_mut().enable_quic();

        let sockets = &mut self.udp.insert(udp).sockets;
        let endpoint = match sockets.iter().position(|(known, _)| known.socket() == endpoint.socket()) {
            Some(index) => sockets.remove(index).0,
            None => endpoint,
        };
        endpoint.set_listening(listens);
        sockets.push((endpoint, listens));
    }

    /// Handles datagrams that a UDP socket has received. They are at the front of `data`.
    ///
    /// The crate `septa-quic` adds such sockets. Datagrams of any other are ignored.
    pub fn handle_datagrams(&mut self, now: Instant, datagrams: &Datagrams, data: &[u8]) {
        self.advance(now);
        if let Some(endpoint) = self.endpoint(datagrams.socket) {
            endpoint.handle_datagrams(self.now, datagrams, data);
            self.take_endpoint_events(datagrams.socket);
        }
    }

    fn endpoint(&self, socket: SocketAddr) -> Option<&dyn Endpoint> {
        self.udp.as_ref()?.sockets.iter().map(|(endpoint, _)| &**endpoint).find(|endpoint| endpoint.socket() == socket)
    }

    fn take_endpoint_events(&mut self, socket: SocketAddr) {
        let now = self.now;
        while let Some(event) = self.endpoint(socket).and_then(Endpoint::poll_event) {
            match event {
                EndpointEvent::Received(key) => {
                    if let Some(connection) = self.connection(ConnectionId(key)) {
                        connection.handle_datagrams(now);
                    }
                }
                EndpointEvent::Incoming(pending) => self.accept_quic(pending),
                EndpointEvent::Send(datagrams, data) => {
                    if let Some(udp) = &mut self.udp
                        && udp.replies.len() < MAX_REPLIES
                    {
                        udp.replies.push_back((datagrams, data));
                    }
                    self.has_backlog = true;
                }
            }
        }
    }

    fn accept_quic(&mut self, pending: Box<dyn Pending>) {
        let now = self.now;
        let Some(id) = self.slots.reserve(None) else { return };
        match self.node_mut().handle_incoming_as(now, endpoints(&*pending), |_| id) {
            Ok(link) => self.begin_quic(id, link, pending, (self.config.clone(), self.credentials.clone())),
            Err(_) => self.slots.free(id),
        }
    }

    /// Prepares a dial. It leaves from a listening socket if it can, so that peers observe the port of that.
    ///
    /// A guest uses one that does not listen: the peer's NAT would let in the port that the peer has dialed.
    pub(super) fn prepare_dial(&self, remote: SocketAddr, guest: Option<Arc<Identity>>) -> Option<Box<dyn Pending>> {
        let remote = destination(remote);
        Some(self.best_endpoint(remote, guest.is_none())?.dial(remote, guest))
    }

    fn best_endpoint(&self, remote: SocketAddr, may_listen: bool) -> Option<&dyn Endpoint> {
        let sockets = self.udp.as_ref()?.sockets.iter().filter(|(_, listens)| may_listen || !listens);
        let ranked = sockets.filter_map(|(it, listens)| Some(((listens, closeness(it.socket(), remote)?), &**it)));
        Some(ranked.min_by_key(|(rank, _)| Reverse(*rank))?.1)
    }

    pub(super) fn dial_quic(&mut self, attempt: AttemptId, remote: SocketAddr) {
        let now = self.now;
        let Some(pending) = self.prepare_dial(remote, None) else {
            return self.node.handle_dial_failed(now, attempt, DialFailure::Unreachable);
        };
        let Some(id) = self.slots.reserve(None) else {
            return self.node.handle_dial_failed(now, attempt, DialFailure::Other);
        };

        match self.node.handle_dialed_as(now, attempt, endpoints(&*pending), |_| id) {
            Some(link) => self.begin_quic(id, link, pending, (self.config.clone(), self.credentials.clone())),
            None => self.slots.free(id),
        }
    }

    /// Opens this end's NAT for a peer's dial of a listening socket.
    pub(super) fn punch_udp(&mut self, remote: SocketAddr) {
        if let Some(endpoint) = self.best_endpoint(remote, true) {
            endpoint.punch(remote);
            self.take_endpoint_events(endpoint.socket());
        }
    }

    pub(super) fn begin_quic(
        &mut self,
        id: ConnectionId,
        link: Link,
        pending: Box<dyn Pending>,
        (config, credentials): Settings,
    ) {
        let connection = Connection::over_quic(link, config, credentials, self.now, (pending, id.0), self.congestion);
        let serial = self.slots.next_serial();
        self.slots.fill(Box::new(Entry {
            socket: Socket::Udp,
            is_quic: true,
            ..Entry::new(id, serial, connection, 0)
        }));
        self.touch(id);
    }

    /// Returns the next datagram that belongs to no connection.
    pub(super) fn poll_reply(&mut self, out: &mut [u8]) -> Option<Output> {
        let (datagrams, data) = self.udp.as_mut()?.replies.pop_front()?;
        out.get_mut(..data.len())?.copy_from_slice(&data);
        Some(Output::Action(Action::SendDatagrams(datagrams)))
    }
}

fn endpoints(pending: &dyn Pending) -> Endpoints {
    let (local, remote) = pending.ends();
    Endpoints { local: Transport::Quic.at(local), remote: Transport::Quic.at(remote) }
}
