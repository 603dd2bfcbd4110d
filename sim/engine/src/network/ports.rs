//! The TCP ports of all hosts, and the connections that wait at them.

use std::{
    collections::{BTreeMap, BTreeSet, VecDeque},
    io,
    net::SocketAddr,
    task::{Poll, Waker},
    time::Duration,
};

use septa_core::Instant;

use crate::{binding::Binding, ids::HostId, socket::Endpoint};

/// Maximum number of connections that wait for an accept, per listener; further ones are refused.
const BACKLOG: usize = 128;
/// The backlog of a plain listener, whatever it asks for. It is Linux's maximum, since Linux delays further dials and
/// does not refuse them.
pub(crate) const PLAIN_BACKLOG: usize = 4_096;
/// The first of the ports that are chosen when port 0 is requested.
pub(crate) const FIRST_FREE_PORT: u16 = 49152;
/// How long Linux keeps the port of a connection that this end has closed first.
const TIME_WAIT: Duration = Duration::from_secs(60);

#[derive(Default)]
pub(crate) struct Ports {
    bound: BTreeMap<PortId, Bound>,
    last_serial: u32,
    /// It survives crashes, so a restarted program gets other ports.
    next_free: BTreeMap<HostId, u16>,
    /// The port that leads to the lowest listener of a host's node.
    pub(crate) forwarded: Option<u16>,
    /// The hosts that run whole programs.
    pub(crate) processes: BTreeSet<HostId>,
    /// The hosts at which the forwarded port has led to a listener on loopback.
    pub(crate) reached_on_loopback: BTreeSet<HostId>,
    /// The hosts at which it has led to different ports.
    pub(crate) reached_at_new_port: BTreeSet<HostId>,
    /// The port to which it has last led at each host, unless the host listens on the forwarded port itself.
    forwarded_to: BTreeMap<HostId, u16>,
    /// The binding of the last connection that was closed at each listener's port, and the end of its TIME_WAIT.
    closed: BTreeMap<(HostId, u16), (Binding, Instant)>,
    /// The hosts that have listened, or have bound a UDP port of their choice.
    pub(crate) servers: BTreeSet<HostId>,
    /// The hosts that have had a connection or received a datagram.
    pub(crate) reached: BTreeSet<HostId>,
}

/// Identifies a socket that has a port.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct PortId {
    host: HostId,
    pub(crate) port: u16,
    is_ipv6: bool,
    serial: u32,
}

pub(crate) struct Bound {
    pub(crate) binding: Binding,
    pub(crate) is_plain: bool,
    is_listening: bool,
    pub(crate) backlog: VecDeque<Endpoint>,
    pub(crate) errors: VecDeque<io::ErrorKind>,
    pub(crate) waker: Option<Waker>,
}

impl Ports {
    /// Takes a port, or a free one for 0. Only plain sockets can have different addresses of a family at one port.
    pub(crate) fn bind(&mut self, host: HostId, binding: Binding, port: u16, is_plain: bool) -> io::Result<PortId> {
        let port = if port == 0 { self.free_port(host)? } else { port };
        let conflicts = |other: &Bound| match is_plain || other.is_plain {
            true => binding.conflicts_with(&other.binding, other.is_listening),
            false => other.binding.has_family_of(binding.ip),
        };
        if self.at(host, port).any(|(_, other)| conflicts(other)) {
            return Err(io::ErrorKind::AddrInUse.into());
        }

        self.last_serial = self.last_serial.wrapping_add(1);
        let id = PortId { host, port, is_ipv6: binding.ip.is_ipv6(), serial: self.last_serial };
        let bound = Bound {
            binding,
            is_plain,
            is_listening: false,
            backlog: VecDeque::new(),
            errors: VecDeque::new(),
            waker: None,
        };
        self.bound.insert(id, bound);
        Ok(id)
    }

    pub(crate) fn listen(&mut self, id: PortId) -> io::Result<()> {
        let binding = self.get(id).binding;
        let mut others = self.at(id.host, id.port).filter(|(other, _)| **other != id);
        if others.any(|(_, other)| binding.conflicts_with(&other.binding, other.is_listening)) {
            return Err(io::ErrorKind::AddrInUse.into());
        }
        drop(others);
        self.get(id).is_listening = true;
        self.servers.insert(id.host);
        Ok(())
    }

    pub(crate) fn note_closed(&mut self, host: HostId, binding: Binding, port: u16, now: Instant) {
        self.closed.insert((host, port), (binding, now.saturating_add(TIME_WAIT)));
    }

    /// Whether a closed connection keeps a socket from taking this port.
    pub(crate) fn is_in_time_wait(&self, host: HostId, binding: Binding, port: u16, now: Instant) -> bool {
        self.closed.get(&(host, port)).is_some_and(|(old, end)| now < *end && binding.conflicts_with(old, false))
    }

    pub(crate) fn forget_closed(&mut self, host: HostId) {
        self.closed.retain(|(owner, _), _| *owner != host);
    }

    pub(crate) fn get(&mut self, id: PortId) -> &mut Bound {
        self.bound.get_mut(&id).expect("a socket has its port until it is dropped")
    }

    pub(crate) fn release(&mut self, id: PortId) -> Option<Bound> {
        self.bound.remove(&id)
    }

    /// Returns a listener at the port and in the family of an address.
    pub(crate) fn listener_at(&mut self, host: HostId, addr: SocketAddr) -> Option<&mut Bound> {
        let (&id, _) = self.listeners(host, addr.port()).find(|(_, bound)| bound.binding.has_family_of(addr.ip()))?;
        Some(self.get(id))
    }

    /// Returns the listener that a dial of `remote` reaches. `turn` chooses among those that share the port.
    pub(crate) fn listener_for(&mut self, to: HostId, remote: SocketAddr, turn: usize) -> Option<&mut Bound> {
        let covering = || self.listeners(to, remote.port()).filter(|(_, bound)| bound.binding.covers(remote.ip()));
        let (&id, bound) = match covering().count() {
            0 if self.forwarded == Some(remote.port()) && !self.processes.contains(&to) => {
                self.between(to, 0, u16::MAX).find(|(_, bound)| !bound.is_plain)
            }
            0 => None,
            count => covering().nth(turn % count),
        }?;
        if bound.binding.ip.is_loopback() && !remote.ip().is_loopback() {
            self.reached_on_loopback.insert(to);
        }
        if id.port != remote.port() && self.forwarded_to.insert(to, id.port).is_some_and(|last| last != id.port) {
            self.reached_at_new_port.insert(to);
        }
        Some(self.get(id))
    }

    pub(crate) fn free_port(&mut self, host: HostId) -> io::Result<u16> {
        for _ in FIRST_FREE_PORT..=u16::MAX {
            let port = self.next_ephemeral(host);
            if self.at(host, port).next().is_none() {
                return Ok(port);
            }
        }
        Err(io::ErrorKind::AddrNotAvailable.into())
    }

    /// Returns the ephemeral ports in turn, whether they are free or not.
    pub(crate) fn next_ephemeral(&mut self, host: HostId) -> u16 {
        let next = self.next_free.entry(host).or_insert(FIRST_FREE_PORT);
        std::mem::replace(next, next.checked_add(1).unwrap_or(FIRST_FREE_PORT))
    }

    fn listeners(&self, host: HostId, port: u16) -> impl Iterator<Item = (&PortId, &Bound)> {
        self.at(host, port).filter(|(_, bound)| bound.is_listening)
    }

    fn at(&self, host: HostId, port: u16) -> impl Iterator<Item = (&PortId, &Bound)> {
        self.between(host, port, port)
    }

    fn between(&self, host: HostId, first: u16, last: u16) -> impl Iterator<Item = (&PortId, &Bound)> {
        let first = PortId { host, port: first, is_ipv6: false, serial: 0 };
        let last = PortId { host, port: last, is_ipv6: true, serial: u32::MAX };
        self.bound.range(first..=last)
    }
}

impl Bound {
    pub(crate) fn has_room(&self) -> bool {
        self.backlog.len() < if self.is_plain { PLAIN_BACKLOG } else { BACKLOG }
    }

    pub(crate) fn poll_accept(&mut self, waker: &Waker) -> Poll<io::Result<Endpoint>> {
        if let Some(kind) = self.errors.pop_front() {
            return Poll::Ready(Err(kind.into()));
        }
        if let Some(endpoint) = self.backlog.pop_front() {
            return Poll::Ready(Ok(endpoint));
        }
        // Listeners usually wait, and an empty queue would keep its memory.
        self.backlog = VecDeque::new();
        self.waker = Some(waker.clone());
        Poll::Pending
    }
}
