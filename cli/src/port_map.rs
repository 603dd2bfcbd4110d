//! What the commands with `--port-map` share.

use std::time::Duration;

use septa_core::Multiaddr;
use septa_driver::{
    Node, NodeBuilder,
    nat::PortMapError,
    node::{Component, Event, EventFilter, EventKind},
};

use crate::{args::PortMap, failure::Failure, output::warn, signals};

/// How often the printed addresses are compared with the current ones.
const CHECK: Duration = Duration::from_secs(1);

impl PortMap {
    pub(crate) fn configure(&self, builder: NodeBuilder) -> NodeBuilder {
        builder.port_mapping(self.port_map)
    }
}

/// Waits for the router, and returns the addresses to print. Warns later if others replace them.
///
/// A command goes on without a mapping, because the local network still works and the router may come later.
pub(crate) async fn addresses(node: &Node) -> Result<Vec<Multiaddr>, Failure> {
    let outcome = tokio::select! {
        biased;
        outcome = node.mapped_addrs() => outcome,
        by = signals::stop_requested() => return Err(Failure::stopped(by)),
    };

    let addresses = outcome.unwrap_or_default();
    tokio::spawn(report_changes(node.clone(), addresses.clone()));
    Ok(addresses)
}

async fn report_changes(node: Node, mut printed: Vec<Multiaddr>) {
    loop {
        match node.mapped_addrs().await {
            Ok(current) => {
                for address in current.iter().filter(|address| !printed.contains(address)) {
                    warn(format_args!("this node has a new public address: {address}"));
                }
                printed = current;
            }
            Err(PortMapError::Off) => return,
            Err(_) => {}
        }
        tokio::time::sleep(CHECK).await;
    }
}

/// Warns of failures and recoveries, for a command that prints neither its node's events nor a log.
pub(crate) fn report_failures(node: &Node) {
    let mut events = node.subscribe(EventFilter::new().kind(EventKind::Failing).kind(EventKind::Recovered));
    tokio::spawn(async move {
        while let Some(event) = events.next().await {
            match event {
                Event::Failing { component: Component::PortMapping, cause } => {
                    warn(format_args!("port mapping does not work: {cause}"));
                }
                Event::Recovered { component: Component::PortMapping } => warn("port mapping works again"),
                _ => {}
            }
        }
    });
}
