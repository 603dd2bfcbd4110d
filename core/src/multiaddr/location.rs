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
    /// `/tcp/PORT/ws`.
    WebSocket,
    /// `/tcp/PORT/tls/ws`, also written `/wss`.
    SecureWebSocket,
}

impl Transport {
    /// Returns the address of a socket of this transport, as [`Multiaddr::from_socket_addr`] does for TCP.
    pub fn at(self, addr: SocketAddr) -> Multiaddr {
        let host = ip_component(addr.ip());
        let location = Location { host, port: addr.port(), transport: self, server_name: None, path: None };

        let mut bytes = alloc::vec::Vec::new();
        for protocol in location.protocols() {
            protocol.encode_to(&mut bytes);
        }
        Multiaddr(bytes.into())
    }

    /// Whether it is a WebSocket, with or without TLS.
    pub fn is_websocket(self) -> bool {
        matches!(self, Self::WebSocket | Self::SecureWebSocket)
    }
}

fn ip_component(ip: IpAddr) -> Protocol<'static> {
    match ip.to_canonical() {
        IpAddr::V4(ip) => Protocol::Ip4(ip),
        IpAddr::V6(ip) => Protocol::Ip6(ip),
    }
}

/// A set of transports. The default has only TCP.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Transports(u8);

impl Transports {
    /// Whether the set has a transport.
    pub fn contains(self, transport: Transport) -> bool {
        self.0 & (1 << transport as u8) != 0
    }

    /// False if a dial of `addr` begins with a transport that the set lacks.
    pub fn allows(self, addr: &Multiaddr) -> bool {
        addr.transport().is_none_or(|transport| self.contains(transport))
    }

    pub(crate) fn set(&mut self, transport: Transport, is_in: bool) {
        self.0 = self.0 & !(1 << transport as u8) | (u8::from(is_in) << transport as u8);
    }
}

impl Default for Transports {
    fn default() -> Self {
        Self::from_iter([Transport::Tcp])
    }
}

impl FromIterator<Transport> for Transports {
    fn from_iter<I: IntoIterator<Item = Transport>>(transports: I) -> Self {
        Self(transports.into_iter().fold(0, |bits, transport| bits | (1 << transport as u8)))
    }
}

/// Writes `TCP`, `QUIC`, `WebSocket` or `secure WebSocket`.
impl fmt::Display for Transport {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Tcp => "TCP",
            Self::Quic => "QUIC",
            Self::WebSocket => "WebSocket",
            Self::SecureWebSocket => "secure WebSocket",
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
    /// The name in the `/sni` of a secure WebSocket.
    pub server_name: Option<&'a str>,
    /// The `/http-path` of a WebSocket.
    pub path: Option<&'a str>,
}

impl<'a> Location<'a> {
    /// Returns the address, without a peer id.
    ///
    /// # Errors
    /// The host was replaced by an invalid one.
    pub fn to_multiaddr(&self) -> Result<Multiaddr, Error> {
        Multiaddr::from_protocols(self.protocols())
    }

    pub(crate) fn over(self, transport: Transport) -> Self {
        Self { transport, ..self }
    }

    fn protocols(&self) -> impl Iterator<Item = Protocol<'a>> {
        use Protocol::{HttpPath, QuicV1, Sni, Tcp, Tls, Udp, Ws};
        let port = self.port;
        let path = self.path.map(HttpPath);
        let rest = match self.transport {
            Transport::Tcp => [Some(Tcp(port)), None, None, None, None],
            Transport::Quic => [Some(Udp(port)), Some(QuicV1), None, None, None],
            Transport::WebSocket => [Some(Tcp(port)), Some(Ws), path, None, None],
            Transport::SecureWebSocket => [Some(Tcp(port)), Some(Tls), self.server_name.map(Sni), Some(Ws), path],
        };
        [self.host].into_iter().chain(rest.into_iter().flatten())
    }
}

impl Multiaddr {
    /// Returns the location, if this is an IP address or a name with a [`Transport`], optionally followed by a peer id.
    pub fn location(&self) -> Option<Location<'_>> {
        use Protocol::{Dns, Dns4, Dns6, HttpPath, Ip4, Ip6, P2p, QuicV1, Sni, Tcp, Tls, Udp, Ws, Wss};

        let mut protocols = self.protocols();
        let host = protocols.next().filter(|host| matches!(host, Ip4(_) | Ip6(_) | Dns(_) | Dns4(_) | Dns6(_)))?;

        let (transport, port, server_name, next) = match (protocols.next()?, protocols.next()) {
            (Udp(port), Some(QuicV1)) => (Transport::Quic, port, None, protocols.next()),
            (Tcp(port), Some(Ws)) => (Transport::WebSocket, port, None, protocols.next()),
            (Tcp(port), Some(Wss)) => (Transport::SecureWebSocket, port, None, protocols.next()),
            (Tcp(port), Some(Tls)) => match (protocols.next()?, protocols.next()) {
                (Ws, next) => (Transport::SecureWebSocket, port, None, next),
                (Sni(name), Some(Ws)) => (Transport::SecureWebSocket, port, Some(name), protocols.next()),
                _ => return None,
            },
            (Tcp(port), next) => (Transport::Tcp, port, None, next),
            _ => return None,
        };

        let (path, next) = match next {
            Some(HttpPath(path)) if transport.is_websocket() => (Some(path), protocols.next()),
            next => (None, next),
        };

        let is_all = matches!((next, protocols.next()), (None | Some(P2p(_)), None));
        is_all.then_some(Location { host, port, transport, server_name, path })
    }

    /// Returns the same [location](Self::location) at another IP and port. For TLS, a name moves to `/sni`.
    pub fn with_socket(&self, socket: SocketAddr) -> Option<Self> {
        let mut location = self.location()?;
        if let Protocol::Dns(name) | Protocol::Dns4(name) | Protocol::Dns6(name) = location.host {
            location.server_name.get_or_insert(name);
        }
        Location { host: ip_component(socket.ip()), port: socket.port(), ..location }.to_multiaddr().ok()
    }

    /// Works like [`socket_addr`](Self::socket_addr), for any [`Transport`].
    pub fn socket(&self) -> Option<(Transport, SocketAddr)> {
        let Location { host, port, transport, .. } = self.location()?;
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
