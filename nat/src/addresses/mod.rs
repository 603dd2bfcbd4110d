//! Decides which addresses the node announces. Identify adds only spare ones, which no connection has used.
//!
//! A public address is a *candidate* if an interface has it, the router has mapped it, or a peer has observed it. An
//! observation proves nothing, because peers can lie and NATs filter: such a candidate is announced only after AutoNAT
//! servers have reached it.

mod announcement;
mod verdict;

use alloc::{
    boxed::Box,
    collections::{BTreeMap, BTreeSet},
    vec::Vec,
};
use core::{
    cmp::Reverse,
    net::{IpAddr, SocketAddr},
};

pub use announcement::Announcement;
use announcement::WithSpareAddrs;
use septa_core::{
    Instant, Multiaddr, PeerId, Role,
    multiaddr::Transport,
    node::{MAX_PUNCH_ADDRS, Scope, alternate_families},
    services::Traversal,
};
use verdict::RETEST;
pub(crate) use verdict::Verdict;

use crate::{
    context::{Context, PeerLink},
    public::{allows, is_public},
    reachability::Reason,
    socket::Socket,
};

/// Maximum number of listeners, and of interface addresses, that are considered; further ones are ignored.
///
/// An interface address without connections gives way to one from which the node dials.
pub const MAX_LISTENERS: usize = 16;
/// Maximum number of peers whose observations count; further ones wait. Bounds the work for each change.
pub const MAX_OBSERVERS: usize = 32;
/// Maximum number of observed addresses that are tested, those with the most observers first. Stops liars from using
/// up the tests.
pub const MAX_CANDIDATES: usize = 8;

/// The first port of those from which a node without a listener dials relays. Linux assigns none of them by itself.
const FIRST_SHARED_PORT: u16 = 61_440;

/// How a peer that this node has dialed sees it.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
struct Observation {
    local_port: (Transport, u16),
    addr: Socket,
}

impl Observation {
    fn of(link: &PeerLink) -> Option<Self> {
        let addr = link.observed().filter(|_| link.role == Role::Dialer)?;
        Some(Self { local_port: link.local?.port(), addr })
    }
}

#[derive(Debug)]
pub(crate) struct Addresses {
    announce: Vec<Multiaddr>,
    listeners: Vec<Socket>,
    /// The public addresses that the router forwards to the listeners.
    mapped: Vec<Socket>,
    /// The port from which relays are dialed if there is no listener, or its port cannot be used.
    pub(crate) spare_port: u16,
    /// The local IPs of connections, with the time at which each is checked again.
    interfaces: BTreeMap<IpAddr, Instant>,
    observations: BTreeMap<PeerId, Observation>,
    pub(crate) candidates: BTreeMap<Socket, Verdict>,
}

impl Addresses {
    pub(crate) fn new(announce: &[Multiaddr], random: u64) -> Self {
        let [low, high, ..] = random.to_le_bytes();
        Self {
            announce: announce.iter().filter_map(Multiaddr::without_peer).collect(),
            listeners: Vec::new(),
            mapped: Vec::new(),
            spare_port: FIRST_SHARED_PORT | u16::from_le_bytes([low, high]),
            interfaces: BTreeMap::new(),
            observations: BTreeMap::new(),
            candidates: BTreeMap::new(),
        }
    }

    pub(crate) fn set_listeners(&mut self, listeners: impl Iterator<Item = Socket>) {
        self.listeners = listeners.take(MAX_LISTENERS).collect();
        self.choose_candidates();
    }

    /// Returns the addresses that were added or removed. The evidence about them is outdated, and is dropped.
    pub(crate) fn set_mapped(&mut self, mapped: impl Iterator<Item = Socket>) -> Vec<Socket> {
        let mapped: Vec<_> = mapped.filter(|addr| is_public(addr.ip())).take(MAX_LISTENERS).collect();
        let all = self.mapped.iter().chain(&mapped).copied();
        let changed: Vec<_> = all.filter(|addr| self.mapped.contains(addr) != mapped.contains(addr)).collect();

        self.mapped = mapped;
        self.candidates.retain(|addr, _| !changed.contains(addr));
        self.choose_candidates();
        changed
    }

    /// Takes the addresses of a direct connection. Only peers that this node has chosen count as observers.
    pub(crate) fn handle_link(&mut self, cx: &Context, peer: PeerId, link: &PeerLink) {
        let Some(local) = link.local else { return };
        // A UDP socket on every address may not tell which one it has used.
        let is_new = !local.ip().is_unspecified() && !self.interfaces.contains_key(&local.ip());
        // On a machine with many IPs, a stranger could otherwise choose which ones are announced.
        if is_new && link.role == Role::Dialer && self.interfaces.len() >= MAX_LISTENERS {
            self.evict_unused_interface(cx);
        }
        if is_new && self.interfaces.len() < MAX_LISTENERS {
            self.interfaces.insert(local.ip(), cx.after(RETEST));
            for verdict in self.candidates.values_mut() {
                verdict.retest();
            }
        }

        self.observe(cx, peer, link);
        self.choose_candidates();
    }

    fn evict_unused_interface(&mut self, cx: &Context) {
        let unused = self.interfaces.iter().filter(|(ip, _)| !cx.has_connection_at(**ip));
        if let Some((&oldest, _)) = unused.min_by_key(|(_, until)| **until) {
            self.interfaces.remove(&oldest);
        }
    }

    /// Records a peer's observation. In a full table, it can replace only one from before the node moved.
    fn observe(&mut self, cx: &Context, peer: PeerId, link: &PeerLink) {
        let Some(observation) = Observation::of(link) else { return };
        if self.observations.len() >= MAX_OBSERVERS && !self.observations.contains_key(&peer) {
            let is_stale = |peer: &PeerId| {
                let claims = cx.peers.get(peer).and_then(|link| link.claims.as_ref());
                claims.is_some_and(|claims| claims.is_observation_stale)
            };
            let Some(stale) = self.observations.keys().copied().find(is_stale) else { return };
            self.observations.remove(&stale);
        }
        self.observations.insert(peer, observation);
    }

    pub(crate) fn handle_disconnected(&mut self, cx: &Context, peer: &PeerId) {
        let was_full = self.observations.len() >= MAX_OBSERVERS;
        if self.observations.remove(peer).is_some() {
            // A peer that found the table full may never identify itself again.
            if was_full {
                let mut waiting = cx.peers.iter().filter(|(peer, _)| !self.observations.contains_key(peer));
                let successor = waiting.find_map(|(peer, link)| Some((*peer, Observation::of(link)?)));
                self.observations.extend(successor);
            }
            self.choose_candidates();
        }
    }

    pub(crate) fn poll_timeout(&self) -> Option<Instant> {
        self.candidates.values().filter_map(Verdict::poll_timeout).chain(self.interfaces.values().copied()).min()
    }

    pub(crate) fn handle_timeout(&mut self, cx: &Context) {
        for verdict in self.candidates.values_mut() {
            verdict.expire(cx.now);
        }

        // A machine that moves to another network gets other addresses.
        self.interfaces.retain(|ip, until| {
            if *until <= cx.now && cx.has_connection_at(*ip) {
                *until = cx.after(RETEST);
            }
            cx.now < *until
        });
        self.choose_candidates();
    }

    /// The addresses of the listeners on each interface.
    pub(crate) fn own(&self) -> BTreeSet<Socket> {
        let mut own = BTreeSet::new();
        for listener in &self.listeners {
            let ips = self
                .interfaces
                .keys()
                .filter(|ip| listener.ip().is_unspecified() && ip.is_ipv4() == listener.is_ipv4());
            own.extend(ips.map(|ip| listener.at(*ip)));
            own.extend(Some(*listener).filter(|listener| !listener.ip().is_unspecified()));
        }
        own
    }

    /// The addresses at which an observation suggests a listener: its own port, and ports that the NAT may forward.
    fn suggested(&self, Observation { local_port, addr }: Observation) -> BTreeSet<Socket> {
        let listeners = self.listeners.iter().filter(|own| own.is_ipv4() == addr.is_ipv4() && !own.ip().is_loopback());
        let mapped = |own: &Socket| (own.port() == local_port).then_some(addr);
        let addrs = listeners.flat_map(|own| [Some(own.at(addr.ip())), mapped(own)]).flatten();
        addrs.filter(|addr| allows(Scope::Global, addr.addr)).collect()
    }

    fn choose_candidates(&mut self) {
        let mut observers: BTreeMap<Socket, usize> = BTreeMap::new();
        for addr in self.observations.values().flat_map(|observation| self.suggested(*observation)) {
            let count = observers.entry(addr).or_default();
            *count = count.saturating_add(1);
        }

        let mut observed: Vec<_> = observers.into_iter().map(|(addr, count)| (Reverse(count), addr)).collect();
        observed.sort_unstable();
        let own = self.own().into_iter().filter(|addr| is_public(addr.ip())).chain(self.mapped.iter().copied());
        let chosen: BTreeSet<Socket> =
            own.chain(observed.into_iter().take(MAX_CANDIDATES).map(|(_, addr)| addr)).collect();

        // Losing the last observer, as when a relay restarts, is no evidence against an address.
        let is_unobserved = self.observations.is_empty() && !self.listeners.is_empty();
        self.candidates
            .retain(|addr, verdict| chosen.contains(addr) || (is_unobserved && verdict.is_reachable() == Some(true)));

        for addr in chosen.into_iter().filter(|_| self.announce.is_empty()) {
            if !self.candidates.contains_key(&addr) {
                // The NAT has changed a mapping, so earlier answers may be outdated, too.
                for verdict in self.candidates.values_mut() {
                    verdict.retest();
                }
                self.candidates.insert(addr, Verdict::default());
            }
        }
    }

    /// The public addresses to announce, with the evidence for or against having one.
    pub(crate) fn public(&self) -> (Vec<Multiaddr>, Reason) {
        if !self.announce.is_empty() {
            return (self.announce.clone(), Reason::Announced);
        }
        let is_reachable =
            |(addr, verdict): &(&Socket, &Verdict)| verdict.is_reachable().unwrap_or_else(|| self.is_presumed(addr));
        let addrs: Vec<_> = self.candidates.iter().filter(is_reachable).map(|(addr, _)| *addr).collect();
        let has = |wanted| self.candidates.values().any(|verdict| verdict.is_reachable() == Some(wanted));
        let reason = match () {
            () if has(true) => Reason::DialedBack,
            () if addrs.iter().any(|addr| self.mapped.contains(addr)) => Reason::PortMapped,
            () if !addrs.is_empty() => Reason::PublicInterface,
            () if has(false) => Reason::DialBackFailed,
            () if self.listeners.is_empty() => Reason::NotListening,
            () => Reason::PrivateAddresses,
        };
        (addrs.into_iter().map(Socket::to_multiaddr).collect(), reason)
    }

    /// Whether an untested address counts as reachable. Not every server has every transport, so another one decides.
    fn is_presumed(&self, addr: &Socket) -> bool {
        let shared = self.candidates.get(&Socket::tcp(addr.addr)).filter(|_| addr.transport.is_websocket());
        if let Some(is_port_open) = shared.and_then(Verdict::is_reachable) {
            return is_port_open;
        }
        let others = self.candidates.iter().filter(|(it, _)| it.ip() == addr.ip() && it.transport != addr.transport);
        let is_own = self.is_own_ip(addr.ip()) || self.mapped.contains(addr);
        is_own && others.filter_map(|(_, verdict)| verdict.is_reachable()).max().unwrap_or(true)
    }

    /// Whether peers may need a relay to reach the node.
    ///
    /// A confirmed address of a NAT is not enough: one that filters by IP lets in the server that the node has dialed.
    pub(crate) fn needs_relays(&self) -> bool {
        let is_own = |addr: &Multiaddr| Socket::of(addr).is_some_and(|addr| self.is_own_ip(addr.ip()));
        self.announce.is_empty() && !self.public().0.iter().any(is_own)
    }

    pub(crate) fn announcement(&self, circuits: impl Iterator<Item = Multiaddr>) -> Announcement {
        let (mut public, _) = self.public();
        if self.needs_relays() {
            public.extend(circuits);
        }
        let private = self.own().into_iter().filter(|addr| !is_public(addr.ip())).map(Socket::to_multiaddr);
        let own_ips: BTreeSet<IpAddr> = self.observations.values().map(|observation| observation.addr.ip()).collect();
        Announcement {
            public,
            private: private.collect(),
            own_ips: own_ips.into_iter().filter(|ip| is_public(*ip)).collect(),
        }
    }

    pub(crate) fn traversal(&self, announcement: Announcement) -> Box<dyn Traversal> {
        if self.announce.is_empty() { Box::new(WithSpareAddrs(announcement)) } else { Box::new(announcement) }
    }

    /// Whether an interface or a listener has this IP.
    pub(crate) fn is_own_ip(&self, ip: IpAddr) -> bool {
        self.interfaces.contains_key(&ip) || self.listeners.iter().any(|listener| listener.ip() == ip)
    }

    pub(crate) fn is_observed(&self) -> bool {
        !self.observations.is_empty()
    }

    /// Whether two observers see different ports for one local port.
    pub(crate) fn is_symmetric(&self) -> bool {
        let mut seen = BTreeMap::new();
        let mut shared = self.observations.values().filter(|observation| self.is_shared(observation.local_port));
        shared.any(|Observation { local_port, addr }| {
            *seen.entry((local_port, addr.ip())).or_insert(addr.port()) != addr.port()
        })
    }

    pub(crate) fn listens_on(&self, port: (Transport, u16)) -> bool {
        self.listeners.iter().any(|listener| listener.port() == port)
    }

    /// The QUIC listener from which a connection at `local` would be dialed now, unless it has that port.
    pub(crate) fn unused_listener(&self, local: Socket) -> Option<Socket> {
        if local.transport != Transport::Quic || self.listens_on(local.port()) {
            return None;
        }
        let fits = |own: &Socket| own.ip() == local.ip() || own.ip().is_unspecified() || local.ip().is_unspecified();
        self.listeners
            .iter()
            .copied()
            .filter(|own| own.transport == Transport::Quic && own.is_ipv4() == local.is_ipv4())
            .find(fits)
    }

    /// Whether further sockets can connect from a local port.
    fn is_shared(&self, port: (Transport, u16)) -> bool {
        port == (Transport::Tcp, self.spare_port) || self.listens_on(port)
    }

    /// Whether the node can take part in a punch, or test an address, of this transport.
    pub(crate) fn has(&self, transport: Transport) -> bool {
        let listens = || self.listeners.iter().any(|listener| listener.transport == transport);
        transport == Transport::Tcp || (transport == Transport::Quic && listens())
    }

    /// The TCP port from which relays are dialed.
    pub(crate) fn shared_port(&self) -> u16 {
        self.listeners
            .iter()
            .filter_map(|listener| listener.only(Transport::Tcp))
            .min_by_key(|listener| listener.ip().is_loopback())
            .map_or(self.spare_port, |listener| listener.port())
    }

    /// Whether `relay` was dialed from the spare port, but the listener's is the better one for a punch.
    ///
    /// Only a listener can accept a peer behind a symmetric NAT. Its public port is a guess, which is good if the own
    /// NAT has kept the spare port.
    fn prefers_listener(&self, relay: &PeerLink) -> bool {
        let is_spare = |socket: Socket| socket.port() == (Transport::Tcp, self.spare_port);
        let has_listener = self.shared_port() != self.spare_port;
        has_listener && relay.local.is_some_and(is_spare) && relay.observed().is_some_and(is_spare)
    }

    /// The local TCP port and the addresses for a punch with a peer of `scope` behind `relay`, the likeliest first.
    ///
    /// One observer suffices here, because a wrong address only makes the punch fail.
    pub(crate) fn for_punch(&self, relay: &PeerLink, scope: Scope, is_first_try: bool) -> (u16, Vec<Socket>) {
        let skips_spare_port = is_first_try && self.prefers_listener(relay);
        let shared = relay.local.filter(|local| self.is_shared(local.port()) && !skips_spare_port);
        let tcp = shared.and_then(|local| local.only(Transport::Tcp));
        let port = tcp.map_or_else(|| self.shared_port(), |local| local.port());
        let mut addrs = Vec::new();
        if let (Some(local), Some(addr)) = (relay.local, relay.observed()) {
            let from = Socket::tcp(SocketAddr::new(local.ip(), port));
            // Over QUIC, every dial leaves from the listener, so any peer's observation counts.
            let others = self.observations.values().filter(|it| it.addr.transport == Transport::Quic);
            let others = others.filter(|it| it.addr.ip() == addr.ip() && self.is_shared(it.local_port));
            addrs.extend(shared.map(|_| addr).into_iter().chain(others.map(|it| it.addr).take(1)));
            // Most NATs keep the local port if they can.
            addrs.extend(tcp.is_none().then(|| from.at(addr.ip())));
            addrs.extend(self.suggested(Observation { local_port: local.port(), addr }));
            addrs.push(from);
        }
        addrs.extend(self.public().0.iter().filter_map(Socket::of).chain(self.own()));
        let mut named = BTreeSet::new();
        addrs.retain(|addr| allows(scope, addr.addr) && self.has(addr.transport) && named.insert(*addr));
        let mut addrs = alternate_families(addrs, |addr| addr.transport == Transport::Quic);
        addrs.truncate(MAX_PUNCH_ADDRS);
        (port, addrs)
    }

    /// Whether `addr` leads to this node itself.
    pub(crate) fn is_own(&self, addr: Socket) -> bool {
        self.own().contains(&addr)
            || self.mapped.contains(&addr)
            || self.observations.values().any(|observation| observation.addr == addr)
            || self.announce.iter().any(|announced| Socket::of(announced) == Some(addr))
    }
}
