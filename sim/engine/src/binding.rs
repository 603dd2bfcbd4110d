//! The rules by which sockets share a port.

use std::net::IpAddr;

/// The addresses that a socket takes at its port, and the options by which others can share them.
#[derive(Clone, Copy, Debug)]
pub struct Binding {
    /// The bound address. An unspecified one stands for all of its family.
    pub ip: IpAddr,
    /// Whether `[::]` also takes IPv4.
    pub is_dual_stack: bool,
    /// `SO_REUSEADDR`.
    pub reuses_address: bool,
    /// `SO_REUSEPORT`.
    pub reuses_port: bool,
}

impl Binding {
    /// Returns a binding in one family that shares nothing.
    pub(crate) fn exclusive(ip: IpAddr) -> Self {
        Self { ip, is_dual_stack: false, reuses_address: false, reuses_port: false }
    }

    /// Whether the socket can use addresses of this one's family.
    pub fn has_family_of(&self, ip: IpAddr) -> bool {
        self.ip.is_ipv6() == ip.is_ipv6() || (self.is_dual_stack && self.ip.is_ipv6() && self.ip.is_unspecified())
    }

    pub(crate) fn covers(&self, ip: IpAddr) -> bool {
        self.ip == ip || (self.ip.is_unspecified() && self.has_family_of(ip))
    }

    /// Whether a socket cannot take the port of `other`. `SO_REUSEADDR` does not share the port of a listener.
    pub(crate) fn conflicts_with(&self, other: &Self, is_other_listening: bool) -> bool {
        let is_shared = (self.reuses_port && other.reuses_port)
            || (self.reuses_address && other.reuses_address && !is_other_listening);
        !is_shared && (self.covers(other.ip) || other.covers(self.ip))
    }
}
