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

/// The address of a host: `10.0.x.y` or `fd00::x`.
pub fn ip_of(host: HostId, v6: bool) -> IpAddr {
    let [_, _, high, low] = host.to_be_bytes();
    if v6 {
        IpAddr::V6(Ipv6Addr::new(0xfd00, 0, 0, 0, 0, 0, 0, u16::from_be_bytes([high, low])))
    } else {
        IpAddr::V4(Ipv4Addr::new(10, 0, high, low))
    }
}

/// The host that has this address.
pub(crate) fn host_at(ip: IpAddr) -> Option<HostId> {
    match ip {
        IpAddr::V4(ip) => match ip.octets() {
            [10, 0, high, low] => Some(u32::from_be_bytes([0, 0, high, low])),
            _ => None,
        },
        IpAddr::V6(ip) => match ip.segments() {
            [0xfd00, 0, 0, 0, 0, 0, 0, host] => Some(u32::from(host)),
            _ => None,
        },
    }
}

/// Returns the index of a host in a report, or `None` for the simulator itself.
pub(crate) fn index_of(host: HostId) -> Option<usize> {
    usize::try_from(host).ok()?.checked_sub(1)
}

/// Returns which end of its connection a socket is: 0 for the dialer, 1 for the listener.
pub(crate) fn end_of(socket: u64) -> usize {
    usize::from(socket % 2 == 1)
}
