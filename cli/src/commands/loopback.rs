//! Warns when a node that others have to dial listens only on loopback, but works with other machines.

use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr};

use septa_core::{Multiaddr, multiaddr::Transport, node::Scope};
use septa_driver::{
    Node,
    node::{Event, EventFilter, EventKind},
};

use crate::output::warn;

/// The port that the advice names if the settings have none.
const USUAL_PORT: u16 = 4001;

/// Warns at most once. `listen` holds the addresses that were asked for, and `announced` the public ones.
pub(super) fn watch(node: &Node, listen: &[Multiaddr], announced: &[Multiaddr], seeds: &[Multiaddr]) {
    if !listen.iter().all(|address| Scope::of(address) == Some(Scope::Machine)) {
        return;
    }
    let port = listen.iter().filter_map(Multiaddr::socket).map(|(_, at)| at.port()).find(|port| *port != 0);
    if let Some(public) = announced.iter().find(|address| is_remote(address)) {
        // A proxy or a tunnel can forward to loopback, but only to a port that it knows.
        if port.is_none() {
            let port = public.socket().map(|(_, at)| at.port());
            warn(warning(&format!("announces {public}"), public, port));
        }
        return;
    }
    if let Some(seed) = seeds.iter().find(|seed| is_remote(seed)) {
        return warn(warning(&format!("has the seed {seed}"), seed, port));
    }

    // Where a name leads shows only once it is dialed.
    let mut events = node.subscribe(EventFilter::new().kind(EventKind::Opened));
    tokio::spawn(async move {
        while let Some(event) = events.next().await {
            if let Event::Opened { endpoints, .. } = event
                && is_remote(&endpoints.remote)
            {
                return warn(warning(&format!("is connected to {}", endpoints.remote), &endpoints.remote, port));
            }
        }
    });
}

fn is_remote(address: &Multiaddr) -> bool {
    Scope::Network.allows(address)
}

/// The advice has the IP version and the transport of `remote`, because the nodes of a network are set up alike.
fn warning(fact: &str, remote: &Multiaddr, port: Option<u16>) -> String {
    let is_ipv6 = remote.socket().is_some_and(|(_, at)| at.is_ipv6());
    let everywhere: IpAddr = if is_ipv6 { Ipv6Addr::UNSPECIFIED.into() } else { Ipv4Addr::UNSPECIFIED.into() };
    let transport = if remote.transport() == Some(Transport::Quic) { Transport::Quic } else { Transport::Tcp };
    let address = transport.at(SocketAddr::new(everywhere, port.unwrap_or(USUAL_PORT)));
    format!(
        "this node {fact}, but listens only on loopback, where other machines cannot reach it; \
         start it with --listen {address}"
    )
}
