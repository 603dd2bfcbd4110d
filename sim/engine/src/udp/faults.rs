//! What the active faults do to a datagram between two hosts.

use std::{collections::BTreeMap, net::SocketAddr, time::Duration};

use crate::{
    ids::HostId,
    network::Network,
    plan::{FaultKind, UdpFault},
};

/// Under [`UdpFault::NewPorts`], a port as others see it differs from the true one in these bits.
const PORT_MASK: u16 = 0x2000;

/// By the ID of the fault.
#[derive(Default)]
pub(super) struct Faults(pub(super) BTreeMap<u64, (HostId, UdpFault)>);

impl Faults {
    /// Maps between the true address of a socket and the one that others see, in either direction.
    pub(super) fn translate(&self, network: &Network, host: HostId, mut addr: SocketAddr) -> SocketAddr {
        if self.0.values().any(|fault| *fault == (host, UdpFault::NewPorts)) {
            network.sink.fired(FaultKind::NewPorts, host);
            addr.set_port(addr.port() ^ PORT_MASK);
        }
        addr
    }

    /// Returns the extra delay of each copy that arrives.
    pub(super) fn copies(&self, network: &Network, (from, to): (HostId, HostId), len: usize) -> Vec<Duration> {
        let mut copies = vec![Duration::ZERO];
        for (_, fault) in self.0.values().filter(|(host, _)| from != to && [from, to].contains(host)) {
            let strikes = |percent: u8| network.draw(100) < u64::from(percent);
            match *fault {
                UdpFault::Loss(percent) if strikes(percent) => copies.clear(),
                UdpFault::Mtu(most) if len > usize::from(most) => copies.clear(),
                UdpFault::Repeat(percent) if strikes(percent) => copies.extend(copies.first().copied()),
                UdpFault::Reorder(by) => {
                    let most = u64::try_from(by.as_nanos()).unwrap_or(u64::MAX);
                    copies.iter_mut().for_each(|delay| *delay += Duration::from_nanos(network.draw(most)));
                }
                _ => continue,
            }
            network.sink.fired_between(fault.kind(), from, to);
        }
        copies
    }
}
