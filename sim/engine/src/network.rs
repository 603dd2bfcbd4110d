//! Hosts, listeners and connections of the simulated network.

mod datagrams;
mod faults;
mod paths;

use std::{
    collections::{BTreeMap, VecDeque},
    io,
    net::{IpAddr, SocketAddr},
    sync::{Arc, Mutex, PoisonError, Weak},
    task::{Context, Poll, Waker},
};

use septa_core::{Instant, Seed};
use septa_driver::runtime::Socket;

pub(crate) use self::faults::{Held, Stall};
use crate::{
    acceptor::SimAcceptor,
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
    socket::{Direction, Wire},
};

/// Maximum number of connections that wait for an accept, per listener; further ones are refused.
const BACKLOG: usize = 128;
/// The first of the ports that are chosen when port 0 is requested.
pub(crate) const FIRST_FREE_PORT: u16 = 49152;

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
    listeners: BTreeMap<Port, Listening>,
    /// The port that leads to any listener of a host.
    forwarded_port: Option<u16>,
    names: BTreeMap<String, Vec<IpAddr>>,
    txt: BTreeMap<String, Vec<String>>,
    next_port: BTreeMap<HostId, u16>,
    connections: Vec<Connection>,
    last_connection: u64,
    is_cut: bool,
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

#[derive(Default)]
struct Listening {
    bound: Option<IpAddr>,
    /// Whether dials can begin at its port.
    is_shared: bool,
    backlog: VecDeque<Socket>,
    errors: VecDeque<io::ErrorKind>,
    waker: Option<Waker>,
}

impl Network {
    pub(crate) fn new(schedule: Arc<Schedule>, sink: Arc<Sink>, mut seed: Seed) -> Self {
        let rng = LazyRng::new(seed.child("dials"));
        let (options, unevenness) = Default::default();
        let common = Common { schedule: schedule.clone(), sink: sink.clone(), options, unevenness };
        let state = State {
            seed,
            common: Arc::new(common),
            listeners: BTreeMap::new(),
            forwarded_port: None,
            names: BTreeMap::new(),
            txt: BTreeMap::new(),
            next_port: BTreeMap::new(),
            connections: Vec::new(),
            last_connection: 0,
            is_cut: false,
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
            let listening = state.listeners.get_mut(&port_of(host, addr))?;
            listening.errors.extend(std::iter::repeat_n(kind, count));
            Some(listening.waker.take())
        });
        accepting.inspect(|waker| waker.iter().for_each(Waker::wake_by_ref)).is_some()
    }

    pub(crate) fn listen(self: &Arc<Self>, host: HostId, addr: SocketAddr) -> io::Result<SimAcceptor> {
        let ip = addr.ip();
        let own = ip.is_unspecified() || ip.is_loopback() || self.topology(|topology| topology.can_bind(host, ip));
        if !own {
            return Err(io::ErrorKind::AddrNotAvailable.into());
        }
        let port = self.lock(|state| {
            let port = if addr.port() == 0 { state.free_port(host)? } else { addr.port() };
            let place = port_of(host, SocketAddr::new(ip, port));
            if state.listeners.contains_key(&place) {
                return Err(io::Error::from(io::ErrorKind::AddrInUse));
            }
            state.listeners.insert(place, Listening { bound: Some(ip), ..Listening::default() });
            Ok(port)
        })?;
        Ok(SimAcceptor::new(self.clone(), host, SocketAddr::new(ip, port)))
    }

    pub(crate) fn poll_accept(
        &self,
        host: HostId,
        local: SocketAddr,
        cx: &mut Context<'_>,
    ) -> Poll<io::Result<Socket>> {
        self.lock(|state| {
            let Some(listening) = state.listeners.get_mut(&port_of(host, local)) else {
                return Poll::Ready(Err(io::ErrorKind::NotConnected.into()));
            };
            if let Some(kind) = listening.errors.pop_front() {
                return Poll::Ready(Err(kind.into()));
            }
            match listening.backlog.pop_front() {
                Some(socket) => Poll::Ready(Ok(socket)),
                None => {
                    // Listeners usually wait, and an empty queue would keep its memory.
                    listening.backlog = VecDeque::new();
                    listening.waker = Some(cx.waker().clone());
                    Poll::Pending
                }
            }
        })
    }

    pub(crate) fn unlisten(&self, host: HostId, local: SocketAddr) {
        // Waiting connections are dropped after the lock is released.
        drop(self.lock(|state| state.listeners.remove(&port_of(host, local))));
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

    /// Creates a connection. If the listener's queue is full, the listener resets it.
    pub(crate) fn connect(
        &self,
        (host, to): (HostId, HostId),
        remote: SocketAddr,
        is_full: bool,
    ) -> io::Result<Socket> {
        let (near, far, waker) = self.lock(|state| {
            if !state.is_accepting(to, remote) {
                return Err(io::Error::from(io::ErrorKind::ConnectionRefused));
            }
            let local_ip = if remote.ip().is_loopback() { remote.ip() } else { ip_of(host, remote.is_ipv6()) };
            let local = SocketAddr::new(local_ip, state.free_port(host)?);
            let (_, near, far) = state.pair(self, (host, local), (to, remote), is_full);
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
        self.lock(|state| state.forwarded_port = Some(port));
    }

    pub(crate) fn share_port(&self, host: HostId, local: SocketAddr) {
        self.lock(|state| {
            _ = state.listeners.entry(port_of(host, local)).and_modify(|listening| listening.is_shared = true)
        });
    }

    /// Returns the local address of a dial. Port 0 in `from` stands for a free one.
    pub(crate) fn bind(&self, host: HostId, from: SocketAddr, remote: SocketAddr) -> io::Result<SocketAddr> {
        let port = from.port();
        let own = self.topology(|topology| {
            let is_chosen = from.is_ipv6() == remote.is_ipv6() && topology.is_own(host, from.ip());
            if is_chosen { from.ip() } else { topology.own_ip(host, remote.is_ipv6()) }
        });
        let ip = if remote.ip().is_loopback() { remote.ip() } else { own };
        self.lock(|state| match state.listeners.get(&(host, port, remote.is_ipv6())) {
            Some(listening) if !listening.is_shared => Err(io::ErrorKind::AddrInUse.into()),
            _ => Ok(SocketAddr::new(ip, if port == 0 { state.free_port(host)? } else { port })),
        })
    }

    /// Creates a connection whose sockets the caller hands out.
    pub(crate) fn pair(
        &self,
        from: (HostId, SocketAddr),
        to: (HostId, SocketAddr),
        is_reset: bool,
    ) -> (Arc<Wire>, Socket, Socket) {
        self.lock(|state| state.pair(self, from, to, is_reset))
    }

    /// Queues a socket at the listener of its address, which must exist.
    pub(crate) fn offer(&self, host: HostId, socket: Socket) {
        let waker = self.lock(|state| {
            let listening = state.listener_for(host, socket.local)?;
            listening.backlog.push_back(socket);
            listening.waker.take()
        });
        waker.into_iter().for_each(Waker::wake);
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
        self.listener_for(to, remote).is_some_and(|listening| listening.backlog.len() < BACKLOG)
    }

    /// Returns the listener that a dial of `remote` reaches.
    fn listener_for(&mut self, to: HostId, remote: SocketAddr) -> Option<&mut Listening> {
        let port = port_of(to, remote);
        let bound = self.listeners.get(&port).and_then(|listening| listening.bound);
        if bound.is_some_and(|ip| ip == remote.ip() || ip.is_unspecified()) {
            return self.listeners.get_mut(&port);
        }
        if self.forwarded_port != Some(remote.port()) {
            return None;
        }
        let (_, first) = self.listeners.range_mut((to, 0, false)..=(to, u16::MAX, true)).next()?;
        Some(first)
    }

    fn free_port(&mut self, host: HostId) -> io::Result<u16> {
        let next = self.next_port.entry(host).or_insert(FIRST_FREE_PORT);
        for _ in FIRST_FREE_PORT..=u16::MAX {
            let port = *next;
            *next = next.checked_add(1).unwrap_or(FIRST_FREE_PORT);
            if [false, true].iter().all(|is_ipv6| !self.listeners.contains_key(&(host, port, *is_ipv6))) {
                return Ok(port);
            }
        }
        Err(io::ErrorKind::AddrNotAvailable.into())
    }

    fn pair(
        &mut self,
        network: &Network,
        (from, local): (HostId, SocketAddr),
        (to, remote): (HostId, SocketAddr),
        is_reset: bool,
    ) -> (Arc<Wire>, Socket, Socket) {
        self.last_connection += 2;
        let (there, mut back) = (self.pipe(from, to), self.pipe(to, from));
        let id = self.last_connection;
        if is_reset {
            back.reset(network.now());
        }
        let wire = Wire::new(network.sink.clone(), id, there, back);
        self.connections.retain(|between| between.wire.strong_count() > 0);
        growth::make_room(&mut self.connections);
        self.connections.push(Connection { dialer: from, listener: to, wire: Arc::downgrade(&wire) });
        network.sink.emit(Event::Connected {
            socket: id,
            dialer: from,
            listener: to,
            ports: [local.port(), remote.port()],
        });
        let (near, far) = wire.sockets(local, remote);
        (wire, near, far)
    }

    fn pipe(&mut self, from: HostId, to: HostId) -> Pipe {
        let mut pipe = Pipe::new(self.common.clone(), (from, to), LazyRng::new(self.seed.child("pipe")));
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

/// A port of a host. IPv4 and IPv6 have separate ports; the last part is true for IPv6.
type Port = (HostId, u16, bool);

fn port_of(host: HostId, addr: SocketAddr) -> Port {
    (host, addr.port(), addr.is_ipv6())
}
