//! The inputs and outputs of mDNS.

use alloc::{collections::BTreeMap, string::String, vec::Vec};
use core::net::{IpAddr, SocketAddr};

use septa_core::{Instant, Multiaddr, PeerId, Seed, SeedStream};

use super::{
    config::Config,
    interface::{Interface, Network},
    link::{LinkState, Problem},
    packet::{self, Claim},
    peers::{Event, Peers},
    service::Service,
};

/// The mDNS of one node.
///
/// The caller keeps a socket for each of [`interfaces`](Self::interfaces), joined to its [group](Interface::group) and
/// receiving its own packets too. After each input and at [`poll_timeout`](Self::poll_timeout), it calls
/// [`poll_packet`](Self::poll_packet), [`poll_event`](Self::poll_event) and [`poll_dial`](Self::poll_dial) until they
/// return `None`.
#[derive(Debug)]
pub struct Mdns {
    service: Service,
    local: PeerId,
    rng: SeedStream,
    links: BTreeMap<Interface, LinkState>,
    quic_listeners: Vec<SocketAddr>,
    peers: Peers,
    problem: Option<Problem>,
}

impl Mdns {
    /// Creates the machine of the node `local`, without interfaces.
    pub fn new(config: Config, local: PeerId, mut seed: Seed) -> Self {
        let peers = Peers::new(config, local);
        Self {
            service: Service::default(),
            local,
            rng: seed.public_stream(),
            links: BTreeMap::new(),
            quic_listeners: Vec::new(),
            peers,
            problem: None,
        }
    }

    /// Sets the service to ask for and to announce.
    #[must_use]
    pub fn with_service(self, service: Service) -> Self {
        Self { service, ..self }
    }

    /// Sets the node's QUIC listeners, which the next [`handle_interfaces`](Self::handle_interfaces) announces.
    pub fn set_quic_listeners(&mut self, listeners: impl IntoIterator<Item = SocketAddr>) {
        self.quic_listeners = listeners.into_iter().collect();
    }

    /// Sets the addresses of this machine and the node's TCP listeners, which can be wildcards.
    ///
    /// Loopback and link-local IPv6 are ignored. Repeating the same lists changes nothing.
    pub fn handle_interfaces(&mut self, now: Instant, interfaces: &[Interface], listeners: &[SocketAddr]) {
        let mut before = core::mem::take(&mut self.links);
        for network in Network::all(interfaces, listeners) {
            let mut link = match before.remove(&network.source) {
                Some(mut link) => {
                    link.network = network;
                    link
                }
                None => LinkState::new(now, network),
            };
            link.set_listeners(now, [listeners, &self.quic_listeners], &mut self.rng);
            self.links.insert(link.network.source, link);
        }
        self.update_problem();
    }

    /// Takes a packet that the socket of `interface` has received. Ignores it if it is malformed or from off the link.
    ///
    /// The source port does not matter: rust-libp2p sends from any port, and listens only for multicast.
    pub fn handle_packet(&mut self, now: Instant, interface: Interface, from: IpAddr, bytes: &[u8]) {
        let Some(link) = self.links.get_mut(&interface).filter(|link| link.network.has_sender(from)) else { return };
        let Some(contents) = packet::decode(&self.service, bytes) else { return };
        link.handle_packet(now, &contents, &mut self.rng);
        for claim in contents.claims {
            if let Some(addr) = link.network.dial_addr(from, claim.addr) {
                self.peers.handle_claim(now, from, &Claim { addr, ..claim }, &mut self.rng);
            }
        }
        self.update_problem();
    }

    /// Takes the result of sending a packet, or another error of a socket. A new query follows soon after an error.
    pub fn handle_io(&mut self, now: Instant, interface: Interface, result: Result<(), String>) {
        if let Some(link) = self.links.get_mut(&interface) {
            link.handle_io(now, result);
            self.update_problem();
        }
    }

    /// Notes that the dial of an address from [`poll_dial`](Self::poll_dial) has ended, with any result.
    pub fn handle_dialed(&mut self, now: Instant, addr: &Multiaddr) {
        self.peers.handle_dialed(now, addr);
    }

    /// Returns the next packet to send to the group of an interface. Report the result to
    /// [`handle_io`](Self::handle_io).
    pub fn poll_packet(&mut self, now: Instant) -> Option<(Interface, Vec<u8>)> {
        let mut links = self.links.iter_mut();
        links.find_map(|(interface, link)| {
            Some((*interface, link.poll_packet(now, &self.service, self.local, &mut self.rng)?))
        })
    }

    /// Returns the next change for the address book.
    pub fn poll_event(&mut self, now: Instant) -> Option<Event> {
        self.peers.expire(now);
        self.peers.poll_event()
    }

    /// Returns the next address to dial, with its peer. Report the end to [`handle_dialed`](Self::handle_dialed).
    pub fn poll_dial(&mut self, now: Instant, is_connected: impl Fn(&PeerId) -> bool) -> Option<Multiaddr> {
        self.peers.expire(now);
        self.peers.poll_dial(now, is_connected)
    }

    /// Returns when to poll again.
    pub fn poll_timeout(&self) -> Option<Instant> {
        let deadline = self.links.values().map(LinkState::deadline).fold(self.peers.deadline(), Instant::min);
        (deadline != Instant::NEVER).then_some(deadline)
    }

    /// Leaves all networks and expires all peers. Returns the last packets, which withdraw the node's addresses.
    pub fn shutdown(&mut self) -> Vec<(Interface, Vec<u8>)> {
        self.peers.expire(Instant::NEVER);
        let links = core::mem::take(&mut self.links).into_iter();
        links.filter_map(|(interface, link)| Some((interface, link.goodbye(&self.service, self.local)?))).collect()
    }

    /// The interfaces that need a socket.
    pub fn interfaces(&self) -> impl Iterator<Item = Interface> {
        self.links.keys().copied()
    }

    /// Whether any network reaches a listener. Otherwise the node finds peers, but they do not find it.
    pub fn is_announcing(&self) -> bool {
        self.links.values().any(|link| !link.announced.is_empty())
    }

    /// Why multicast works on no network. A problem lasts until a packet proves the opposite.
    pub fn problem(&self) -> Option<&Problem> {
        self.problem.as_ref()
    }

    fn update_problem(&mut self) {
        if self.links.values().any(LinkState::works) {
            self.problem = None;
        } else if self.links.values().all(|link| link.problem().is_some()) {
            self.problem = self.links.values().find_map(LinkState::problem).or(Some(Problem::NoInterface));
        }
    }
}
