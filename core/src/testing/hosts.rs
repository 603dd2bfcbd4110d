//! Hosts joined by sockets in memory: a minimal event loop with the failures of a real one.
#![allow(
    clippy::arithmetic_side_effects,
    clippy::cast_possible_truncation,
    clippy::expect_used,
    clippy::indexing_slicing,
    clippy::unwrap_used,
    reason = "a test helper reports by panicking"
)]

mod star;

use alloc::{collections::BTreeMap, format, sync::Arc, vec, vec::Vec};
use core::time::Duration;

pub use star::Star;

use crate::{
    ConnectionId, Host, Instant, Multiaddr, PeerId, Seed, SeedStream,
    connection::{self, TRANSMIT_BUFFER},
    crypto::Provider,
    host::{Action, Event, Output},
    node::{self, DialFailure, Endpoints, Intent, Node},
    testing,
};

/// How long a byte takes from one host to another.
pub const LATENCY: Duration = Duration::from_millis(10);

/// One end of a socket: the host, and the socket's id on it.
pub type End = (usize, ConnectionId);

#[derive(Debug)]
enum Delivery {
    Connected { dialer: End, listener: usize },
    Refused { dialer: End },
    Data(End, Vec<u8>),
    Eof(End),
    Reset(End),
    Writable(End),
}

impl Delivery {
    fn host(&self) -> usize {
        match self {
            Self::Connected { listener, .. } => *listener,
            Self::Refused { dialer } => dialer.0,
            Self::Data(end, _) | Self::Eof(end) | Self::Reset(end) | Self::Writable(end) => end.0,
        }
    }
}

/// Random failures of sockets.
#[derive(Clone, Copy, Default, Debug)]
#[doc(alias = "Faults")]
pub struct Trouble {
    /// One in this many writes is cut short, and the socket stays full for a while. Never if 0.
    pub full: u64,
    /// One in this many writes ends in a reset. Never if 0.
    pub reset: u64,
}

/// The hosts, and the network between them.
#[derive(Debug)]
pub struct Net {
    /// The virtual time.
    pub now: Instant,
    /// The hosts.
    pub hosts: Vec<Host>,
    /// The events that each host has returned.
    pub events: Vec<Vec<Event>>,
    /// The failures of writes from now on.
    pub trouble: Trouble,
    random: SeedStream,
    arrivals: BTreeMap<(Instant, u64), Delivery>,
    order: u64,
    /// The other end of each open socket.
    others: BTreeMap<End, End>,
    /// Sockets that the loops hold, connecting ones included.
    pub sockets: Vec<End>,
    buffer: Vec<u8>,
    /// The host that does not run, and the input that waits for it.
    stalled: Option<usize>,
    unread: Vec<Delivery>,
}

/// Returns the address at which a host listens.
pub fn addr(host: usize) -> Multiaddr {
    format!("/ip4/10.0.0.{}/tcp/4001", host + 1).parse().unwrap()
}

/// The peer id of a host.
pub fn peer(host: usize) -> PeerId {
    testing::identity(host as u8 + 1).peer_id()
}

impl Net {
    /// Creates hosts that do not know each other. They listen at [`addr`].
    pub fn new(
        hosts: usize,
        seed: u8,
        node: &node::Config,
        connection: &connection::Config,
        provider: &Arc<dyn Provider>,
    ) -> Self {
        let make = |number: usize| {
            let mut seed = Seed::from_bytes([seed.wrapping_add((number * 7) as u8); 32]);
            let node = Node::new(node.clone(), peer(number), Instant::EPOCH, seed.child("node")).unwrap();
            let credentials = testing::credentials_with(number as u8 + 1, provider.clone());
            Host::new(node, connection.clone(), credentials, Instant::EPOCH, seed.child("host")).unwrap()
        };
        Self {
            now: Instant::EPOCH,
            hosts: (0..hosts).map(make).collect(),
            events: (0..hosts).map(|_| Vec::new()).collect(),
            trouble: Trouble::default(),
            random: Seed::from_bytes([seed; 32]).public_stream(),
            arrivals: BTreeMap::new(),
            order: 0,
            others: BTreeMap::new(),
            sockets: Vec::new(),
            buffer: vec![0; TRANSMIT_BUFFER],
            stalled: None,
            unread: Vec::new(),
        }
    }

    /// Makes `to` a persistent peer of `from`.
    pub fn keep(&mut self, from: usize, to: usize) {
        let now = self.now;
        self.hosts[from].node_mut().add_peer(now, peer(to), &[addr(to)], Intent::Persistent).unwrap();
    }

    /// Runs until `done`, which is called after each instant. False if nothing is left to happen, or after `limit`.
    pub fn run(&mut self, limit: Duration, mut done: impl FnMut(&mut Self) -> bool) -> bool {
        let end = self.now.saturating_add(limit);
        loop {
            self.settle();
            if done(self) {
                self.settle();
                return true;
            }
            self.settle();
            let timers = self.running().filter_map(|host| self.hosts[host].poll_timeout()).min();
            let delivery = self.arrivals.keys().next().map(|(at, _)| *at);
            let Some(next) = timers.into_iter().chain(delivery).min().filter(|next| *next <= end) else {
                self.now = self.now.max(end);
                return false;
            };
            self.now = self.now.max(next);
            self.deliver();
            for host in self.running() {
                self.hosts[host].handle_timeout(self.now);
            }
        }
    }

    /// Lets time pass.
    pub fn wait(&mut self, time: Duration) {
        self.run(time, |_| false);
    }

    /// Lets time pass for all hosts but one. That one then fires its timers before it reads its sockets.
    #[cfg(test)]
    pub(crate) fn stall(&mut self, host: usize, time: Duration) {
        self.settle();
        self.stalled = Some(host);
        self.wait(time);
        self.stalled = None;

        self.hosts[host].handle_timeout(self.now);
        for delivery in core::mem::take(&mut self.unread) {
            self.order += 1;
            // Ahead of the data that is still on its way.
            self.arrivals.insert((Instant::EPOCH, self.order), delivery);
        }
    }

    fn running(&self) -> impl Iterator<Item = usize> + use<> {
        let stalled = self.stalled;
        (0..self.hosts.len()).filter(move |host| Some(*host) != stalled)
    }

    /// Handles all outputs of this instant.
    fn settle(&mut self) {
        for index in self.running() {
            while let Some(output) = self.hosts[index].poll(self.now, &mut self.buffer) {
                match output {
                    Output::Action(action) => self.act(index, action),
                    Output::Event(event) => self.events[index].push(event),
                    Output::Transmit(transmit) => {
                        let (id, data) = (transmit.id, self.buffer[..transmit.len].to_vec());
                        assert!(self.hosts[index].unsent(id).is_empty(), "output for a full socket");
                        let taken = self.write((index, id), &data);
                        self.hosts[index].handle_sent(self.now, id, &data[taken..]);
                    }
                }
            }
        }
    }

    fn act(&mut self, index: usize, action: Action) {
        match action {
            Action::Connect { id, addr } | Action::ConnectFrom { id, addr, .. } => {
                let dialer = (index, id);
                self.sockets.push(dialer);
                let listener = (0..self.hosts.len()).find(|host| self::addr(*host) == addr);
                let delivery = match listener {
                    Some(listener) => Delivery::Connected { dialer, listener },
                    None => Delivery::Refused { dialer },
                };
                self.arrive(LATENCY, delivery);
            }
            Action::Shutdown { id, .. } => self.tell_other((index, id), Delivery::Eof),
            Action::Close { id, .. } => {
                let end = (index, id);
                let known = self.sockets.iter().position(|known| *known == end).expect("each is closed once");
                self.sockets.remove(known);
                self.tell_other(end, Delivery::Eof);
                self.others.remove(&end);
            }
            Action::Resolve { id, .. } => self.hosts[index].handle_resolved(self.now, id, &[]),
            Action::SendDatagrams(_) => panic!("no host has a UDP socket"),
        }
    }

    /// Returns how many bytes the socket takes.
    fn write(&mut self, end: End, data: &[u8]) -> usize {
        let len = data.len();
        if self.happens(self.trouble.reset) {
            self.cut(end);
            return len;
        }
        let taken = if self.happens(self.trouble.full) { self.random.next_u64() as usize % len } else { len };
        let (sent, unsent) = data.split_at(taken);
        if !sent.is_empty() {
            self.tell_other(end, |other| Delivery::Data(other, sent.to_vec()));
        }
        if !unsent.is_empty() {
            self.arrive(LATENCY * 3, Delivery::Writable(end));
        }
        taken
    }

    fn flush(&mut self, (host, id): End) {
        let unsent = self.hosts[host].unsent(id).to_vec();
        if !unsent.is_empty() {
            let taken = self.write((host, id), &unsent);
            self.hosts[host].handle_flushed(self.now, id, taken);
        }
    }

    /// Resets both ends of a socket.
    pub fn cut(&mut self, end: End) {
        self.tell_other(end, Delivery::Reset);
        self.arrive(Duration::ZERO, Delivery::Reset(end));
    }

    /// Drops all that is written to the existing sockets from now on, without an error.
    pub fn silence_sockets(&mut self) {
        self.others.clear();
    }

    /// Drops all that one host writes to its existing sockets from now on.
    #[cfg(test)]
    pub(crate) fn silence_output(&mut self, host: usize) {
        self.others.retain(|from, _| from.0 != host);
    }

    /// Connects the socket that `dialer` asks for, before that host is polled again.
    #[cfg(test)]
    pub(crate) fn connect_blocking(&mut self, dialer: usize, listener: usize) {
        let output = self.hosts[dialer].poll(self.now, &mut self.buffer);
        let Some(Output::Action(Action::Connect { id, .. })) = output else { panic!("{output:?} is no dial") };
        self.sockets.push((dialer, id));
        self.connect((dialer, id), listener);
    }

    fn happens(&mut self, one_in: u64) -> bool {
        one_in > 0 && self.random.next_u64().is_multiple_of(one_in)
    }

    fn tell_other(&mut self, end: End, delivery: impl FnOnce(End) -> Delivery) {
        if let Some(other) = self.others.get(&end).copied() {
            self.arrive(LATENCY, delivery(other));
        }
    }

    fn arrive(&mut self, after: Duration, delivery: Delivery) {
        self.order += 1;
        self.arrivals.insert((self.now.saturating_add(after), self.order), delivery);
    }

    fn deliver(&mut self) {
        while let Some(entry) = self.arrivals.first_entry().filter(|entry| entry.key().0 <= self.now) {
            match entry.remove() {
                delivery if self.stalled == Some(delivery.host()) => self.unread.push(delivery),
                Delivery::Connected { dialer, listener } => self.connect(dialer, listener),
                Delivery::Refused { dialer: (host, id) } => {
                    self.hosts[host].handle_dial_failed(self.now, id, DialFailure::Refused);
                }
                Delivery::Data((host, id), mut data) => self.hosts[host].handle_recv(self.now, id, &mut data),
                Delivery::Eof((host, id)) => self.hosts[host].handle_recv_eof(self.now, id),
                Delivery::Reset((host, id)) => self.hosts[host].handle_reset(self.now, id),
                Delivery::Writable(end) => self.flush(end),
            }
        }
    }

    fn connect(&mut self, dialer: End, listener: usize) {
        // The host may have given the dial up.
        if !self.sockets.contains(&dialer) {
            return;
        }
        let port = self.order % 60_000 + 1;
        let near: Multiaddr = format!("/ip4/10.0.0.{}/tcp/{port}", dialer.0 + 1).parse().unwrap();
        let endpoints = Endpoints { local: addr(listener), remote: near.clone() };
        match self.hosts[listener].handle_accepted(self.now, endpoints) {
            Ok(id) => {
                self.sockets.push((listener, id));
                self.others.insert(dialer, (listener, id));
                self.others.insert((listener, id), dialer);
            }
            Err(_) => self.arrive(LATENCY, Delivery::Reset(dialer)),
        }
        let endpoints = Endpoints { local: near, remote: addr(listener) };
        self.hosts[dialer.0].handle_connected(self.now, dialer.1, endpoints);
    }
}
