//! The Internet of a simulation: public hosts, and homes behind NAT routers. It is IPv4 only.
//!
//! Hosts that are neither share one private network, and cannot reach these.

pub(crate) mod addresses;
pub(crate) mod dial;
pub(crate) mod sockets;
pub(crate) mod topology;

use std::{net::IpAddr, time::Duration};

use self::addresses::Owner;
use crate::ids::Alias;

/// How a router chooses the public port of a connection (RFC 4787, section 4.1).
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Mapping {
    /// The host's own port if it is free, for every destination.
    KeepPort,
    /// Another port, the same for every destination.
    PerPort,
    /// Another port for each destination. Such a NAT is called symmetric.
    PerDestination,
}

/// Whose packets a router lets in at a mapped port (RFC 4787, section 5). It drops the others.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Filtering {
    /// Those of any host.
    Open,
    /// Those from an IP address that the host has dialed.
    Address,
    /// Those from an address and port that the host has dialed.
    AddressAndPort,
}

/// The behaviour of a router. The defaults are those of a usual home router.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct NatOptions {
    /// How public ports are chosen. Default: [`Mapping::KeepPort`].
    pub mapping: Mapping,
    /// Whose packets come in. Default: [`Filtering::AddressAndPort`].
    pub filtering: Filtering,
    /// How long a mapping lasts without traffic. Its connection then dies silently. Default: 2 min.
    pub lifetime: Duration,
    /// A port at which any host reaches the same port of the home's first host. Default: none.
    pub forwarded: Option<u16>,
}

impl Default for NatOptions {
    fn default() -> Self {
        let lifetime = Duration::from_secs(120);
        Self { mapping: Mapping::KeepPort, filtering: Filtering::AddressAndPort, lifetime, forwarded: None }
    }
}

/// A router of a simulation.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub struct Router(pub(crate) u16);

impl Router {
    /// Its public address, unless a [fault](crate::plan::PathFault::NewIp) has replaced it.
    pub fn ip(self) -> IpAddr {
        Owner::Router(self).public_ip(Alias::Original)
    }
}
