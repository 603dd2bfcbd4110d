//! The TCP destination of an address.

use std::{io, net::SocketAddr};

use septa_core::{Multiaddr, multiaddr::Protocol, node::alternate_families};

use crate::runtime::Runtime;

/// Maximum number of addresses to try for one name. Stops a name server from making this node dial forever.
const MAX_ADDRS: usize = 16;

/// The TCP part of an address.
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

/// Whether a node can dial `addr`. That is TCP to an IP address or a name, followed by nothing except perhaps a peer
/// ID, or a circuit through a relay at such an address.
pub(crate) fn is_dialable(addr: &Multiaddr) -> bool {
    Target::of(addr).or_else(|| Target::of(&addr.relay_addr()?)).is_some()
}

impl Target {
    pub(crate) fn of(addr: &Multiaddr) -> Option<Self> {
        if let Some(addr) = addr.socket_addr() {
            return Some(Self::Addr(addr));
        }
        let mut protocols = addr.protocols();
        let (host, family) = match protocols.next()? {
            Protocol::Dns(host) => (host, Family::Any),
            Protocol::Dns4(host) => (host, Family::V4),
            Protocol::Dns6(host) => (host, Family::V6),
            _ => return None,
        };
        let Protocol::Tcp(port) = protocols.next()? else { return None };
        match (protocols.next(), protocols.next()) {
            (None | Some(Protocol::P2p(_)), None) => Some(Self::Name { host: host.to_owned(), port, family }),
            _ => None,
        }
    }

    /// The name; empty if there is none.
    pub(crate) fn host(&self) -> &str {
        match self {
            Self::Addr(_) => "",
            Self::Name { host, .. } => host,
        }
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
