//! Passes each input to the ways of discovery that it concerns.

use alloc::{
    collections::BTreeMap,
    string::{String, ToString},
    vec::Vec,
};
use core::{
    iter, mem,
    net::{IpAddr, SocketAddr},
};

use bytes::Bytes;
use septa_core::{
    Instant, Multiaddr, PeerId, ProtocolId, Seed,
    connection::Tracking,
    group::{ExchangeGate, Group},
    machine::{Arrival, Exchange, Failure, InboundLimits, Inquiry, Limits, Protocol, Question, Reply, Violation, Wish},
    node::{Component, Dialed, FailedAttempt},
    protocol::identify::RemoteInfo,
};

use super::{Config, Event, local::Local};
use crate::{
    bootstrap::{self, Bootstrap, LookupId},
    exchange::{PROTOCOL, PeerExchange},
    mdns::{Interface, Mdns},
};

/// The state machine that finds peers; see the [module](super).
#[derive(Debug)]
pub struct Discovery {
    bootstrap: Bootstrap,
    exchange: Option<ExchangeGate<PeerExchange>>,
    local: Option<Local>,
    /// The ways that wait for each dial. Each limits its own dials.
    dials: BTreeMap<Multiaddr, Vec<Way>>,
    is_closed: bool,
}

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
enum Way {
    Bootstrap,
    Exchange,
    Mdns,
}

impl Discovery {
    /// Creates the machine of the node `local`. With a `group`, it exchanges peers only with that group's members.
    pub fn new(config: Config, group: Option<Group>, local: PeerId, mut seed: Seed) -> Self {
        let mdns = Mdns::new(config.mdns_config, local, seed.child("mdns")).with_service(config.mdns_service);
        Self {
            bootstrap: Bootstrap::new(config.bootstrap_config, config.bootstrap, seed.child("bootstrap")),
            exchange: config
                .exchange
                .then(|| PeerExchange::new(config.exchange_config, local, seed.child("exchange")))
                // The name of the protocol is short enough for a gate.
                .and_then(|exchange| exchange.into_gate(PROTOCOL, group).ok()),
            local: config.mdns.then(|| Local::new(mdns)),
            dials: BTreeMap::new(),
            is_closed: false,
        }
    }

    /// Handles the result of an [`Event::Lookup`]: the records, or why there are none. A late one is ignored.
    pub fn handle_txt(&mut self, now: Instant, id: LookupId, answer: Result<Vec<String>, String>) {
        self.bootstrap.handle_txt(now, id, answer);
    }

    /// Handles the answer to [`Event::Scan`]: the interfaces that are not point-to-point, or why they are unknown.
    ///
    /// `listeners` are the node's TCP listeners, which can be wildcards.
    pub fn handle_interfaces(&mut self, now: Instant, scan: Result<&[Interface], String>, listeners: &[SocketAddr]) {
        if let Some(local) = self.local.as_mut().filter(|_| !self.is_closed) {
            local.handle_interfaces(now, scan, listeners);
        }
    }

    /// Takes the QUIC addresses among those that the node listens on. The next scan announces them.
    pub fn set_quic_listeners(&mut self, listen_addrs: &[septa_core::Multiaddr]) {
        let sockets = listen_addrs.iter().filter_map(septa_core::Multiaddr::socket);
        let quic = sockets.filter(|(transport, _)| *transport == septa_core::multiaddr::Transport::Quic);
        if let Some(local) = &mut self.local {
            local.mdns.set_quic_listeners(quic.map(|(_, addr)| addr));
        }
    }

    /// The interfaces that need a socket. It is joined to their [group](Interface::group), and receives its own packets.
    pub fn interfaces(&self) -> impl Iterator<Item = Interface> {
        self.local.iter().flat_map(|local| local.mdns.interfaces())
    }

    /// Handles a packet that the socket of `interface` has received.
    pub fn handle_packet(&mut self, now: Instant, interface: Interface, from: IpAddr, packet: &[u8]) {
        if let Some(local) = &mut self.local {
            local.mdns.handle_packet(now, interface, from, packet);
        }
    }

    /// Handles a socket that could not be opened or used. Close it: a new packet follows soon.
    pub fn handle_socket_error(&mut self, now: Instant, interface: Interface, cause: String) {
        if let Some(local) = &mut self.local {
            local.mdns.handle_io(now, interface, Err(cause));
        }
    }

    /// Returns a sentence for each way that fails.
    pub fn problems(&self) -> Vec<String> {
        let bootstrap = self.bootstrap.problem().map(ToString::to_string);
        let exchange = self.exchange.as_ref().and_then(|gate| gate.inner().problem()).map(ToString::to_string);
        self.local.iter().filter_map(Local::problem).chain(bootstrap).chain(exchange).collect()
    }

    /// Stops searching. Returns false if it has already stopped.
    ///
    /// The addresses that mDNS has found leave the book, and the last events are its goodbyes.
    pub fn close(&mut self) -> bool {
        let was_open = !mem::replace(&mut self.is_closed, true);
        if was_open && let Some(local) = &mut self.local {
            local.close();
        }
        was_open
    }

    fn next_command(&mut self) -> Option<(Way, Wish)> {
        let mdns = self.local.as_mut().and_then(Local::poll_wish).map(|command| (Way::Mdns, command));
        let mut others = iter::from_fn(|| {
            let bootstrap = self.bootstrap.poll_wish().map(|command| (Way::Bootstrap, command));
            bootstrap.or_else(|| Some((Way::Exchange, self.exchange.as_mut()?.poll_wish()?)))
        });
        mdns.or_else(|| others.find(|_| !self.is_closed))
    }
}

impl Protocol for Discovery {
    type Event = Event;

    fn protocols(&self) -> &[ProtocolId] {
        self.exchange.as_ref().map_or(&[], Protocol::protocols)
    }

    fn is_best_effort(&self) -> bool {
        true
    }

    fn tracking(&self) -> Tracking {
        Tracking::Untracked
    }

    fn limits(&self) -> Limits {
        self.exchange.as_ref().map(Protocol::limits).unwrap_or_default()
    }

    fn inbound_limits(&self) -> InboundLimits {
        self.exchange.as_ref().map(Protocol::inbound_limits).unwrap_or_default()
    }

    fn handle_connected(&mut self, now: Instant, connection_info: &Arrival) {
        self.bootstrap.handle_connected(now, connection_info);
        if let Some(exchange) = &mut self.exchange {
            exchange.handle_connected(now, connection_info);
        }
        if let Some(local) = &mut self.local {
            local.connected.insert(connection_info.id);
        }
    }

    fn handle_identified(&mut self, now: Instant, peer: &PeerId, info: &RemoteInfo) {
        if let Some(exchange) = &mut self.exchange {
            exchange.handle_identified(now, peer, info);
        }
    }

    fn handle_disconnected(&mut self, now: Instant, peer: &PeerId) {
        self.bootstrap.handle_disconnected(now, peer);
        if let Some(exchange) = &mut self.exchange {
            exchange.handle_disconnected(now, peer);
        }
        if let Some(local) = &mut self.local {
            local.connected.remove(peer);
        }
    }

    fn handle_dial_failed(&mut self, now: Instant, peer: &PeerId, attempts: &[FailedAttempt]) {
        self.bootstrap.handle_dial_failed(now, peer, attempts);
    }

    fn note_node_event(&mut self, event: &septa_core::node::Event) {
        self.bootstrap.note_node_event(event);
    }

    fn handle_dialed(&mut self, now: Instant, outcome: &Dialed) {
        for way in self.dials.remove(&outcome.addr).unwrap_or_default() {
            match way {
                Way::Bootstrap => self.bootstrap.handle_dialed(now, outcome),
                Way::Exchange => {
                    if let Some(exchange) = &mut self.exchange {
                        exchange.handle_dialed(now, outcome);
                    }
                }
                Way::Mdns => {
                    if let Some(local) = &mut self.local {
                        local.mdns.handle_dialed(now, &outcome.addr);
                    }
                }
            }
        }
    }

    fn handle_known_peers(&mut self, now: Instant, peers: &[PeerId]) {
        self.bootstrap.handle_known_peers(now, peers);
    }

    fn poll_wish(&mut self) -> Option<Wish> {
        let (way, command) = self.next_command()?;
        if let Wish::Dial { addr, .. } = &command {
            let ways = self.dials.entry(addr.clone()).or_default();
            ways.retain(|other| *other != way);
            ways.push(way);
        }
        Some(command)
    }

    fn poll_event(&mut self) -> Option<Event> {
        // The mesh's own gate reports the strangers.
        while self.exchange.as_mut().and_then(Protocol::poll_event).is_some() {}

        if self.is_closed {
            return self.local.as_mut()?.poll_packet();
        }
        let component = Component::Bootstrap;
        match self.bootstrap.poll_event() {
            Some(bootstrap::Event::Lookup { id, name }) => Some(Event::Lookup { id, name }),
            Some(bootstrap::Event::Alone(problem)) => Some(Event::Failing { component, cause: problem.to_string() }),
            Some(bootstrap::Event::Joined) => Some(Event::Recovered { component }),
            None => self.local.as_mut()?.poll_event(),
        }
    }

    fn poll_timeout(&self) -> Option<Instant> {
        let exchange = self.exchange.as_ref().and_then(Protocol::poll_timeout);
        let local = self.local.as_ref().and_then(Local::poll_timeout);
        [self.bootstrap.poll_timeout(), exchange, local].into_iter().flatten().min().filter(|_| !self.is_closed)
    }

    fn handle_timeout(&mut self, now: Instant) {
        if self.bootstrap.poll_timeout().is_some_and(|deadline| deadline <= now) {
            self.bootstrap.handle_timeout(now);
        }
        if let Some(exchange) = &mut self.exchange {
            exchange.handle_timeout(now);
        }
        if let Some(local) = &mut self.local {
            local.handle_timeout(now);
        }
    }
}

impl Exchange for Discovery {
    fn poll_question(&mut self, now: Instant) -> Option<Question> {
        self.exchange.as_mut()?.poll_question(now)
    }

    fn handle_answer(&mut self, now: Instant, id: u64, response: Result<Bytes, Failure>) -> Result<(), Violation> {
        let exchange = self.exchange.as_mut().filter(|_| !self.is_closed);
        exchange.map_or(Ok(()), |exchange| exchange.handle_answer(now, id, response))
    }

    fn handle_question(
        &mut self,
        now: Instant,
        from: &PeerId,
        id: Inquiry,
        request: Bytes,
    ) -> Result<Reply, Violation> {
        let exchange = self.exchange.as_mut().filter(|_| !self.is_closed);
        exchange.map_or(Ok(Reply::Never), |exchange| exchange.handle_question(now, from, id, request))
    }

    fn poll_reply(&mut self) -> Option<(Inquiry, Reply)> {
        self.exchange.as_mut()?.poll_reply()
    }

    fn handle_abandoned(&mut self, now: Instant, request_id: Inquiry) {
        if let Some(exchange) = &mut self.exchange {
            exchange.handle_abandoned(now, request_id);
        }
    }
}
