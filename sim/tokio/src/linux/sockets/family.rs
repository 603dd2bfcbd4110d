//! Maps addresses between a socket and the engine. An IPv6 socket sees IPv4 as `::ffff:a.b.c.d`.

use std::{
    ffi::c_int,
    net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr},
};

use septa_sim_engine::plain::Binding;
use septa_sim_libc::{Address, Answer, Errno, c};

#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Family {
    V4,
    V6,
}

impl Family {
    pub(super) fn domain(self) -> c_int {
        match self {
            Self::V4 => c::AF_INET,
            Self::V6 => c::AF_INET6,
        }
    }

    /// The address of a socket that is not bound.
    pub(super) fn unbound(self) -> SocketAddr {
        match self {
            Self::V4 => (Ipv4Addr::UNSPECIFIED, 0).into(),
            Self::V6 => (Ipv6Addr::UNSPECIFIED, 0).into(),
        }
    }

    pub(super) fn parse(self, address: &Address) -> Answer<SocketAddr> {
        match (self, address) {
            (Self::V4, Address::Ip(address @ SocketAddr::V4(_)))
            | (Self::V6, Address::Ip(address @ SocketAddr::V6(_))) => {
                Ok(SocketAddr::new(address.ip().to_canonical(), address.port()))
            }
            (Self::V6, Address::Ip(_)) => Err(Errno(c::EINVAL)),
            _ => Err(Errno(c::EAFNOSUPPORT)),
        }
    }

    pub(super) fn show(self, address: SocketAddr) -> Address {
        Address::Ip(SocketAddr::new(self.show_ip(address.ip()), address.port()))
    }

    pub(super) fn show_ip(self, ip: IpAddr) -> IpAddr {
        match ip {
            IpAddr::V4(ip) if self == Self::V6 => ip.to_ipv6_mapped().into(),
            _ => ip,
        }
    }
}

/// Checks that a socket can reach an address. An unspecified one stands for the loopback.
pub(super) fn destination(binding: &Binding, mut remote: SocketAddr) -> Answer<SocketAddr> {
    if remote.ip().is_unspecified() {
        remote.set_ip(if remote.is_ipv6() { Ipv6Addr::LOCALHOST.into() } else { Ipv4Addr::LOCALHOST.into() });
    }
    if !binding.has_family_of(remote.ip()) {
        return Err(Errno(c::ENETUNREACH));
    }
    if binding.ip.is_loopback() && !remote.ip().is_loopback() && !remote.ip().is_multicast() {
        return Err(Errno(c::EINVAL));
    }
    Ok(remote)
}
