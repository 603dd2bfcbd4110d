//! How far an address reaches.

use core::net::IpAddr;

use crate::Multiaddr;

/// How far an address reaches, ordered from the narrowest to the widest.
///
/// An address from a stranger must have at least the scope of that stranger. Otherwise it could make this node dial
/// into its own machine or private network.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize), serde(rename_all = "snake_case"))]
pub enum Scope {
    /// Loopback addresses.
    Machine,
    /// Private, site-local and link-local addresses, those of carrier-grade NAT (100.64.0.0/10) and of local NAT64
    /// (64:ff9b:1::/48), and 240.0.0.0/4, which clouds use as a private range.
    Network,
    /// The internet.
    Global,
}

impl Scope {
    /// Returns the scope of a [location](Multiaddr::location) with the IP of one host.
    ///
    /// `None` for all others: a name could lead anywhere.
    pub fn of(addr: &Multiaddr) -> Option<Self> {
        // IPv4-mapped IPv6 is dialed as IPv4.
        let ip = addr.socket()?.1.ip().to_canonical();
        let is_private = match ip {
            IpAddr::V4(ip) if ip.is_broadcast() => return None,
            IpAddr::V4(ip) => {
                ip.is_private() || ip.is_link_local() || matches!(ip.octets(), [100, 64..128, ..] | [240..=255, ..])
            }
            IpAddr::V6(ip) => {
                ip.is_unique_local() || matches!(ip.segments(), [0xfe80..0xff00, ..] | [0x64, 0xff9b, 1, ..])
            }
        };
        match () {
            () if ip.is_unspecified() || ip.is_multicast() => None,
            () if ip.is_loopback() => Some(Self::Machine),
            () if is_private => Some(Self::Network),
            () => Some(Self::Global),
        }
    }

    /// Whether `addr` has this scope or a wider one.
    pub fn allows(self, addr: &Multiaddr) -> bool {
        Self::of(addr).is_some_and(|scope| scope >= self)
    }
}
