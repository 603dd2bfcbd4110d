//! Hosts, listeners and connections of the simulated network.

mod datagrams;
mod faults;
mod paths;
pub(crate) mod ports;

use std::{
    collections::{BTreeMap, BTreeSet},
    io,
    net::{IpAddr, Ipv4Addr, SocketAddr},
    sync::{Arc, Mutex, PoisonError, Weak},
    task::Waker,
};

use septa_core::{Instant, Seed};

pub(crate) use self::faults::{Held, Stall};
use self::ports::{Bound, Ports};
use crate::{
    event::Event,
    growth,
    ids::{HostId, host_at, ip_of},
    link::{LinkOptions, Throttle, Unevenness},
    nat::{sockets::Sockets, topology::Topology},
    pipe::{Common, Pipe},
    plan::DialFault,
    rng::LazyRng,
    schedule::Schedule,
    sink::Sink,
    socket::{Direction, Endpoint, Wire},
};

/// The least capacity of a plain connection. Programs rely on Linux's buffers, as when both ends write before they read.
const MIN_PLAIN_CAPACITY: usize = 64 * 1024;

pub(crate) struct Network {
    /// True time, which all data in transit uses, unlike the clocks of hosts.
    schedule: Arc<Schedule>,
    pub(crate) sink: Arc<Sink>,
    state: Mutex<State>,
    topology: Mutex<Topology>,
    sockets: Mutex<Sockets>,
}

struct State {
    seed: Seed,
    /// The settings of new connections.
    common: Arc<Common>,
    ports: Ports,
    names: BTreeMap<String, Vec<IpAddr>>,
    txt: BTreeMap<String, Vec<String>>,
    connections: Vec<Connection>,
    last_connection: u64,
    is_cut: bool,
    /// The processes whose machine has no power. It answers nothing.
    powered_off: BTreeSet<HostId>,
    /// Blocked directions between hosts, one entry for each fault.
    stalls: Vec<Stall>,
    /// Faults that prevent dials to a host, one entry for each fault.
    dial_faults: Vec<(HostId, DialFault)>,
    /// The hosts with a slow link, by the ID of the fault.
    throttles: BTreeMap<u64, (HostId, Throttle)>,
    /// Dials that are blocked by stalls, in the order in which they were blocked.
    held_dials: BTreeMap<u64, Waker>,
    last_held_dial: u64,
    /// When each direction with a limited bandwidth has sent its datagrams.
    lines_free: BTreeMap<(HostId, HostId), Instant>,
    /// The randomness of dials and datagrams.
    rng: LazyRng,
}

/// A connection between two hosts.
struct Connection {
    dialer: HostId,
    listener: HostId,
    wire: Weak<Wire>,
}

/// How a connection begins.
#[derive(Clone, Copy)]
pub(crate) struct Opening {
    /// The listener resets it at once.
    pub(crate) is_reset: bool,
    /// At least one end is a [plain socket](crate::plain).
    pub(crate) is_plain: bool,
}

impl Network {
    pub(crate) fn new(schedule: Arc<Schedule>, sink: Arc<Sink>, mut seed: Seed) -> Self {
        let rng = LazyRng::new(seed.child("dials"));
        let (options, unevenness) = Default::default();
        let common = Common { schedule: schedule.clone(), sink: sink.clone(), options, unevenness };
        let state = State {
            seed,
            common: Arc::new(common),
            ports: Ports::default(),
            names: BTreeMap::new(),
            txt: BTreeMap::new(),
            connections: Vec::new(),
            last_connection: 0,
            is_cut: false,
            powered_off: BTreeSet::new(),
            stalls: Vec::new(),
            dial_faults: Vec::new(),
            throttles: BTreeMap::new(),
            held_dials: BTreeMap::new(),
            last_held_dial: 0,
            lines_free: BTreeMap::new(),
            rng,
        };
        Self { schedule, sink, state: Mutex::new(state), topology: Mutex::default(), sockets: Mutex::default() }
    }

    pub(crate) fn schedule(&self) -> &Schedule {
        &self.schedule
    }

    /// True time.
    pub(crate) fn now(&self) -> Instant {
        self.schedule.now()
    }

    pub(crate) fn set_options(&self, options: LinkOptions) {
        let common =
            Common { schedule: self.schedule.clone(), sink: self.sink.clone(), options, unevenness: self.unevenness() };
        self.lock(|state| state.common = Arc::new(common));
    }

    pub(crate) fn unevenness(&self) -> Arc<Unevenness> {
        self.lock(|state| state.common.unevenness.clone())
    }

    pub(crate) fn add_name(&self, name: &str, addrs: Vec<IpAddr>) {
        self.lock(|state| state.names.insert(name.to_owned(), addrs));
    }

    pub(crate) fn resolve(&self, name: &str, port: u16) -> io::Result<Vec<SocketAddr>> {
        let addrs = match name.parse() {
            Ok(ip) => Some(vec![ip]),
            Err(_) => self.lock(|state| state.names.get(name).cloned()),
        };
        let addrs = addrs.ok_or(io::ErrorKind::NotFound)?;
        Ok(addrs.into_iter().map(|ip| SocketAddr::new(ip, port)).collect())
    }

    /// Returns the addresses of a name. Parsers of URLs and resolvers change its case.
    pub(crate) fn addresses_of(&self, name: &str) -> Option<Vec<IpAddr>> {
        self.lock(|state| {
            let similar = || Some(state.names.iter().find(|(other, _)| other.eq_ignore_ascii_case(name))?.1);
            state.names.get(name).or_else(similar).cloned()
        })
    }

    pub(crate) fn add_txt(&self, name: &str, records: Vec<String>) {
        self.lock(|state| state.txt.insert(name.to_owned(), records));
    }

    pub(crate) fn resolve_txt(&self, name: &str) -> io::Result<Vec<String>> {
        self.lock(|state| state.txt.get(name).cloned()).ok_or_else(|| io::ErrorKind::NotFound.into())
    }

    /// The directions from one host to another, on all connections.
    pub(crate) fn between(&self, from: HostId, to: HostId) -> Vec<Direction> {
        self.directions(|way| way == (from, to))
    }

    /// The directions whose sending and receiving host `which` selects, on all connections.
    fn directions(&self, which: impl Fn((HostId, HostId)) -> bool) -> Vec<Direction> {
        self.lock(|state| {
            state.connections.retain(|between| between.wire.strong_count() > 0);
            let mut directions = Vec::new();
            for Connection { dialer, listener, wire } in &state.connections {
                if which((*dialer, *listener)) {
                    directions.extend(wire.upgrade().map(Wire::there));
                }
                if which((*listener, *dialer)) {
                    directions.extend(wire.upgrade().map(Wire::back));
                }
            }
            directions
        })
    }

    /// Makes the next `count` accepts on `addr` fail with `kind`. False if there is no listener.
    pub(crate) fn fail_accepts(&self, addr: SocketAddr, kind: io::ErrorKind, count: usize) -> bool {
        let accepting = self.lock(|state| {
            let host = host_at(addr.ip())?;
            let listening = state.ports.listener_at(host, addr)?;
            listening.errors.extend(std::iter::repeat_n(kind, count));
            Some(listening.waker.take())
        });
        accepting.inspect(|waker| waker.iter().for_each(Waker::wake_by_ref)).is_some()
    }

    pub(crate) fn check_bindable(&self, host: HostId, ip: IpAddr) -> io::Result<()> {
        let is_own = ip.is_unspecified() || ip.is_loopback() || self.topology(|topology| topology.can_bind(host, ip));
        if is_own { Ok(()) } else { Err(io::ErrorKind::AddrNotAvailable.into()) }
    }

    /// Returns the address from which a host sends to `remote` by default.
    pub(crate) fn source_for(&self, host: HostId, remote: IpAddr) -> IpAddr {
        match remote {
            IpAddr::V4(ip) if ip.is_loopback() => Ipv4Addr::LOCALHOST.into(),
            IpAddr::V6(ip) if ip.is_loopback() => remote,
            _ => self.topology(|topology| topology.own_ip(host, remote.is_ipv6())),
        }
    }

    /// The host with an address, as seen from another host.
    pub(crate) fn host_of(&self, host: HostId, ip: IpAddr) -> Option<HostId> {
        if ip.is_loopback() { Some(host) } else { host_at(ip) }
    }

    /// When a dial or datagram that starts now arrives.
    pub(crate) fn draw_arrival(&self, from: HostId, to: HostId) -> Instant {
        self.now().saturating_add(self.lock(|state| state.common.draw_latency(from, to, &mut state.rng)))
    }

    /// Counts the connections of a host as lost.
    pub(crate) fn lose_connections_of(&self, host: HostId) {
        self.directions(|(from, _)| from == host).iter().for_each(Direction::count_as_lost);
    }

    /// Whether there is a listener with room for another connection.
    pub(crate) fn is_accepting(&self, to: HostId, remote: SocketAddr) -> bool {
        self.lock(|state| state.is_accepting(to, remote))
    }

    pub(crate) fn has_plain_listener(&self, to: HostId, remote: SocketAddr) -> bool {
        self.lock(|state| state.has_plain_listener(to, remote))
    }

    /// Creates a connection. If the listener's queue is full, the listener resets it.
    pub(crate) fn connect(
        &self,
        (host, to): (HostId, HostId),
        plain_local: Option<&SocketAddr>,
        remote: SocketAddr,
        is_full: bool,
    ) -> io::Result<Endpoint> {
        let (near, far, waker) = self.lock(|state| {
            if !state.is_accepting(to, remote) {
                return Err(io::Error::from(io::ErrorKind::ConnectionRefused));
            }
            let local_ip = if remote.ip().is_loopback() { remote.ip() } else { ip_of(host, remote.is_ipv6()) };
            let local = match plain_local {
                Some(local) => *local,
                None => SocketAddr::new(local_ip, state.ports.free_port(host)?),
            };
            let is_plain = plain_local.is_some() || state.has_plain_listener(to, remote);
            let (_, near, far) = state.pair(self, (host, local), (to, remote), Opening { is_reset: is_full, is_plain });
            let listening = state.listener_for(to, remote).filter(|_| !is_full);
            match listening {
                Some(listening) => {
                    listening.backlog.push_back(far);
                    Ok((near, None, listening.waker.take()))
                }
                None => Ok((near, Some(far), None)),
            }
        })?;
        // Both happen after the lock is released.
        drop(far);
        waker.into_iter().for_each(Waker::wake);
        Ok(near)
    }

    pub(crate) fn forward_port(&self, port: u16) {
        self.lock(|state| state.ports.forwarded = Some(port));
    }

    /// Returns the local address of a dial. Port 0 in `from` stands for a free one.
    pub(crate) fn bind(&self, host: HostId, from: SocketAddr, remote: SocketAddr) -> io::Result<SocketAddr> {
        let port = from.port();
        let own = self.topology(|topology| {
            let is_chosen = from.is_ipv6() == remote.is_ipv6() && topology.is_own(host, from.ip());
            if is_chosen { from.ip() } else { topology.own_ip(host, remote.is_ipv6()) }
        });
        let ip = if remote.ip().is_loopback() { remote.ip() } else { own };
        self.lock(|state| match state.ports.listener_at(host, SocketAddr::new(ip, port)) {
            Some(listening) if !listening.binding.reuses_port => Err(io::ErrorKind::AddrInUse.into()),
            _ => Ok(SocketAddr::new(ip, if port == 0 { state.ports.free_port(host)? } else { port })),
        })
    }

    /// Creates a connection whose sockets the caller hands out.
    pub(crate) fn pair(
        &self,
        from: (HostId, SocketAddr),
        to: (HostId, SocketAddr),
        opening: Opening,
    ) -> (Arc<Wire>, Endpoint, Endpoint) {
        self.lock(|state| state.pair(self, from, to, opening))
    }

    /// Queues a socket at the listener of its address, which must exist.
    pub(crate) fn offer(&self, host: HostId, socket: Endpoint) {
        let waker = self.lock(|state| {
            let listening = state.listener_for(host, socket.local)?;
            listening.backlog.push_back(socket);
            listening.waker.take()
        });
        waker.into_iter().for_each(Waker::wake);
    }

    pub(crate) fn ports<T>(&self, f: impl FnOnce(&mut Ports) -> T) -> T {
        self.lock(|state| f(&mut state.ports))
    }

    pub(crate) fn topology<T>(&self, f: impl FnOnce(&mut Topology) -> T) -> T {
        f(&mut self.topology.lock().unwrap_or_else(PoisonError::into_inner))
    }

    pub(crate) fn sockets<T>(&self, f: impl FnOnce(&mut Sockets) -> T) -> T {
        f(&mut self.sockets.lock().unwrap_or_else(PoisonError::into_inner))
    }

    fn lock<T>(&self, f: impl FnOnce(&mut State) -> T) -> T {
        f(&mut self.state.lock().unwrap_or_else(PoisonError::into_inner))
    }
}

impl State {
    fn is_accepting(&mut self, to: HostId, remote: SocketAddr) -> bool {
        self.listener_for(to, remote).is_some_and(|listening| listening.has_room())
    }

    fn has_plain_listener(&mut self, to: HostId, remote: SocketAddr) -> bool {
        self.listener_for(to, remote).is_some_and(|listening| listening.is_plain)
    }

    fn listener_for(&mut self, to: HostId, remote: SocketAddr) -> Option<&mut Bound> {
        self.ports.listener_for(to, remote, (self.last_connection / 2) as usize)
    }

    fn pair(
        &mut self,
        network: &Network,
        (from, local): (HostId, SocketAddr),
        (to, remote): (HostId, SocketAddr),
        Opening { is_reset, is_plain }: Opening,
    ) -> (Arc<Wire>, Endpoint, Endpoint) {
        self.last_connection += 2;
        self.ports.reached.extend([from, to]);
        let is_loopback = is_plain && from == to;
        let common = if is_plain { self.plain_link(is_loopback) } else { self.common.clone() };
        let there = self.pipe(common.clone(), (from, to), is_loopback);
        let mut back = self.pipe(common, (to, from), is_loopback);
        let id = self.last_connection;
        if is_reset {
            back.reset(network.now());
        }
        let wire = Wire::new(network.sink.clone(), id, there, back);
        self.connections.retain(|between| between.wire.strong_count() > 0);
        // Faults find their connections in this list.
        if !is_loopback {
            growth::make_room(&mut self.connections);
            self.connections.push(Connection { dialer: from, listener: to, wire: Arc::downgrade(&wire) });
        }
        network.sink.emit(Event::Connected {
            socket: id,
            dialer: from,
            listener: to,
            ports: [local.port(), remote.port()],
            is_plain,
        });
        let (near, far) = wire.endpoints(local, remote);
        (wire, near, far)
    }

    fn plain_link(&self, is_loopback: bool) -> Arc<Common> {
        let mut options = if is_loopback { LinkOptions::default() } else { self.common.options };
        options.capacity = options.capacity.max(MIN_PLAIN_CAPACITY);
        Arc::new(Common { options, ..Common::clone(&self.common) })
    }

    fn pipe(&mut self, common: Arc<Common>, (from, to): (HostId, HostId), is_loopback: bool) -> Pipe {
        let mut pipe = Pipe::new(common, (from, to), LazyRng::new(self.seed.child("pipe")));
        if is_loopback {
            return pipe;
        }
        if self.is_cut {
            pipe.stall(None);
        }
        for stall in self.stalls.iter().filter(|stall| stall.cuts_tcp(from, to)) {
            pipe.stall(Some(stall.why));
        }
        pipe.throttle(self.throttle(from, to));
        pipe
    }
}
