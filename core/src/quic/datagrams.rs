//! UDP datagrams, as schedulers pass them in and out.

use core::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr};

/// The longest datagram that is sent. It fits a packet of 1,500 bytes over IPv6.
pub const MAX_DATAGRAM_LEN: usize = 1452;

/// Describes one or more UDP datagrams between the same two sockets, which lie one after another in a buffer.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
#[non_exhaustive]
pub struct Datagrams {
    /// The address to which the local socket is bound.
    pub socket: SocketAddr,
    /// The address of the other end.
    pub remote: SocketAddr,
    /// The length of all of them together.
    pub len: usize,
    /// The length of each but the last, which can be shorter. It is the segment size of GSO and GRO.
    pub segment_len: usize,
    /// The IP at which they have arrived, or from which they must leave. It matters for a socket on every address.
    pub local_ip: Option<IpAddr>,
    /// The two ECN bits of the IP header. 0 if the socket does not report them.
    pub ecn: u8,
}

impl Datagrams {
    /// Describes a single datagram of `len` bytes.
    pub fn new(socket: SocketAddr, remote: SocketAddr, len: usize) -> Self {
        Self { socket, remote, len, segment_len: len, local_ip: None, ecn: 0 }
    }

    /// Iterates over the datagrams at the front of `buffer`.
    pub fn split<'b>(&self, buffer: &'b [u8]) -> impl Iterator<Item = &'b [u8]> + use<'b> {
        buffer.get(..self.len).unwrap_or(buffer).chunks(self.segment_len.max(1))
    }
}

/// The address to which a dial of `remote` sends. As with TCP, the wildcard means this machine.
pub fn destination(mut remote: SocketAddr) -> SocketAddr {
    remote.set_ip(match remote.ip().to_canonical() {
        IpAddr::V4(Ipv4Addr::UNSPECIFIED) => Ipv4Addr::LOCALHOST.into(),
        IpAddr::V6(Ipv6Addr::UNSPECIFIED) => Ipv6Addr::LOCALHOST.into(),
        ip => ip,
    });
    remote
}

/// How well a socket that is bound to `socket` is placed to send to `remote`; more is better. `None` if it cannot.
///
/// One on every address is best, since the system then chooses the IP. Others count the leading bits that they share.
pub fn closeness(socket: SocketAddr, remote: SocketAddr) -> Option<u32> {
    let shared = match (socket.ip(), remote.ip()) {
        (IpAddr::V4(own), IpAddr::V4(other)) => (own.to_bits() ^ other.to_bits()).leading_zeros(),
        (IpAddr::V6(own), IpAddr::V6(other)) => (own.to_bits() ^ other.to_bits()).leading_zeros(),
        _ => return None,
    };
    if socket.ip().is_unspecified() {
        return Some(u32::MAX);
    }
    (socket.ip().is_loopback() == remote.ip().is_loopback()).then_some(shared)
}
