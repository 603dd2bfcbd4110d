//! Tells the core the addresses of the machine, and ends the connections that have lost theirs.

use std::{io, net::IpAddr, sync::Arc};

use septa_core::node::{Event, Scope};

use super::shared::NodeShared;

/// Whether the event shows that the node uses the network. One that stays on loopback has nothing to watch.
pub(super) fn leaves_machine(event: &Event) -> bool {
    let is_outside = |addr| Scope::of(addr) != Some(Scope::Machine);
    match event {
        Event::Opened { endpoints, .. } => is_outside(&endpoints.local),
        Event::DialFailed { attempts, .. } => attempts.iter().any(|attempt| is_outside(&attempt.addr)),
        _ => false,
    }
}

/// Never ends. The task of the node polls it, and then carries out the core's actions.
pub(super) async fn watch(node: Arc<NodeShared>) {
    let runtime = &node.endpoint.runtime;
    loop {
        match runtime.interfaces().await.map(|all| all.iter().map(|own| own.ip).collect::<Vec<IpAddr>>()) {
            Ok(ips) => {
                node.endpoint.interfaces_listed(&ips);
                fail_lost(&node, &ips);
            }
            Err(error) if error.kind() == io::ErrorKind::Unsupported => return std::future::pending().await,
            // A failed listing, as when file descriptors run out, says nothing about the addresses.
            Err(_) => {}
        }
        runtime.interfaces_changed().await;
    }
}

fn fail_lost(node: &NodeShared, ips: &[IpAddr]) {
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
