//! Simulates UDP. All hosts share one link, so multicast reaches every member of a group.
//!
//! A datagram takes the latency and the jitter of the link, so it can overtake another. It is lost if its direction is
//! cut or stalled, or a queue is full. Routers and faults decide when it is sent. Within a host it arrives at once.

mod faults;

use std::{
    collections::BTreeMap,
    io,
    net::{IpAddr, SocketAddr},
    ops::RangeInclusive,
    sync::{Arc, Mutex, PoisonError},
    task::{Context, Poll, Waker},
};

use septa_core::{Instant, multiaddr::Transport};
use septa_driver::runtime::{RecvMeta, Timer as _, Transmit, UdpBind, UdpSocket};

use self::faults::Faults;
use crate::{
    clock::Clock,
    event::Event,
    host::SimHost,
    ids::{HostId, host_at},
    nat::topology::nat_pmp,
    network::{FIRST_FREE_PORT, Network},
    plan::UdpFault,
    timer::SimTimer,
};

/// Maximum number of datagrams for one socket, in flight or unread.
const MAX_QUEUED: usize = 1024;
/// Maximum number of bytes for one socket, in flight or unread.
const MAX_QUEUED_BYTES: usize = 2 * 1024 * 1024;
/// The largest payload that fits an IPv4 packet.
const MAX_DATAGRAM: usize = 65_507;

/// The UDP sockets of all hosts.
pub(crate) struct Udp {
    network: Arc<Network>,
    /// True time.
    clock: Arc<Clock>,
    state: Mutex<State>,
}

#[derive(Default)]
struct State {
    sockets: BTreeMap<Key, Inbox>,
    /// Numbers sockets and datagrams.
    last_serial: u64,
    faults: Faults,
}

/// The port, the host and the serial number of a socket. In this order the receivers of a datagram are one range.
type Key = (u16, HostId, u64);

fn keys(port: u16, first: HostId, last: HostId) -> RangeInclusive<Key> {
    (port, first, 0)..=(port, last, u64::MAX)
}

/// The sender, the IP at which it arrives, and the payload.
type Datagram = (SocketAddr, IpAddr, Arc<[u8]>);

struct Inbox {
    /// The bound address or the group.
    ip: IpAddr,
    is_on_loopback: bool,
    /// By time of arrival and serial number.
    queue: BTreeMap<(Instant, u64), Datagram>,
    bytes: usize,
    timer: SimTimer,
    waker: Option<Waker>,
}

impl Inbox {
    fn accepts(&self, from: IpAddr, to: IpAddr) -> bool {
        if to.is_multicast() {
            return self.ip == to && self.is_on_loopback == from.is_loopback();
        }
        self.ip == to || (self.ip.is_unspecified() && self.ip.is_ipv6() == to.is_ipv6())
    }

    fn conflicts_with(&self, ip: IpAddr) -> bool {
        let overlaps = self.ip.is_unspecified() || ip.is_unspecified() || (self.ip == ip && !ip.is_multicast());
        overlaps && self.ip.is_ipv6() == ip.is_ipv6()
    }

    /// `on_line` is the number of bytes that the line holds. They get room in addition, in datagrams of 1 KiB.
    fn has_room_for(&self, data: &[u8], on_line: usize) -> bool {
        self.queue.len() < MAX_QUEUED + on_line / 1024
            && self.bytes + data.len() <= MAX_QUEUED_BYTES.saturating_add(on_line)
    }
}

impl Udp {
    pub(crate) fn new(network: Arc<Network>, clock: Arc<Clock>) -> Self {
        Self { network, clock, state: Mutex::default() }
    }

    pub(crate) fn begin_fault(&self, number: u64, host: HostId, how: UdpFault) {
        self.lock(|state| state.faults.0.insert(number, (host, how)));
    }

    pub(crate) fn end_fault(&self, number: u64) {
        self.lock(|state| state.faults.0.remove(&number));
    }

    pub(crate) fn bind(self: Arc<Self>, owner: Arc<SimHost>, bind: &UdpBind) -> io::Result<Box<dyn UdpSocket>> {
        let (host, ip) = (owner.id, bind.addr.ip());
        let source = bind.interface.as_ref().map_or(ip, |interface| interface.ip);
        if bind.interface.is_some() != ip.is_multicast() || source.is_ipv6() != ip.is_ipv6() {
            return Err(io::ErrorKind::InvalidInput.into());
        }
        let can_bind = self.has_ip(host, source) || self.network.topology(|topology| topology.can_bind(host, source));
        if !source.is_unspecified() && !can_bind {
            return Err(io::ErrorKind::AddrNotAvailable.into());
        }
        let key = self.lock(|state| {
            let users = |port| state.sockets.range(keys(port, host, host));
            let port = match bind.addr.port() {
                0 => (FIRST_FREE_PORT..=u16::MAX).find(|port| users(*port).next().is_none()),
                port => users(port).all(|(_, other)| !other.conflicts_with(ip)).then_some(port),
            }?;
            state.last_serial += 1;
            let (key, timer) = ((port, host, state.last_serial), SimTimer::new(self.clock.clone()));
            let is_on_loopback = source.is_loopback();
            state
                .sockets
                .insert(key, Inbox { ip, is_on_loopback, queue: BTreeMap::new(), bytes: 0, timer, waker: None });
            Some(key)
        });
        let key = key.ok_or(io::ErrorKind::AddrInUse)?;
        Ok(Box::new(SimUdpSocket { key, udp: self, life: owner.life(), owner, ip, source }))
    }

    fn has_ip(&self, host: HostId, ip: IpAddr) -> bool {
        self.network.topology(|topology| match host_at(ip) {
            Some(owner) => owner == host && !topology.addresses.is_vacant(ip),
            None => ip.is_loopback() || topology.is_own(host, ip),
        })
    }

    /// The default source address of a host in the family of `like`.
    fn own_ip(&self, host: HostId, like: IpAddr) -> IpAddr {
        self.network.topology(|topology| topology.own_ip(host, like.is_ipv6()))
    }

    /// Returns the receiver of a unicast datagram, with the source and the destination as they arrive there.
    fn route(&self, host: HostId, from: SocketAddr, to: SocketAddr) -> Option<(HostId, SocketAddr, SocketAddr)> {
        let network = &*self.network;
        if from.ip().is_loopback() || to.ip().is_loopback() || to.ip() == from.ip() {
            return (to.ip() == from.ip() || network.host_of(host, to.ip()) == Some(host)).then_some((host, from, to));
        }
        let (packet, from) =
            ((network.now(), Transport::Quic), self.lock(|it| it.faults.translate(network, host, from)));
        let from = network.topology(|topology| topology.send(packet, (host, from), to));
        let (receiver, to) = network.topology(|topology| topology.receive(packet, (host, from), to))?;
        Some((receiver, from, self.lock(|state| state.faults.translate(network, receiver, to))))
    }

    fn send(&self, host: HostId, from: SocketAddr, to: SocketAddr, bytes: &[u8]) {
        self.network.sink.emit(Event::Datagram { host, from, to, bytes });
        self.network.sink.traffic.count(|| host);
        if to == nat_pmp::SERVER {
            let now = self.network.now();
            if let Some(response) = self.network.topology(|it| it.serve_nat_pmp(now, host, from.ip(), bytes)) {
                self.deliver(host, keys(from.port(), host, host), to, from, &response);
            }
            return;
        }

        let (receivers, from, to) = match to.ip() {
            group if group.is_multicast() && from.ip().is_loopback() => (keys(to.port(), host, host), from, to),
            group if group.is_multicast() => (keys(to.port(), 0, HostId::MAX), from, to),
            _ => match self.route(host, from, to) {
                Some((receiver, from, to)) => (keys(to.port(), receiver, receiver), from, to),
                None => return,
            },
        };
        self.deliver(host, receivers, from, to, bytes);
    }

    fn deliver(&self, host: HostId, receivers: RangeInclusive<Key>, from: SocketAddr, to: SocketAddr, bytes: &[u8]) {
        let on_line = self.network.bytes_on_line();
        let (data, mut woken) = (Arc::<[u8]>::from(bytes), Vec::new());
        self.lock(|State { sockets, last_serial, faults }| {
            let inboxes = sockets.range_mut(receivers).filter(|(_, inbox)| inbox.accepts(from.ip(), to.ip()));
            for (&(_, receiver, _), inbox) in inboxes {
                for delay in faults.copies(&self.network, (host, receiver), bytes.len()) {
                    if inbox.has_room_for(bytes, on_line)
                        && let Some(arrival) = self.network.datagram_arrival(host, receiver, bytes.len())
                    {
                        let arrival = arrival.saturating_add(delay);
                        if inbox.queue.keys().next().is_none_or(|(first, _)| arrival < *first) {
                            woken.extend(inbox.waker.take());
                        }
                        (inbox.bytes, *last_serial) = (inbox.bytes + bytes.len(), *last_serial + 1);
                        inbox.queue.insert((arrival, *last_serial), (from, to.ip(), data.clone()));
                    }
                }
            }
        });
        woken.into_iter().for_each(Waker::wake);
    }

    fn lock<T>(&self, f: impl FnOnce(&mut State) -> T) -> T {
        f(&mut self.state.lock().unwrap_or_else(PoisonError::into_inner))
    }
}

struct SimUdpSocket {
    udp: Arc<Udp>,
    key: Key,
    owner: Arc<SimHost>,
    /// The life of the host that has bound it.
    life: u32,
    ip: IpAddr,
    /// The source of its datagrams. If unspecified, each datagram can name one.
    source: IpAddr,
}

impl UdpSocket for SimUdpSocket {
    fn poll_send(&self, _cx: &mut Context<'_>, transmit: &Transmit<'_>) -> Poll<io::Result<()>> {
        Poll::Ready(self.try_send(transmit))
    }

    fn try_send(&self, &Transmit { to, data, from, .. }: &Transmit<'_>) -> io::Result<()> {
        if data.len() > MAX_DATAGRAM || to.is_ipv6() != self.ip.is_ipv6() {
            return Err(io::ErrorKind::InvalidInput.into());
        }
        // A crash drops the host's tasks. Unlike the sockets of TCP, they must not tell peers of it.
        if self.owner.life() != self.life {
            return Err(io::ErrorKind::NetworkDown.into());
        }
        let (port, host, _) = self.key;
        let source = match from {
            _ if !self.source.is_unspecified() => self.source,
            Some(from) if !from.is_unspecified() => from,
            _ if to.ip().is_loopback() => to.ip(),
            _ => self.udp.own_ip(host, to.ip()),
        };
        if source.is_ipv6() != to.is_ipv6() || !self.udp.has_ip(host, source) {
            return Err(io::ErrorKind::AddrNotAvailable.into());
        }

        self.udp.send(host, SocketAddr::new(source, port), to, data);
        Ok(())
    }

    fn poll_recv(&self, cx: &mut Context<'_>, buffer: &mut [u8]) -> Poll<io::Result<RecvMeta>> {
        self.udp.lock(|state| {
            let inbox = state.sockets.get_mut(&self.key).expect("a socket has its inbox until it is dropped");
            inbox.timer.reset(inbox.queue.keys().next().map(|(arrival, _)| *arrival));
            if inbox.timer.poll_expired(cx).is_ready()
                && let Some((_, (from, to, data))) = inbox.queue.pop_first()
            {
                inbox.bytes -= data.len();
                let len = data.len().min(buffer.len());
                buffer[..len].copy_from_slice(&data[..len]);
                self.udp.network.sink.count_datagram(self.key.1, len);
                let mut meta = RecvMeta::new(from, len);
                meta.to = Some(to);
                return Poll::Ready(Ok(meta));
            }
            inbox.waker = Some(cx.waker().clone());
            Poll::Pending
        })
    }

    fn may_fragment(&self) -> bool {
        false
    }

    fn local_addr(&self) -> io::Result<SocketAddr> {
        Ok(SocketAddr::new(self.ip, self.key.0))
    }
}

impl Drop for SimUdpSocket {
    fn drop(&mut self) {
        drop(self.udp.lock(|state| state.sockets.remove(&self.key)));
    }
}
