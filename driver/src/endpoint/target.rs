//! The destination of an address.

use std::{io, net::SocketAddr};

use septa_core::{
    Multiaddr,
    multiaddr::{Location, Protocol, Transport, notation},
    node::alternate_families,
};

use crate::runtime::Runtime;

/// Maximum number of addresses to try for one name. Stops a name server from making this node dial forever.
const MAX_ADDRS: usize = 16;

/// The host and port of an address.
pub(crate) enum Target {
    Addr(SocketAddr),
    Name { host: String, port: u16, family: Family },
}

#[derive(Clone, Copy)]
pub(crate) enum Family {
    Any,
    V4,
    V6,
}

/// Whether `addr` has a supported transport, or is a circuit through a relay that has one.
pub(super) fn is_dialable<const QUIC: bool, const WSS: bool>(addr: &Multiaddr) -> bool {
    addr.transport().is_some_and(|transport| is_supported(transport, QUIC, WSS))
}

/// Whether `addr` can be passed to the application's [dialer](crate::pipe::Dialer), which opens only byte streams.
pub(super) fn is_piped<const WSS: bool>(addr: &Multiaddr) -> bool {
    is_dialable::<false, WSS>(addr) || notation::is_carrier(addr)
}

pub(super) fn is_supported(transport: Transport, has_quic: bool, has_wss: bool) -> bool {
    match transport {
        Transport::Tcp | Transport::WebSocket => true,
        Transport::Quic => has_quic,
        Transport::SecureWebSocket => has_wss,
        _ => false,
    }
}

impl Target {
    pub(crate) fn of(addr: &Multiaddr) -> Option<(Transport, Self)> {
        let Location { host, port, transport, .. } = addr.location()?;
        let (host, family) = match host {
            Protocol::Dns(host) => (host, Family::Any),
            Protocol::Dns4(host) => (host, Family::V4),
            Protocol::Dns6(host) => (host, Family::V6),
            _ => return Some((transport, Self::Addr(addr.socket()?.1))),
        };
        Some((transport, Self::Name { host: host.to_owned(), port, family }))
    }

    /// Resolves the target to at least one address.
    ///
    /// IPv6 and IPv4 alternate, so that a family that does not work here costs one attempt, not one for each of its
    /// addresses.
    pub(crate) async fn resolve(self, runtime: &dyn Runtime) -> io::Result<Vec<SocketAddr>> {
        let (host, port, family) = match self {
            Self::Addr(addr) => return Ok(vec![addr]),
            Self::Name { host, port, family } => (host, port, family),
        };
        notation::check_resolvable(&host).map_err(io::Error::other)?;
        let addrs = runtime.resolve(&host, port).await?;
        let fits = |addr: &SocketAddr| match family {
            Family::Any => true,
            Family::V4 => addr.is_ipv4(),
            Family::V6 => addr.is_ipv6(),
        };
        let canonical = |mut addr: SocketAddr| {
            addr.set_ip(addr.ip().to_canonical());
            addr
        };
        let fitting = addrs.into_iter().filter(fits).map(canonical).collect();
        let mut addrs = alternate_families(fitting, SocketAddr::is_ipv6);
        addrs.truncate(MAX_ADDRS);
        if addrs.is_empty() { Err(io::ErrorKind::NotFound.into()) } else { Ok(addrs) }
    }
}
