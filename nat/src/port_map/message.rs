//! The requests and responses that both protocols encode.

use core::{
    net::{Ipv4Addr, SocketAddrV4},
    time::Duration,
};

/// The lease that is requested. After a crash, the port stays open for this long.
pub(super) const LEASE_SECONDS: u32 = 600;

/// A port of this machine. TCP and WebSocket listeners can share one.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) struct Port {
    pub(crate) is_udp: bool,
    pub(crate) addr: SocketAddrV4,
}

/// A port of the router that leads to one of this machine.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) struct Mapping {
    pub(crate) internal: Port,
    pub(crate) external: u16,
}

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum Request {
    ExternalIp,
    /// Creates or renews the mapping.
    Add(Mapping),
    /// Asks whether the router holds the mapping. Only UPnP has it.
    Check(Mapping, Purpose),
    Remove(Mapping),
}

/// Why a mapping is checked.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum Purpose {
    /// The router may have lost it. Adding it again and again could wear out the router's flash memory.
    Renewal,
    /// Adding has failed with this code. Some routers report a conflict with the very mapping that is renewed.
    Refusal(u16),
    /// UPnP removes by the external port, which another machine can have taken after a restart of the router.
    Removal,
}

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum Response {
    ExternalIp(Ipv4Addr),
    /// The router holds the mapping, at this port. UPnP tells the remaining lease only in a check.
    Held {
        external: u16,
        lease: Option<Duration>,
    },
    /// The router does not hold the mapping, or no longer.
    Absent,
    Refused(u16),
}
