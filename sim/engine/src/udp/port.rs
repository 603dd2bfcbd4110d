//! A bound UDP socket.

use std::{
    io,
    net::{IpAddr, SocketAddr},
    sync::Arc,
    task::Waker,
};

use super::{
    inbox::{Datagram, Filter},
    switch::{Envelope, Key, Udp, is_broadcast},
};
use crate::{host::SimHost, network::ports::FIRST_FREE_PORT};

/// A UDP port of one life of a host.
pub struct UdpPort {
    udp: Arc<Udp>,
    key: Key,
    owner: Arc<SimHost>,
    life: u32,
    is_plain: bool,
}

impl UdpPort {
    /// The largest payload that fits an IPv4 packet.
    pub const MAX_PAYLOAD: usize = 65_507;

    /// Binds a plain socket. For port 0, it gets one that no recent socket of the host has had.
    pub(crate) fn bind(udp: Arc<Udp>, owner: Arc<SimHost>, filter: Filter, port: u16) -> io::Result<Self> {
        let ip = filter.binding.ip;
        if !ip.is_multicast() && !is_broadcast(ip) {
            udp.network.check_bindable(owner.id, ip)?;
        }
        let ephemeral = (FIRST_FREE_PORT..=u16::MAX).map(|_| udp.network.ports(|ports| ports.next_ephemeral(owner.id)));
        let key = udp.bind(owner.id, filter, port, ephemeral)?;
        if port != 0 {
            udp.network.ports(|ports| ports.servers.insert(owner.id));
        }
        Ok(Self { udp, key, life: owner.life(), owner, is_plain: true })
    }

    pub(super) fn new(udp: Arc<Udp>, key: Key, owner: Arc<SimHost>) -> Self {
        Self { udp, key, life: owner.life(), owner, is_plain: false }
    }

    /// Whether a datagram to this address goes to all hosts.
    pub fn is_broadcast(ip: IpAddr) -> bool {
        is_broadcast(ip)
    }

    /// Returns the number of the port.
    pub fn number(&self) -> u16 {
        self.key.0
    }

    /// Changes which of the datagrams that are sent from now on it receives.
    pub fn set_filter(&self, filter: Filter) {
        self.udp.inbox(self.key, |inbox| inbox.filter = filter);
    }

    /// Sends a datagram, by default from the host's main address. `loops` lets multicast reach this host too.
    pub fn send(&self, source: Option<IpAddr>, to: SocketAddr, data: &[u8], loops: bool) -> io::Result<()> {
        // A crash drops the host's tasks. Unlike the sockets of TCP, they must not tell peers of it.
        if self.owner.life() != self.life {
            return Err(io::ErrorKind::NetworkDown.into());
        }
        let source = source.unwrap_or_else(|| self.udp.network.source_for(self.owner.id, to.ip()));
        if source.is_ipv6() != to.is_ipv6() || !self.udp.has_ip(self.owner.id, source) {
            return Err(io::ErrorKind::AddrNotAvailable.into());
        }

        let envelope = Envelope { sender: self.key, from: SocketAddr::new(source, self.number()), to, loops };
        if !(self.is_plain && self.udp.try_hold(envelope, data)) {
            self.udp.send(envelope, data);
        }
        Ok(())
    }

    /// Receives a datagram from a service that the simulator itself provides.
    pub fn inject(&self, from: SocketAddr, to: IpAddr, data: &[u8]) {
        self.udp.deliver(self.owner.id, self.key..=self.key, from, to, data);
    }

    /// Returns the next datagram that has arrived, and leaves it in the socket.
    pub fn peek(&self, waker: &Waker) -> Option<Datagram> {
        self.udp.inbox(self.key, |inbox| {
            if self.is_plain {
                inbox.watch_arrivals(waker, self.udp.network.now());
            } else {
                inbox.poll_arrival(waker);
            }
            inbox.peek(self.udp.network.now()).cloned()
        })
    }

    /// Removes the datagram that [`peek`](Self::peek) has returned, of which `len` bytes were read.
    pub fn consume(&self, len: usize) {
        self.udp.inbox(self.key, |inbox| inbox.pop());
        self.udp.network.ports(|ports| ports.reached.insert(self.owner.id));
        self.udp.network.sink.count_datagram(self.owner.id, len);
    }

    /// Whether the peer of this connected socket has refused a datagram.
    pub fn is_refused(&self) -> bool {
        self.udp.inbox(self.key, |inbox| inbox.refusal.is_some_and(|at| at <= self.udp.network.now()))
    }

    /// Works like [`is_refused`](Self::is_refused), and clears the error.
    pub fn take_refusal(&self) -> bool {
        self.udp.inbox(self.key, |inbox| inbox.refusal.take_if(|at| *at <= self.udp.network.now()).is_some())
    }
}

impl Drop for UdpPort {
    fn drop(&mut self) {
        self.udp.release(self.key);
    }
}
