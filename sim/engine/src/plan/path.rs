//! The faults of a host's path to the network.

use serde::{Deserialize, Serialize};

use super::kind::FaultKind;

/// A change of the path between a host and all others. [`FaultKind::paths`] lists their kinds for a menu.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[non_exhaustive]
pub enum PathFault {
    /// Silently drops all datagrams, while TCP works. Lasting.
    BlockUdp,
    /// Silently holds back the data and the dials of TCP, while UDP works. Lasting.
    BlockTcp,
    /// Replaces the public IP of the host's router, or the host's own IPs if it has no router. Lasting.
    ///
    /// Packets to the old address are lost until it returns, when the fault ends. At both changes, TCP connections die
    /// silently. The old address can still be bound, so a host can restart meanwhile.
    NewIp,
    /// Gives the host a second IP, which is the default source of its dials and datagrams. Lasting.
    ///
    /// Both addresses stay valid, also after the fault, as when IPv6 privacy addresses rotate.
    ExtraIp,
    /// [Restarts](crate::Simulation::restart_router) the host's router. One-shot.
    ///
    /// Without a router, the host's TCP connections die silently, as when a firewall forgets them.
    RouterRestart,
    /// Lowers the [bandwidth](crate::LinkOptions::bandwidth) to this many bytes per second. Lasting.
    ///
    /// It also affects existing connections. Their data arrives packet by packet.
    SlowLink(u32),
    /// Silently drops the datagrams that the host sends. It counts as [`FaultKind::BlockUdp`]. Lasting.
    BlockUdpFrom,
}

impl PathFault {
    pub(crate) fn kind(self) -> FaultKind {
        match self {
            Self::BlockUdp | Self::BlockUdpFrom => FaultKind::BlockUdp,
            Self::BlockTcp => FaultKind::BlockTcp,
            Self::NewIp => FaultKind::NewIp,
            Self::ExtraIp => FaultKind::ExtraIp,
            Self::RouterRestart => FaultKind::RouterRestart,
            Self::SlowLink(_) => FaultKind::SlowLink,
        }
    }
}
