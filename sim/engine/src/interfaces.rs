//! The network interfaces that a host reports to its program.

use std::{
    future::poll_fn,
    net::{IpAddr, Ipv4Addr, Ipv6Addr},
    sync::Arc,
    task::Poll,
    time::Duration,
};

use septa_driver::runtime::InterfaceAddr;

use crate::{ids::HostId, world::World};

/// The interval at which real runtimes list the interfaces.
const POLL_INTERVAL: Duration = Duration::from_secs(1);
/// A node gives up a missing address only after several listings, so those go on for this long after a change.
const POLL_AFTER_CHANGE: Duration = Duration::from_secs(10);

pub(crate) fn list(world: &World, host: HostId) -> Vec<InterfaceAddr> {
    let mut addrs = vec![
        InterfaceAddr::new("lo", 1, Ipv4Addr::LOCALHOST.into(), 8),
        InterfaceAddr::new("lo", 1, Ipv6Addr::LOCALHOST.into(), 128),
    ];
    let ethernet = |ip: IpAddr| InterfaceAddr::new("eth0", 2, ip, if ip.is_ipv6() { 64 } else { 16 });
    world.network.topology(|topology| addrs.extend(topology.own_ips(host).map(ethernet)));
    addrs
}

/// Waits until the interfaces should be listed again. A host whose addresses stay needs no timer.
pub(crate) async fn changed(world: Arc<World>, host: HostId) {
    let network = &world.network;
    let changed_at = || network.topology(|topology| topology.addresses.changed_at(host));

    let last = changed_at();
    if last.is_none_or(|at| network.now().saturating_duration_since(at) > POLL_AFTER_CHANGE) {
        poll_fn(|cx| {
            if changed_at() != last {
                return Poll::Ready(());
            }
            network.topology(|topology| topology.addresses.watch(host, cx.waker()));
            Poll::Pending
        })
        .await;
    }
    world.sleep(POLL_INTERVAL).await;
}
