//! Where each host is, and the tables of the routers.

pub(crate) mod nat_pmp;

use std::{
    collections::BTreeMap,
    net::{IpAddr, SocketAddr},
    sync::{Arc, Weak},
    time::Duration,
};

use septa_core::{Instant, multiaddr::Transport};

use super::{
    Filtering, Mapping, NatOptions, Router,
    addresses::{Addresses, Owner},
};
use crate::{
    ids::{Alias, HostId, host_at, private_ip},
    socket::Wire,
};

/// The first of the public ports that routers choose themselves.
const FIRST_PORT: u16 = 1024;

#[derive(Clone, Copy, PartialEq, Eq)]
enum Place {
    Public,
    Behind(Router),
}

/// A port at one address of a host.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Inner {
    host: HostId,
    alias: Alias,
    port: u16,
}

impl Inner {
    pub(super) fn new(host: HostId, local: SocketAddr) -> Self {
        let alias = Owner::of(local.ip()).map_or(Alias::Original, |(_, alias)| alias);
        Self { host, alias, port: local.port() }
    }
}

/// When a packet passes a router, and its kind.
type Packet = (Instant, Transport);

#[derive(Default)]
pub(crate) struct Topology {
    pub(crate) addresses: Addresses,
    places: BTreeMap<HostId, Place>,
    /// The tables for TCP and for UDP.
    routers: Vec<[Table; 2]>,
}

struct Table {
    options: NatOptions,
    first_host: Option<HostId>,
    flows: Vec<Flow>,
    has_nat_pmp: bool,
    leases: Vec<nat_pmp::Lease>,
    last_port: u16,
}

/// The packets between a port of a host and one destination.
struct Flow {
    inner: Inner,
    port: u16,
    remote: SocketAddr,
    /// When it expires if it has no connection.
    until: Instant,
    wire: Weak<Wire>,
}

impl Topology {
    pub(crate) fn make_public(&mut self, host: HostId) -> IpAddr {
        self.places.insert(host, Place::Public);
        Owner::Host(host).public_ip(Alias::Original)
    }

    pub(crate) fn add_router(&mut self, options: NatOptions, hosts: &[HostId]) -> Router {
        let router = Router(u16::try_from(self.routers.len()).expect("a simulation has at most 65,536 routers"));
        let table = || Table {
            options,
            first_host: hosts.first().copied(),
            flows: Vec::new(),
            has_nat_pmp: true,
            leases: Vec::new(),
            last_port: FIRST_PORT,
        };
        self.routers.push([table(), table()]);
        self.places.extend(hosts.iter().map(|host| (*host, Place::Behind(router))));
        router
    }

    /// Removes all leases and flows, and returns the connection of each flow, if it has one.
    pub(crate) fn restart(&mut self, router: Router) -> Vec<Option<Arc<Wire>>> {
        let mut wires = Vec::new();
        for table in self.routers.get_mut(usize::from(router.0)).into_iter().flatten() {
            table.leases.clear();
            wires.extend(table.flows.drain(..).map(|flow| flow.wire.upgrade()));
        }
        wires
    }

    /// Whether a dial leaves or enters the plain private network, or a fault has changed an address of either end.
    pub(crate) fn is_involved(&self, host: HostId, remote: IpAddr) -> bool {
        let is_special = |host| self.places.contains_key(&host) || self.addresses.changed_at(host).is_some();
        is_special(host) || host_at(remote).is_some_and(is_special)
    }

    /// Returns the owner of the address at which other networks see a host.
    pub(crate) fn outermost(&self, host: HostId) -> Owner {
        match self.places.get(&host) {
            Some(Place::Behind(router)) => Owner::Router(*router),
            _ => Owner::Host(host),
        }
    }

    /// The default source address of a host.
    pub(crate) fn own_ip(&self, host: HostId, is_ipv6: bool) -> IpAddr {
        self.ip(host, self.addresses.default_source(Owner::Host(host)), is_ipv6)
    }

    /// Iterates over the addresses of a host's interface.
    pub(crate) fn own_ips(&self, host: HostId) -> impl Iterator<Item = IpAddr> {
        let aliases = self.addresses.aliases(Owner::Host(host)).iter();
        aliases.flat_map(move |alias| [false, true].map(|is_ipv6| self.ip(host, *alias, is_ipv6)))
    }

    pub(crate) fn is_own(&self, host: HostId, ip: IpAddr) -> bool {
        self.own_ips(host).any(|own| own == ip)
    }

    /// Whether a host can bind this address. Its original one always counts, because that is where a program which
    /// restarts during a `new-ip` is told to listen.
    pub(crate) fn can_bind(&self, host: HostId, ip: IpAddr) -> bool {
        self.is_own(host, ip) || ip == self.ip(host, Alias::Original, ip.is_ipv6())
    }

    fn ip(&self, host: HostId, alias: Alias, is_ipv6: bool) -> IpAddr {
        let is_public = self.places.get(&host) == Some(&Place::Public) && !is_ipv6;
        if is_public { Owner::Host(host).public_ip(alias) } else { private_ip(host, alias, is_ipv6) }
    }

    fn table(&mut self, host: HostId, (now, transport): Packet) -> Option<(Router, &mut Table)> {
        let Some(Place::Behind(router)) = self.places.get(&host) else { return None };
        let table = &mut self.routers.get_mut(usize::from(router.0))?[usize::from(transport == Transport::Quic)];
        table.flows.retain(|flow| now < flow.until || flow.wire.strong_count() > 0);
        table.leases.retain(|lease| now < lease.until);
        Some((*router, table))
    }

    /// Sends a packet out. Returns its source as the destination sees it.
    pub(crate) fn send(
        &mut self,
        packet @ (now, _): Packet,
        (host, local): (HostId, SocketAddr),
        remote: SocketAddr,
    ) -> SocketAddr {
        let is_private = remote.ip().is_loopback() || host_at(remote.ip()).is_some();
        let Some((router, table)) = self.table(host, packet).filter(|_| !is_private) else { return local };

        let port = table.map(now, Inner::new(host, local), remote);
        let router = Owner::Router(router);
        SocketAddr::new(router.public_ip(self.addresses.default_source(router)), port)
    }

    /// Returns the host and its own address at which a packet arrives. `None` if it is dropped.
    pub(crate) fn receive(
        &mut self,
        packet @ (now, _): Packet,
        (from, source): (HostId, SocketAddr),
        remote: SocketAddr,
    ) -> Option<(HostId, SocketAddr)> {
        let place = self.places.get(&from).copied();
        if remote.ip().is_loopback() {
            return Some((from, remote));
        }
        if self.addresses.is_vacant(remote.ip()) {
            return None;
        }
        if let Some(to) = host_at(remote.ip()) {
            return (self.places.get(&to).copied() == place && place != Some(Place::Public)).then_some((to, remote));
        }

        let (owner, _) = Owner::of(remote.ip())?;
        match (owner, place?) {
            (Owner::Host(to), _) => (self.places.get(&to) == Some(&Place::Public)).then_some((to, remote)),
            // Like most, these routers do not turn a packet from inside around.
            (Owner::Router(router), place) if place != Place::Behind(router) => {
                let first = self.routers.get(usize::from(router.0))?[0].first_host?;
                let Inner { host, alias, port } = self.table(first, packet)?.1.admit(now, remote.port(), source)?;
                Some((host, SocketAddr::new(private_ip(host, alias, false), port)))
            }
            _ => None,
        }
    }

    /// Ties the flow of a host to its connection, and returns how long that can be idle.
    pub(super) fn attach(
        &mut self,
        now: Instant,
        inner: Inner,
        remote: SocketAddr,
        wire: &Arc<Wire>,
    ) -> Option<Duration> {
        let (_, table) = self.table(inner.host, (now, Transport::Tcp))?;
        let flow = table.flows.iter_mut().find(|flow| (flow.inner, flow.remote) == (inner, remote))?;
        flow.wire = Arc::downgrade(wire);
        Some(table.options.lifetime)
    }
}

impl Table {
    fn map(&mut self, now: Instant, inner: Inner, remote: SocketAddr) -> u16 {
        let is_shared = |flow: &&Flow| {
            flow.inner == inner && (flow.remote == remote || self.options.mapping != Mapping::PerDestination)
        };
        let port = match self.flows.iter().find(is_shared) {
            Some(flow) => flow.port,
            None if self.options.mapping == Mapping::KeepPort && self.is_free(inner.port, inner) => inner.port,
            None => loop {
                self.last_port = self.last_port.checked_add(1).unwrap_or(FIRST_PORT);
                if self.is_free(self.last_port, inner) {
                    break self.last_port;
                }
            },
        };
        self.note(now, inner, port, remote);
        port
    }

    fn is_free(&self, port: u16, inner: Inner) -> bool {
        self.flows.iter().all(|flow| flow.port != port) && self.forwarded(port).is_none_or(|owner| owner == inner)
    }

    fn forwarded(&self, port: u16) -> Option<Inner> {
        if let Some(lease) = self.leases.iter().find(|lease| lease.port == port) {
            return Some(lease.inner);
        }
        let host = self.first_host.filter(|_| self.options.forwarded == Some(port))?;
        Some(Inner { host, alias: Alias::Original, port })
    }

    fn admit(&mut self, now: Instant, port: u16, source: SocketAddr) -> Option<Inner> {
        let lets_in = |flow: &&Flow| match self.options.filtering {
            Filtering::Open => true,
            Filtering::Address => flow.remote.ip() == source.ip(),
            Filtering::AddressAndPort => flow.remote == source,
        };
        let mapped = self.flows.iter().filter(|flow| flow.port == port).find(lets_in).map(|flow| flow.inner);
        let inner = mapped.or(self.forwarded(port))?;
        self.note(now, inner, port, source);
        Some(inner)
    }

    fn note(&mut self, now: Instant, inner: Inner, port: u16, remote: SocketAddr) {
        let until = now.saturating_add(self.options.lifetime);
        match self.flows.iter_mut().find(|flow| (flow.inner, flow.port, flow.remote) == (inner, port, remote)) {
            Some(flow) => flow.until = until,
            None => self.flows.push(Flow { inner, port, remote, until, wire: Weak::new() }),
        }
    }
}
