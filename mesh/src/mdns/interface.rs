//! The addresses of this machine, and the networks that they form.

use alloc::{vec, vec::Vec};
use core::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr};

use super::config::{MAX_ADDRS, MAX_INTERFACES};

const PORT: u16 = 5353;

/// One address of a network interface.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub struct Interface {
    /// The system's number of the interface.
    pub index: u32,
    /// The address.
    pub ip: IpAddr,
    /// The number of leading bits that the addresses of its subnet share.
    pub prefix_len: u8,
}

impl Interface {
    /// The multicast group and the port that its socket joins and sends to.
    pub fn group(&self) -> SocketAddr {
        match self.ip {
            IpAddr::V4(_) => (Ipv4Addr::new(224, 0, 0, 251), PORT).into(),
            IpAddr::V6(_) => (Ipv6Addr::new(0xff02, 0, 0, 0, 0, 0, 0, 0xfb), PORT).into(),
        }
    }

    fn contains(&self, ip: IpAddr) -> bool {
        let common_bits = match (self.ip, ip) {
            (IpAddr::V4(own), IpAddr::V4(ip)) => (own.to_bits() ^ ip.to_bits()).leading_zeros(),
            (IpAddr::V6(own), IpAddr::V6(ip)) => (own.to_bits() ^ ip.to_bits()).leading_zeros(),
            _ => return false,
        };
        common_bits >= self.prefix_len.into()
    }
}

/// The addresses that share a socket: those of an interface in one IPv4 subnet, or all its IPv6 addresses.
///
/// Each IPv4 subnet needs its own source address, as peers drop senders from outside. The IPv6 source is link-local.
#[derive(Debug)]
pub(super) struct Network {
    /// The address of the socket.
    pub(super) source: Interface,
    addrs: Vec<Interface>,
}

impl Network {
    pub(super) fn all(interfaces: &[Interface], listeners: &[SocketAddr]) -> Vec<Self> {
        let mut usable: Vec<Interface> = interfaces.iter().copied().filter(|own| is_reachable(own.ip)).collect();
        // Peers dial the source of a packet, so an address that a listener names comes first.
        usable.sort_by_key(|own| listeners.iter().all(|listener| listener.ip() != own.ip));
        let mut networks: Vec<Self> = Vec::new();
        for own in usable {
            if let Some(network) = networks.iter_mut().find(|network| network.shares_socket_with(own)) {
                network.addrs.push(own);
            } else if networks.len() < MAX_INTERFACES {
                networks.push(Self { source: own, addrs: vec![own] });
            }
        }
        networks
    }

    fn shares_socket_with(&self, other: Interface) -> bool {
        let are_ipv6 = self.source.ip.is_ipv6() && other.ip.is_ipv6();
        self.source.index == other.index && (are_ipv6 || self.source.contains(other.ip))
    }

    /// The addresses at which this network reaches the listeners. Those on other networks stay private.
    pub(super) fn listen_addrs(&self, listeners: &[SocketAddr]) -> Vec<SocketAddr> {
        let at = |ip: IpAddr| {
            let accepts =
                move |bound: IpAddr| bound == ip || (bound.is_unspecified() && bound.is_ipv6() == ip.is_ipv6());
            listeners.iter().filter(move |addr| accepts(addr.ip())).map(move |addr| SocketAddr::new(ip, addr.port()))
        };
        self.addrs.iter().flat_map(|own| at(own.ip)).take(MAX_ADDRS).collect()
    }

    /// Whether `sender` is on the link. Otherwise a public host would take invented peers from the whole internet.
    pub(super) fn has_sender(&self, sender: IpAddr) -> bool {
        self.contains(sender) || (self.source.ip.is_ipv6() && is_scoped(sender))
    }

    /// Returns where to dial a peer that `sender` claims to be at `claimed`.
    ///
    /// The sender's IP replaces the claimed one, so that a packet cannot aim dials at other hosts. A link-local sender
    /// cannot be dialed; its claim counts if it stays within this network.
    pub(super) fn dial_addr(&self, sender: IpAddr, claimed: SocketAddr) -> Option<SocketAddr> {
        let ip = if is_scoped(sender) { claimed.ip() } else { sender };
        let is_listening = claimed.port() != 0 && (is_reachable(claimed.ip()) || claimed.ip().is_unspecified());
        (is_listening && claimed.is_ipv6() == ip.is_ipv6() && self.contains(ip)).then(|| (ip, claimed.port()).into())
    }

    fn contains(&self, ip: IpAddr) -> bool {
        is_reachable(ip) && self.addrs.iter().any(|own| own.contains(ip))
    }
}

/// Whether another host can dial `ip`.
fn is_reachable(ip: IpAddr) -> bool {
    !(ip.is_loopback() || ip.is_unspecified() || ip.is_multicast() || is_scoped(ip))
}

/// Link-local IPv6 needs a scope, which a multiaddr drops.
fn is_scoped(ip: IpAddr) -> bool {
    matches!(ip, IpAddr::V6(ip) if ip.is_unicast_link_local())
}
