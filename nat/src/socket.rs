//! An IP and a port of one transport.

use core::net::{IpAddr, SocketAddr};

use septa_core::{Multiaddr, multiaddr::Transport};

/// Ordered with TCP first. Ports of different transports have nothing to do with each other, also in a NAT.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub(crate) struct Socket {
    pub(crate) transport: Transport,
    pub(crate) addr: SocketAddr,
}

impl Socket {
    pub(crate) fn tcp(addr: SocketAddr) -> Self {
        Self { transport: Transport::Tcp, addr }
    }

    pub(crate) fn of(addr: &Multiaddr) -> Option<Self> {
        addr.socket().map(|(transport, addr)| Self { transport, addr })
    }

    /// Works like [`of`](Self::of), for an end of a connection. To a NAT, that of a WebSocket is a port of TCP.
    pub(crate) fn of_end(addr: &Multiaddr) -> Option<Self> {
        Self::of(addr).map(|end| if end.transport.is_websocket() { Self::tcp(end.addr) } else { end })
    }

    pub(crate) fn decode(bytes: &[u8]) -> Option<Self> {
        Self::of(&Multiaddr::from_bytes(bytes).ok()?)
    }

    pub(crate) fn to_multiaddr(self) -> Multiaddr {
        self.transport.at(self.addr)
    }

    /// The address, if it is one of `transport`.
    pub(crate) fn only(self, transport: Transport) -> Option<SocketAddr> {
        (self.transport == transport).then_some(self.addr)
    }

    pub(crate) fn ip(self) -> IpAddr {
        self.addr.ip()
    }

    pub(crate) fn is_ipv4(self) -> bool {
        self.addr.is_ipv4()
    }

    /// The port, with the transport that it belongs to.
    pub(crate) fn port(self) -> (Transport, u16) {
        (self.transport, self.addr.port())
    }

    /// The same port at another IP.
    pub(crate) fn at(self, ip: IpAddr) -> Self {
        Self { addr: SocketAddr::new(ip, self.addr.port()), ..self }
    }
}
