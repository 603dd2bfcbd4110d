//! Helpers for tests and fuzzers. Requires the feature `testing`, which only adds items.
#![allow(clippy::expect_used, reason = "a test helper reports by panicking")]

pub mod fuzz;
mod unchecked;

use std::{mem, net::SocketAddr, sync::Arc, time::Duration};

use septa_core::{
    Connection, Host, Instant, PeerId, ProtocolId, Seed,
    connection::{Config, TRANSMIT_BUFFER},
    crypto::Provider,
    host::{Action, Datagrams, Event, Output},
    multiaddr::Transport,
    node::{self, Intent, Node},
    testing::identity,
};

use crate::Quic;

/// The protocol that every host serves.
pub const PROTOCOL: ProtocolId = ProtocolId::from_static("/test/1");
/// How long a datagram takes.
pub const LATENCY: Duration = Duration::from_millis(10);

/// A datagram in transit.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Datagram {
    /// The source, which can be forged.
    pub from: SocketAddr,
    /// The destination.
    pub to: SocketAddr,
    /// The payload.
    pub data: Vec<u8>,
}

/// Hosts that exchange datagrams in steps of [`LATENCY`].
#[derive(Debug)]
pub struct Net {
    /// The virtual time.
    pub now: Instant,
    /// The hosts.
    pub hosts: Vec<Host>,
    /// The events that each host has returned.
    pub events: Vec<Vec<Event>>,
    /// What the last step has sent, and the next one delivers. A test can change it in between.
    pub in_flight: Vec<Datagram>,
    /// The ids of the hosts, because [`peer`] computes a public key in each call.
    peers: Vec<PeerId>,
    buffer: Vec<u8>,
}

/// The socket of a host. Each has a network of its own.
pub fn socket(host: usize) -> SocketAddr {
    ([10, 0, host as u8, 1], 4001).into()
}

/// The peer id of a host.
pub fn peer(host: usize) -> PeerId {
    identity(host as u8 + 1).peer_id()
}

/// Creates a listening host. It runs no identify, so all streams are those of the test.
pub fn host(number: usize, seed: u8, config: &Config, provider: &Arc<dyn Provider>) -> Host {
    host_with(node::Config::default(), number, seed, config, provider)
}

pub(crate) fn host_with(
    limits: node::Config,
    number: usize,
    seed: u8,
    config: &Config,
    provider: &Arc<dyn Provider>,
) -> Host {
    let mut seed = Seed::from_bytes([seed; 32]).child(&number.to_string());
    let node = Node::new(limits, peer(number), Instant::EPOCH, seed.child("node")).expect("it is valid");
    let config = Config { protocols: [PROTOCOL].into_iter().collect(), ..config.clone() };
    let credentials = septa_core::testing::credentials_with(number as u8 + 1, provider.clone());
    let mut host = Host::bare(node, config, credentials, Instant::EPOCH);
    Quic::new(Arc::new(septa_tls::testing::tls(number as u8 + 1, provider.clone())), seed)
        .may_fragment(false)
        .listen(&mut host, socket(number));
    host
}

impl Net {
    /// Creates hosts that do not know each other.
    pub fn new(hosts: usize, config: &Config, provider: &Arc<dyn Provider>) -> Self {
        Self {
            now: Instant::EPOCH,
            hosts: (0..hosts).map(|number| host(number, 0, config, provider)).collect(),
            events: (0..hosts).map(|_| Vec::new()).collect(),
            in_flight: Vec::new(),
            peers: (0..hosts).map(peer).collect(),
            buffer: vec![0; TRANSMIT_BUFFER],
        }
    }

    /// Lets one host dial another, once.
    pub fn dial(&mut self, from: usize, to: usize) {
        let node = self.hosts[from].node_mut();
        node.add_peer(self.now, peer(to), &[Transport::Quic.at(socket(to))], Intent::Dormant)
            .expect("it is not banned");
        node.connect(self.now, peer(to)).expect("it has an address");
    }

    /// The open connection of one host to another.
    pub fn connection(&mut self, from: usize, to: usize) -> Option<&mut Connection> {
        let peer = self.peers.get(to).copied().unwrap_or_else(|| peer(to));
        let id = self.hosts[from].connection_to(&peer)?;
        self.hosts[from].connection(id)
    }

    /// Advances the time, delivers what is in flight, and collects the output. A datagram finds its host by the IP alone.
    pub fn step(&mut self) {
        self.now = self.now.saturating_add(LATENCY);
        for Datagram { from, to, data } in mem::take(&mut self.in_flight) {
            if let Some(number) = (0..self.hosts.len()).find(|number| socket(*number).ip() == to.ip()) {
                self.hosts[number].handle_datagrams(self.now, &Datagrams::new(socket(number), from, data.len()), &data);
            }
        }
        for (host, events) in self.hosts.iter_mut().zip(&mut self.events) {
            host.handle_timeout(self.now);
            while let Some(output) = host.poll(self.now, &mut self.buffer) {
                match output {
                    Output::Action(Action::SendDatagrams(batch)) => {
                        let datagram =
                            |data: &[u8]| Datagram { from: batch.socket, to: batch.remote, data: data.to_vec() };
                        self.in_flight.extend(batch.split(&self.buffer).map(datagram));
                    }
                    Output::Event(event) => events.push(event),
                    other => panic!("{other:?} concerns TCP"),
                }
            }
        }
    }

    /// Steps until `done`, and skips times in which nothing happens. False if that takes longer than `limit`.
    pub fn run(&mut self, limit: Duration, mut done: impl FnMut(&mut Self) -> bool) -> bool {
        let end = self.now.saturating_add(limit);
        while !done(self) {
            if self.now >= end {
                return false;
            }
            if self.in_flight.is_empty() {
                self.now = self.hosts.iter().filter_map(Host::poll_timeout).fold(end, Instant::min).max(self.now);
            }
            self.step();
        }
        true
    }
}
