//! The NAT-PMP server of the routers (RFC 6886).

use std::{
    io,
    net::{IpAddr, Ipv4Addr, SocketAddr},
    time::Duration,
};

use septa_core::{Instant, multiaddr::Transport};
use septa_driver::runtime::DefaultRoute;

use super::{Inner, Table, Topology};
use crate::{
    ids::HostId,
    nat::{Router, addresses::Owner},
};

/// The address of each router within its home. No host has it.
const GATEWAY: Ipv4Addr = Ipv4Addr::new(10, 255, 255, 254);
pub(crate) const SERVER: SocketAddr = SocketAddr::new(IpAddr::V4(GATEWAY), 5351);

/// A public port that a host has asked for.
pub(super) struct Lease {
    pub(super) port: u16,
    pub(super) inner: Inner,
    pub(super) until: Instant,
}

impl Topology {
    pub(crate) fn default_route(&self, host: HostId) -> io::Result<DefaultRoute> {
        match self.own_ip(host, false) {
            IpAddr::V4(local) => Ok(DefaultRoute { local, prefix_len: 8, gateway: Some(GATEWAY) }),
            IpAddr::V6(_) => Err(io::ErrorKind::NetworkUnreachable.into()),
        }
    }

    pub(crate) fn set_port_mapping(&mut self, router: Router, is_enabled: bool) {
        for table in self.routers.get_mut(usize::from(router.0)).into_iter().flatten() {
            table.has_nat_pmp = is_enabled;
            table.leases.retain(|_| is_enabled);
        }
    }

    /// Returns the response of a host's router, if there is one. Its uptime is always zero.
    pub(crate) fn serve_nat_pmp(
        &mut self,
        now: Instant,
        host: HostId,
        from: IpAddr,
        request: &[u8],
    ) -> Option<Vec<u8>> {
        let &[0, opcode @ 0..=2, ..] = request else { return None };
        let transport = if opcode == 1 { Transport::Quic } else { Transport::Tcp };
        let (router, table) = self.table(host, (now, transport)).filter(|(_, table)| table.has_nat_pmp)?;
        let mut response = vec![0, 128 + opcode, 0, 0, 0, 0, 0, 0];

        if opcode == 0 {
            let router = Owner::Router(router);
            let IpAddr::V4(ip) = router.public_ip(self.addresses.default_source(router)) else { return None };
            response.extend(ip.octets());
            return Some(response);
        }

        let internal = u16::from_be_bytes(*request.get(4..)?.first_chunk()?);
        let suggested = u16::from_be_bytes(*request.get(6..)?.first_chunk()?);
        let seconds = u32::from_be_bytes(*request.get(8..)?.first_chunk()?);
        let inner = Inner::new(host, SocketAddr::new(from, internal));
        table.leases.retain(|lease| lease.inner != inner);

        let until = now.saturating_add(Duration::from_secs(seconds.into()));
        let external = if seconds == 0 { 0 } else { table.lease(inner, suggested, until)? };
        response.extend(internal.to_be_bytes());
        response.extend(external.to_be_bytes());
        response.extend(seconds.to_be_bytes());
        Some(response)
    }
}

impl Table {
    /// Grants the first port from `suggested` on that leads nowhere else.
    fn lease(&mut self, inner: Inner, suggested: u16, until: Instant) -> Option<u16> {
        let is_usable = |port: &u16| {
            let users = self.flows.iter().filter(|flow| flow.port == *port).map(|flow| flow.inner);
            users.chain(self.forwarded(*port)).all(|user| user == inner)
        };
        let port = (suggested.max(1)..=u16::MAX).find(is_usable)?;
        self.leases.push(Lease { port, inner, until });
        Some(port)
    }
}
