//! Carries datagrams to the sockets that receive them.

use std::{
    collections::BTreeMap,
    io,
    net::{IpAddr, Ipv4Addr, SocketAddr},
    ops::RangeInclusive,
    sync::{Arc, Mutex, PoisonError},
};

use septa_core::multiaddr::Transport;

use super::{
    faults::Faults,
    inbox::{Datagram, Filter, Inbox},
};
use crate::{
    clock::Clock,
    event::Event,
    ids::{HostId, host_at},
    nat::topology::nat_pmp,
    network::Network,
    plan::UdpFault,
    timer::SimTimer,
};

/// Maximum number of datagrams that are [held](Udp::hold). Further ones are sent at once.
const MAX_HELD: usize = 4_096;

/// The UDP sockets of all hosts.
pub(crate) struct Udp {
    pub(super) network: Arc<Network>,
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
    held: Option<Vec<(Envelope, Vec<u8>)>>,
}

/// The addresses of a datagram as its sender gives them.
#[derive(Clone, Copy)]
pub(super) struct Envelope {
    pub(super) sender: Key,
    pub(super) from: SocketAddr,
    pub(super) to: SocketAddr,
    /// Whether multicast also reaches the sender's host.
    pub(super) loops: bool,
}

/// The port, the host and the serial number of a socket. In this order the receivers of a datagram are one range.
pub(super) type Key = (u16, HostId, u64);

fn keys(port: u16, first: HostId, last: HostId) -> RangeInclusive<Key> {
    (port, first, 0)..=(port, last, u64::MAX)
}

pub(super) fn is_broadcast(ip: IpAddr) -> bool {
    ip == Ipv4Addr::BROADCAST || ip == Ipv4Addr::new(10, 0, 255, 255)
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

    /// Takes a port. For port 0, that is the first unused one of `ephemeral`.
    pub(super) fn bind(
        &self,
        host: HostId,
        filter: Filter,
        port: u16,
        mut ephemeral: impl Iterator<Item = u16>,
    ) -> io::Result<Key> {
        self.lock(|state| {
            let users = |port| state.sockets.range(keys(port, host, host)).map(|(_, inbox)| &inbox.filter.binding);
            let port = match port {
                0 => ephemeral.find(|port| users(*port).next().is_none()),
                port => users(port).all(|other| !filter.binding.conflicts_with(other, false)).then_some(port),
            };
            let port = port.ok_or(io::ErrorKind::AddrInUse)?;

            state.last_serial += 1;
            let key = (port, host, state.last_serial);
            state.sockets.insert(key, Inbox::new(filter, SimTimer::new(self.clock.clone())));
            Ok(key)
        })
    }

    pub(super) fn release(&self, key: Key) {
        drop(self.lock(|state| state.sockets.remove(&key)));
    }

    pub(super) fn inbox<T>(&self, key: Key, f: impl FnOnce(&mut Inbox) -> T) -> T {
        self.lock(|state| f(state.sockets.get_mut(&key).expect("a socket has its inbox until it is dropped")))
    }

    pub(super) fn has_ip(&self, host: HostId, ip: IpAddr) -> bool {
        self.network.topology(|topology| match host_at(ip) {
            Some(owner) => owner == host && !topology.addresses.is_vacant(ip),
            None => ip.is_loopback() || topology.is_own(host, ip),
        })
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

    /// Starts to keep back the datagrams of plain sockets, or sends them.
    pub(crate) fn hold(&self, is_holding: bool) {
        let held = self.lock(|state| std::mem::replace(&mut state.held, is_holding.then(Vec::new)));
        for (envelope, bytes) in held.into_iter().flatten() {
            self.send(envelope, &bytes);
        }
    }

    /// Returns whether a datagram is kept back.
    pub(super) fn try_hold(&self, envelope: Envelope, bytes: &[u8]) -> bool {
        self.lock(|state| match &mut state.held {
            Some(held) if held.len() < MAX_HELD && !envelope.from.ip().is_loopback() => {
                held.push((envelope, bytes.to_vec()));
                true
            }
            _ => false,
        })
    }

    pub(super) fn send(&self, Envelope { sender, from, to, loops }: Envelope, bytes: &[u8]) {
        let (_, host, _) = sender;
        self.network.sink.emit(Event::Datagram { host, from, to, bytes });
        self.network.sink.traffic.count(|| host);
        if to == nat_pmp::SERVER {
            let now = self.network.now();
            if let Some(response) = self.network.topology(|it| it.serve_nat_pmp(now, host, from.ip(), bytes)) {
                self.deliver(host, keys(from.port(), host, host), to, from.ip(), &response);
            }
            return;
        }

        let deliver = |first, last| self.deliver(host, keys(to.port(), first, last), from, to.ip(), bytes);
        if !to.ip().is_multicast() && !is_broadcast(to.ip()) {
            self.send_unicast(sender, from, to, bytes);
        } else if from.ip().is_loopback() {
            deliver(host, host);
        } else if loops {
            deliver(0, HostId::MAX);
        } else {
            deliver(0, host - 1);
            deliver(host + 1, HostId::MAX);
        }
    }

    fn send_unicast(&self, sender @ (_, host, _): Key, from: SocketAddr, remote: SocketAddr, bytes: &[u8]) {
        let Some((receiver, from, to)) = self.route(host, from, remote) else { return };
        let socket = self.lock(|state| {
            let sockets = state.sockets.range(keys(to.port(), receiver, receiver));
            let accepting = sockets.filter(|(_, inbox)| inbox.filter.accepts(from, to.ip()));
            accepting.max_by_key(|(_, inbox)| inbox.filter.specificity()).map(|(key, _)| *key)
        });
        match socket {
            Some(key) => self.deliver(host, key..=key, from, to.ip(), bytes),
            None if self.lock(|state| state.sockets.get(&sender)?.filter.peer) == Some(remote) => {
                self.refuse(sender, receiver)
            }
            None => {}
        }
    }

    /// Answers a connected socket with ICMP's "port unreachable".
    fn refuse(&self, sender @ (_, host, _): Key, receiver: HostId) {
        let network = &self.network;
        if !network.has_power(receiver) {
            return;
        }
        let Some(there) = network.datagram_arrival(host, receiver, 0) else { return };
        let Some(back) = network.datagram_arrival(receiver, host, 0) else { return };

        let waker = self.inbox(sender, |inbox| {
            inbox.refusal.get_or_insert(there.saturating_add(back.saturating_duration_since(network.now())));
            inbox.waker.take()
        });
        if let Some(waker) = waker {
            waker.wake();
        }
    }

    pub(super) fn deliver(
        &self,
        host: HostId,
        receivers: RangeInclusive<Key>,
        from: SocketAddr,
        to: IpAddr,
        bytes: &[u8],
    ) {
        let on_line = self.network.bytes_on_line();
        let datagram = Datagram { from, to, data: bytes.into() };
        let mut woken = Vec::new();
        self.lock(|State { sockets, last_serial, faults, .. }| {
            let inboxes = sockets.range_mut(receivers).filter(|(_, inbox)| inbox.filter.accepts(from, to));
            for (&(_, receiver, _), inbox) in inboxes {
                for delay in faults.copies(&self.network, (host, receiver), bytes.len()) {
                    if inbox.has_room_for(bytes, on_line)
                        && let Some(arrival) = self.network.datagram_arrival(host, receiver, bytes.len())
                    {
                        *last_serial += 1;
                        woken.extend(inbox.push(arrival.saturating_add(delay), *last_serial, datagram.clone()));
                    }
                }
            }
        });
        for waker in woken {
            waker.wake();
        }
    }

    fn lock<T>(&self, f: impl FnOnce(&mut State) -> T) -> T {
        f(&mut self.state.lock().unwrap_or_else(PoisonError::into_inner))
    }
}
