//! The way to the Internet, which decides whose responses are trusted.

use core::net::Ipv4Addr;

/// How this machine reaches the Internet over IPv4.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct DefaultRoute {
    /// The source address of its packets.
    pub local: Ipv4Addr,
    /// The number of leading bits that the addresses of its subnet share.
    pub prefix_len: u8,
    /// The router, which is then the only device whose responses count.
    ///
    /// If it is unknown, NAT-PMP asks the subnet's first address, and any device of the subnet can respond to UPnP.
    pub gateway: Option<Ipv4Addr>,
}

impl DefaultRoute {
    pub(super) fn likely_gateway(self) -> Ipv4Addr {
        self.gateway.unwrap_or(self.subnet_of(self.local) | Ipv4Addr::from_bits(1))
    }

    pub(crate) fn can_be_router(self, ip: Ipv4Addr) -> bool {
        match self.gateway {
            Some(gateway) => ip == gateway,
            None => ip != self.local && self.subnet_of(ip) == self.subnet_of(self.local),
        }
    }

    fn subnet_of(self, ip: Ipv4Addr) -> Ipv4Addr {
        let host_bits = u32::MAX.checked_shr(self.prefix_len.into()).unwrap_or(0);
        ip & Ipv4Addr::from_bits(!host_bits)
    }
}
