//! The host, port and transport of an address.

use core::{
    fmt,
    net::{IpAddr, SocketAddr},
};

use super::{Error, Multiaddr, Protocol};

/// A transport that Septa can dial.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Debug)]
#[non_exhaustive]
pub enum Transport {
    /// `/tcp/PORT`.
    Tcp,
    /// `/udp/PORT/quic-v1`.
    Quic,
}

impl Transport {
    /// Returns the address of a socket of this transport, as [`Multiaddr::from_socket_addr`] does for TCP.
    pub fn at(self, addr: SocketAddr) -> Multiaddr {
        let ip = match addr.ip().to_canonical() {
            IpAddr::V4(ip) => Protocol::Ip4(ip),
            IpAddr::V6(ip) => Protocol::Ip6(ip),
        };
        let mut bytes = alloc::vec::Vec::new();
        [ip].into_iter().chain(self.protocols(addr.port())).for_each(|protocol| protocol.encode_to(&mut bytes));
        Multiaddr(bytes.into())
    }

    fn protocols<'a>(self, port: u16) -> impl Iterator<Item = Protocol<'a>> {
        let protocols = match self {
            Self::Tcp => [Some(Protocol::Tcp(port)), None],
            Self::Quic => [Some(Protocol::Udp(port)), Some(Protocol::QuicV1)],
        };
        protocols.into_iter().flatten()
    }
}

/// Writes `TCP` or `QUIC`.
impl fmt::Display for Transport {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Tcp => "TCP",
            Self::Quic => "QUIC",
        })
    }
}

/// Where an address leads directly.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
#[non_exhaustive]
pub struct Location<'a> {
    /// An `ip4`, `ip6`, `dns`, `dns4` or `dns6` component.
    pub host: Protocol<'a>,
    /// The port.
    pub port: u16,
    /// The transport.
    pub transport: Transport,
}

impl Location<'_> {
    /// Returns the address, without a peer id.
    ///
    /// # Errors
    /// The host was replaced by an invalid one.
    pub fn to_multiaddr(&self) -> Result<Multiaddr, Error> {
        Multiaddr::from_protocols([self.host].into_iter().chain(self.transport.protocols(self.port)))
    }
}

impl Multiaddr {
    /// Returns the location, if this is an IP address or a name with a [`Transport`], optionally followed by a peer id.
    pub fn location(&self) -> Option<Location<'_>> {
        use Protocol::{Dns, Dns4, Dns6, Ip4, Ip6};
        let mut protocols = self.protocols();
        let host = protocols.next().filter(|host| matches!(host, Ip4(_) | Ip6(_) | Dns(_) | Dns4(_) | Dns6(_)))?;
        let (transport, port) = match protocols.next()? {
            Protocol::Tcp(port) => (Transport::Tcp, port),
            Protocol::Udp(port) if protocols.next()? == Protocol::QuicV1 => (Transport::Quic, port),
            _ => return None,
        };
        let is_all = matches!((protocols.next(), protocols.next()), (None | Some(Protocol::P2p(_)), None));
        is_all.then_some(Location { host, port, transport })
    }

    /// Works like [`socket_addr`](Self::socket_addr), for any [`Transport`].
    pub fn socket(&self) -> Option<(Transport, SocketAddr)> {
        let Location { host, port, transport } = self.location()?;
        match host {
            Protocol::Ip4(ip) => Some((transport, (ip, port).into())),
            Protocol::Ip6(ip) => Some((transport, (ip, port).into())),
            _ => None,
        }
    }

    /// The transport that a dial of this address begins with. For a circuit, it is that of the relay.
    pub fn transport(&self) -> Option<Transport> {
        let of = |addr: &Self| Some(addr.location()?.transport);
        of(self).or_else(|| of(&self.relay_addr()?))
    }
}
