//! IP networks, the unit by which addresses are counted, limited and banned.

use core::{
    fmt,
    net::{IpAddr, Ipv4Addr, Ipv6Addr},
    str::FromStr,
};

use crate::{Multiaddr, multiaddr::Protocol};

/// The IPv4 and IPv6 prefix lengths by which addresses are counted, longest first. When the table for one length is
/// full, further networks share an entry of the next shorter length.
pub(crate) const SIZES: [(u8, u8); 3] = [(32, 64), (24, 48), (16, 32)];

/// An IP network: a prefix length and an address whose host bits are zero.
///
/// IPv4-mapped IPv6 addresses (`::ffff:0:0/96`, RFC 4291 section 2.5.5.2) are treated as IPv4. Otherwise a host that
/// connects through a dual-stack socket would count as two. `Display` and `FromStr` use CIDR notation, such as
/// `10.0.0.0/8` and `2001:db8::/32`.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Prefix {
    network: IpAddr,
    len: u8,
}

/// Why a [`Prefix`] could not be created or parsed.
#[derive(Clone, Copy, PartialEq, Eq, Debug, thiserror::Error)]
#[non_exhaustive]
pub enum InvalidPrefix {
    /// The text before the slash is not an IP address.
    #[error("the network does not begin with an IP address")]
    Address,
    /// The slash is missing, or is not followed by a decimal number without a sign or leading zeros.
    #[error("the network has no prefix length")]
    Length,
    /// The prefix is longer than an address of its family.
    #[error("the prefix length is more than {max}")]
    TooLong {
        /// The maximum length: 32 or 128.
        max: u8,
    },
    /// The address has host bits set, so it is either a typo or a single host of the network.
    #[error("the address has host bits set; the network is {network}")]
    HostBits {
        /// The network with those bits cleared.
        network: Prefix,
    },
}

impl Prefix {
    /// Creates the network of the first `len` bits of `ip`, clearing the other bits.
    pub fn new(ip: IpAddr, len: u8) -> Result<Self, InvalidPrefix> {
        let max = address_len(ip);
        if len > max {
            return Err(InvalidPrefix::TooLong { max });
        }
        // A prefix shorter than `::ffff:0:0/96` covers more than mapped addresses, so it stays IPv6.
        Ok(match (ip.to_canonical(), ip) {
            (IpAddr::V4(ip), IpAddr::V6(_)) if len >= MAPPED_LEN => {
                Self::truncate(ip.into(), len.saturating_sub(MAPPED_LEN))
            }
            _ => Self::truncate(ip, len),
        })
    }

    /// Parses a network in CIDR notation, or a single IP.
    #[doc(hidden)]
    pub fn parse_or_ip(text: &str) -> Result<Self, InvalidPrefix> {
        text.trim_matches(['[', ']']).parse().map_or_else(|_| text.parse(), |ip| Self::new(ip, address_len(ip)))
    }

    /// Returns the smallest network that one host controls: its IPv4 address or its IPv6 /64.
    pub fn host(ip: IpAddr) -> Self {
        match ip.to_canonical() {
            IpAddr::V4(ip) => Self::truncate(ip.into(), 32),
            IpAddr::V6(ip) => Self::truncate(ip.into(), 64),
        }
    }

    /// Keeps the first `len` bits of `ip` without unmapping it. `len` is capped at the length of the address.
    pub(crate) fn truncate(ip: IpAddr, len: u8) -> Self {
        let len = len.min(address_len(ip));
        let network = match ip {
            IpAddr::V4(ip) => {
                let mask = u32::MAX.checked_shl(u32::from(32_u8.saturating_sub(len))).unwrap_or(0);
                Ipv4Addr::from_bits(ip.to_bits() & mask).into()
            }
            IpAddr::V6(ip) => {
                let mask = u128::MAX.checked_shl(u32::from(128_u8.saturating_sub(len))).unwrap_or(0);
                Ipv6Addr::from_bits(ip.to_bits() & mask).into()
            }
        };
        Self { network, len }
    }

    /// Returns the enclosing network of one of the [`SIZES`].
    pub(crate) fn of_size(self, (v4, v6): (u8, u8)) -> Self {
        self.coarser(if self.network.is_ipv4() { v4 } else { v6 })
    }

    /// Returns the first address of the network.
    pub fn network(&self) -> IpAddr {
        self.network
    }

    /// Returns the prefix length in bits: at most 32 for IPv4 and 128 for IPv6.
    #[expect(clippy::len_without_is_empty, reason = "a length in bits; no network is empty")]
    pub fn len(&self) -> u8 {
        self.len
    }

    /// Whether `ip` belongs to the network.
    pub fn contains(&self, ip: IpAddr) -> bool {
        Self::truncate(ip.to_canonical(), self.len) == *self
    }

    /// Returns the enclosing network with prefix length `len`, or this one if its prefix is no longer.
    #[must_use]
    pub fn coarser(&self, len: u8) -> Self {
        Self::truncate(self.network, len.min(self.len))
    }
}

/// Returns the IP address at the start of `addr`, if it starts with `ip4`, `ip6` or a zoned `ip6`.
pub fn leading_ip(addr: &Multiaddr) -> Option<IpAddr> {
    let mut protocols = addr.protocols();
    let first = match protocols.next()? {
        Protocol::Ip6zone(_) => protocols.next()?,
        first => first,
    };
    match first {
        Protocol::Ip4(ip) => Some(ip.into()),
        Protocol::Ip6(ip) => Some(IpAddr::from(ip).to_canonical()),
        _ => None,
    }
}

/// Bits before the IPv4 address in an IPv4-mapped one.
const MAPPED_LEN: u8 = 96;

fn address_len(ip: IpAddr) -> u8 {
    if ip.is_ipv4() { 32 } else { 128 }
}

impl FromStr for Prefix {
    type Err = InvalidPrefix;

    fn from_str(text: &str) -> Result<Self, InvalidPrefix> {
        let (ip, len) = text.split_once('/').ok_or(InvalidPrefix::Length)?;
        let ip: IpAddr = ip.parse().map_err(|_| InvalidPrefix::Address)?;
        let prefix = Self::new(ip, parse_len(len).ok_or(InvalidPrefix::Length)?)?;
        let given = if prefix.network.is_ipv4() { ip.to_canonical() } else { ip };
        if prefix.network == given { Ok(prefix) } else { Err(InvalidPrefix::HostBits { network: prefix }) }
    }
}

// Accepts only the canonical form: `FromStr` would also accept a plus sign and leading zeros. Numbers above 255
// saturate, as they are too long for any address.
fn parse_len(text: &str) -> Option<u8> {
    match text.as_bytes() {
        [b'0'] => Some(0),
        [b'1'..=b'9', rest @ ..] if rest.iter().all(u8::is_ascii_digit) => Some(text.parse().unwrap_or(u8::MAX)),
        _ => None,
    }
}

impl fmt::Display for Prefix {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}/{}", self.network, self.len)
    }
}

impl fmt::Debug for Prefix {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Display::fmt(self, f)
    }
}
