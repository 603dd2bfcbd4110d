//! The one machine that runs all parts, and its commands.

mod dialogue;

use alloc::{
    boxed::Box,
    collections::{BTreeMap, VecDeque},
    vec::Vec,
};
use core::{net::SocketAddr, time::Duration};

use septa_core::{
    Instant, Multiaddr, PeerId, ProtocolId, Seed,
    machine::Wish,
    node::{AttemptId, Scope},
    services::Traversal,
};

use crate::{
    addresses::{Addresses, Announcement},
    autonat::{self, DIAL_BACK, DIAL_REQUEST},
    config::{Config, InvalidRelay},
    context::Context,
    dcutr::{DCUTR, punches::Punches},
    event::{CircuitId, DialBackId, DialBackOutcome, RelayError},
    reachability::Reachability,
    relay::{self, HOP, STOP, circuits::Circuits, reservations::Reservations},
    socket::Socket,
};

/// NAT traversal for one node.
///
/// [`run_on`](Self::run_on) runs it on a host. Another scheduler needs a [`Carrier`](septa_core::machine::Carrier): tell it the node's [listeners](Self::set_listeners), pass it
/// the node's [dials of circuits](Self::dial), and carry out its [events](crate::Event).
#[derive(Debug)]
#[doc(alias("autonat", "dcutr", "circuit relay", "hole punching"))]
pub struct Nat {
    pub(crate) config: Config,
    cx: Context,
    served: Vec<ProtocolId>,
    max_circuits: usize,
    addresses: Addresses,
    reservations: Reservations,
    circuits: Circuits,
    tests: autonat::client::Client,
    punches: Punches,
    servers: Option<Servers>,
    /// The pins that the node has, with their ports.
    pins: BTreeMap<PeerId, u16>,
    announced: Option<Announcement>,
    /// Whether the driver lacks the current announcement.
    has_news: bool,
    /// Whether an input has not been followed up yet, which the next timeout does.
    is_dirty: bool,
    /// Until when the first observation is awaited from a peer that has connected.
    observation_due: Option<Instant>,
}

#[derive(Debug)]
struct Servers {
    relay: relay::server::Server,
    autonat: autonat::server::Server,
}

impl Nat {
    /// Creates the machine of the node `local`. `unix_time` is the time since 1970 at `now`.
    ///
    /// # Errors
    /// The list of relays is invalid.
    pub fn new(
        config: Config,
        local: PeerId,
        mut seed: Seed,
        now: Instant,
        unix_time: Duration,
    ) -> Result<Self, InvalidRelay> {
        config.validate()?;
        let mut rng = seed.public_stream();
        let addresses = Addresses::new(&config.announce, rng.next_u64());

        let mut served = Vec::from([DIAL_BACK]);
        served.extend(config.relays.as_ref().map(|_| STOP));
        served.extend(config.hole_punching.then_some(DCUTR));
        served.extend(config.serve_relay.iter().flat_map(|_| [HOP, DIAL_REQUEST, autonat::v1::PROTOCOL]));

        Ok(Self {
            config: config.clone(),
            cx: Context {
                local,
                now,
                calendar: (now, unix_time),
                peers: BTreeMap::new(),
                streams: Default::default(),
                commands: VecDeque::new(),
                events: VecDeque::new(),
                rng,
            },
            served,
            max_circuits: config.serve_relay.as_ref().map_or(0, |relay| relay.max_circuits),
            addresses,
            reservations: Reservations::new(config.relays.as_deref(), local),
            circuits: Circuits::new(config.allow_limited_relays),
            tests: autonat::client::Client::new(seed.secret_stream()),
            punches: Punches::new(config.hole_punching),
            servers: config
                .serve_relay
                .map(|relay| Servers { relay: relay::server::Server::new(relay), autonat: Default::default() }),
            pins: BTreeMap::new(),
            announced: None,
            has_news: false,
            is_dirty: true,
            observation_due: None,
        })
    }

    /// Sets the time since 1970. A relay needs it to be right, because clients compare it with their own.
    pub fn set_unix_time(&mut self, now: Instant, unix_time: Duration) {
        self.cx.calendar = (now, unix_time);
    }

    /// Sets the addresses on which the node listens. Other sockets must be able to connect from their ports.
    pub fn set_listeners(&mut self, now: Instant, listeners: &[SocketAddr]) {
        self.advance(now);
        self.addresses.set_listeners(listeners.iter().copied().map(Socket::tcp));
    }

    /// Works like [`set_listeners`](Self::set_listeners), for TCP and QUIC.
    pub fn set_listen_addrs(&mut self, now: Instant, addrs: &[Multiaddr]) {
        self.advance(now);
        self.addresses.set_listeners(addrs.iter().filter_map(Socket::of));
        // At once, so that no caller is given the address of a reservation that is about to end.
        self.reservations.redial_misobserved(&mut self.cx, &self.addresses, &self.circuits);
    }

    /// Sets the public addresses that the router [forwards](crate::port_map). Each is announced until a test fails.
    pub fn set_mapped_addrs(&mut self, now: Instant, addrs: &[Multiaddr]) {
        self.advance(now);
        let changed = self.addresses.set_mapped(addrs.iter().filter_map(Socket::of));
        self.tests.outdate(&changed);
    }

    /// Asks the relay of `addr` for a circuit, with the values of the attempt's `Route::Circuit`.
    ///
    /// [`Event::Dialed`](crate::Event::Dialed) or [`Event::DialFailed`](crate::Event::DialFailed) follows.
    pub fn dial(
        &mut self,
        now: Instant,
        attempt: AttemptId,
        addr: &Multiaddr,
        peer: PeerId,
        scope: Scope,
        is_manual: bool,
    ) {
        self.advance(now);
        self.circuits.dial(&mut self.cx, attempt, addr, (peer, scope, is_manual));
    }

    /// Whether a [dial](Self::dial) is running.
    pub fn is_dialing(&self, attempt: AttemptId) -> bool {
        self.circuits.is_dialing(attempt)
    }

    /// Ends a [dial](Self::dial) without an event. Does nothing if it has ended.
    pub fn cancel(&mut self, now: Instant, attempt: AttemptId) {
        self.advance(now);
        self.circuits.cancel(&mut self.cx, attempt);
    }

    /// Frees the place of a circuit whose [splice](crate::Event::Splice) has ended.
    pub fn handle_spliced(&mut self, now: Instant, id: CircuitId) {
        self.advance(now);
        if let Some(servers) = &mut self.servers {
            servers.relay.handle_spliced(id);
        }
    }

    /// Handles the outcome of a [`DialBack`](crate::DialBack).
    pub fn handle_dialed_back(&mut self, now: Instant, id: DialBackId, outcome: DialBackOutcome) {
        self.advance(now);
        if let Some(servers) = &mut self.servers {
            servers.autonat.handle_dialed_back(&mut self.cx, id, outcome);
        }
    }

    /// Prepares the addresses of [`Event::Announce`](crate::Event::Announce) for identify.
    #[doc(hidden)]
    pub fn traversal(&self, announcement: Announcement) -> Box<dyn Traversal> {
        self.addresses.traversal(announcement)
    }

    /// The node's addresses through the relays at which it has a reservation, each ending in its id.
    pub fn relay_addrs(&self) -> Vec<Multiaddr> {
        self.reservations.circuits().filter_map(|circuit| circuit.with_peer(self.cx.local).ok()).collect()
    }

    /// Whether the first attempt at a relay is still running.
    pub fn is_reserving(&self) -> bool {
        self.reservations.is_beginning()
    }

    /// The relays on the user's list that hold no reservation, with the reasons.
    pub fn relay_errors(&self) -> impl Iterator<Item = (PeerId, &RelayError)> {
        self.reservations.errors()
    }

    /// The local port to dial from if that of a `Route::Preferably` cannot be used. Holes are punched from it, too.
    ///
    /// After a quick restart, the last connection from the listener's port to a relay can still exist.
    pub fn spare_port(&self) -> u16 {
        self.addresses.spare_port
    }

    /// Whether two peers see different ports for one port of this node.
    pub fn is_symmetric(&self) -> bool {
        self.addresses.is_symmetric()
    }

    /// Whether other peers can dial the node. `None` while a test, a first reservation or an observation is awaited.
    pub fn reachability(&self) -> Option<Reachability> {
        let is_observed = self.addresses.is_observed();
        if self.is_dirty
            || self.is_reserving()
            || self.tests.is_testing()
            || (self.observation_due.is_some() && !is_observed)
        {
            return None;
        }

        let (addrs, reason) = self.addresses.public();
        let relays = self.relay_addrs();
        Some(match () {
            () if !addrs.is_empty() => {
                let addrs = addrs.iter().filter_map(|addr| addr.with_peer(self.cx.local).ok()).collect();
                Reachability::Public { addrs, reason }
            }
            () if is_observed || !relays.is_empty() => {
                Reachability::BehindNat { relays, symmetric: self.is_symmetric(), reason }
            }
            () => Reachability::Unknown,
        })
    }

    pub(crate) fn local(&self) -> PeerId {
        self.cx.local
    }

    /// Begins every input.
    fn advance(&mut self, now: Instant) {
        self.cx.now = self.cx.now.max(now);
        self.is_dirty = true;
    }

    /// Queues the changes of the pins before all other commands, because a relay must be pinned when it is dialed.
    fn update_pins(&mut self) {
        let port = self.addresses.shared_port();
        let served = self.servers.iter().flat_map(|servers| servers.relay.in_use());
        let in_use = self.reservations.in_use().chain(self.circuits.in_use()).chain(served);
        let pins: BTreeMap<PeerId, u16> = in_use.map(|peer| (peer, port)).collect();
        for peer in self.pins.keys().filter(|peer| !pins.contains_key(peer)) {
            self.cx.commands.push_back(Wish::Pin(*peer, None));
        }
        for (peer, port) in pins.iter().filter(|(peer, port)| self.pins.get(peer) != Some(port)) {
            self.cx.commands.push_front(Wish::Pin(*peer, Some(*port)));
        }
        self.pins = pins;
    }
}
