//! Which IP addresses are on the Internet.

use core::net::{IpAddr, SocketAddr};

use septa_core::{Multiaddr, node::Scope};

/// Whether `ip` is routed on the Internet. These are the ranges of go-libp2p, which tests and punches no others.
pub fn is_public(ip: IpAddr) -> bool {
    let is_special = match ip.to_canonical() {
        IpAddr::V4(ip) => {
            let is_reserved =
                matches!(ip.octets(), [0 | 240.., ..] | [192, 0, 0, ..64] | [192, 88, 99, _] | [198, 18 | 19, ..]);
            is_reserved || ip.is_documentation()
        }
        // Global unicast without the range for documentation, and the well-known prefix of NAT64 (RFC 6052).
        IpAddr::V6(ip) => match ip.segments() {
            [0x2001, 0xdb8, ..] => true,
            [0x2000..0x4000, ..] | [0x64, 0xff9b, 0, 0, 0, 0, ..] => false,
            _ => true,
        },
    };
    !is_special && scope_of(SocketAddr::new(ip, 1)) == Some(Scope::Global)
}

/// The scope of an address that can be dialed.
pub(crate) fn scope_of(addr: SocketAddr) -> Option<Scope> {
    Scope::of(&Multiaddr::from_socket_addr(addr)).filter(|_| addr.port() != 0)
}

/// Whether a peer of this scope can make the node dial `addr`.
pub(crate) fn allows(scope: Scope, addr: SocketAddr) -> bool {
    scope_of(addr).is_some_and(|own| if own == Scope::Global { is_public(addr.ip()) } else { own >= scope })
}
