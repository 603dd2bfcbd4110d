//! Tells the core the addresses of the machine, and ends the connections that have lost theirs.

use std::net::IpAddr;

use septa_core::node::{Event, Scope};

use super::shared::NodeShared;

/// Whether the event shows that the node uses the network. One that stays on loopback has nothing to watch.
pub(crate) fn leaves_machine(event: &Event) -> bool {
    let is_outside = |addr| Scope::of(addr) != Some(Scope::Machine);
    match event {
        Event::Opened { endpoints, .. } => is_outside(&endpoints.local),
        Event::DialFailed { attempts, .. } => attempts.iter().any(|attempt| is_outside(&attempt.addr)),
        _ => false,
    }
}

pub(super) fn handle_list(node: &NodeShared, ips: &[IpAddr]) {
    node.endpoint.interfaces_listed(ips);

    let lost = node.update(|state, now| state.core.handle_interfaces(now, ips));
    for (connection, cause) in lost.into_iter().filter_map(|(id, cause)| Some((node.connection(id)?, cause))) {
        let now = node.now();
        connection.update_and_wake(|inner| {
            if let Ok(core) = inner.core() {
                core.handle_failure(now, &cause);
            }
        });
        connection.wake_task();
    }
}
