//! The numbers of hosts and tasks, and the addresses of hosts.

use std::net::{IpAddr, Ipv4Addr, Ipv6Addr};

/// Hosts are numbered from 1, in the order of their creation.
pub(crate) type HostId = u32;

/// Owns the tasks and alarms of the simulator and the scenario. They use true time, and no crash ends them.
pub(crate) const NO_HOST: HostId = 0;

/// Maximum number of hosts: the number of addresses.
pub(crate) const MAX_HOSTS: u32 = 65_535;

/// Spawned tasks are numbered from 1.
pub(crate) type TaskId = u32;

/// The task that [`Simulation::block_on`](crate::Simulation::block_on) waits for.
pub(crate) const MAIN: TaskId = 0;

/// One of the addresses that a host or a router can have. Its value is a part of the IP.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Alias {
    Original = 0,
    /// That of the fault `new-ip`.
    New = 20,
    /// That of the fault `extra-ip`.
    Extra = 30,
}

impl Alias {
    pub(crate) fn from_value(value: u16) -> Option<Self> {
        [Self::Original, Self::New, Self::Extra].into_iter().find(|alias| *alias as u16 == value)
    }
}

/// The address of a host: `10.0.x.y` or `fd00::x`.
pub fn ip_of(host: HostId, v6: bool) -> IpAddr {
    private_ip(host, Alias::Original, v6)
}

pub(crate) fn private_ip(host: HostId, alias: Alias, v6: bool) -> IpAddr {
    let [_, _, high, low] = host.to_be_bytes();
    if v6 {
        IpAddr::V6(Ipv6Addr::new(0xfd00, 0, 0, 0, 0, 0, alias as u16, u16::from_be_bytes([high, low])))
    } else {
        IpAddr::V4(Ipv4Addr::new(10, alias as u8, high, low))
    }
}

/// The inverse of [`private_ip`].
pub(crate) fn parse_private(ip: IpAddr) -> Option<(HostId, Alias)> {
    let (host, alias) = match ip {
        IpAddr::V4(ip) => match ip.octets() {
            [10, alias, high, low] => (u16::from_be_bytes([high, low]), alias.into()),
            _ => return None,
        },
        IpAddr::V6(ip) => match ip.segments() {
            [0xfd00, 0, 0, 0, 0, 0, alias, host] => (host, alias),
            _ => return None,
        },
    };
    Some((host.into(), Alias::from_value(alias)?))
}

/// The host to which this private address belongs.
pub(crate) fn host_at(ip: IpAddr) -> Option<HostId> {
    parse_private(ip).map(|(host, _)| host)
}

/// Returns the index of a host in a report, or `None` for the simulator itself.
pub(crate) fn index_of(host: HostId) -> Option<usize> {
    usize::try_from(host).ok()?.checked_sub(1)
}

/// Returns which end of its connection a socket is: 0 for the dialer, 1 for the listener.
pub(crate) fn end_of(socket: u64) -> usize {
    usize::from(socket % 2 == 1)
}
