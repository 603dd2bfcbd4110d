//! The addresses of this node that a person can type on another machine.

use std::{
    collections::BTreeMap,
    net::{IpAddr, Ipv4Addr, SocketAddr},
};

use septa_core::{
    Multiaddr,
    multiaddr::{Transport, binding, notation::over_other_transport},
};
use septa_driver::{Node, Runtime};

use crate::{args::address::Binding, failure::Failure, output::warn};

/// Listens on `addresses`, or without any on a free port of every address. Returns the listeners, those of TCP first.
pub(crate) async fn listen(node: &Node, addresses: &[Binding]) -> Result<Vec<Multiaddr>, Failure> {
    let address = Transport::Tcp.at((Ipv4Addr::UNSPECIFIED, 0).into());
    let everywhere = [Binding { address, adds_quic: true, adds_ipv6: true }];
    let bindings = if addresses.is_empty() { &everywhere } else { addresses };

    let skipped = |address: Multiaddr, error| {
        // Many machines lack IPv6, which is not worth a warning.
        if address.transport() == Some(Transport::Quic) {
            warn(format_args!("{error}; only TCP is used there"));
        }
    };
    node.bind_all(bindings, skipped).await.map_err(|error| Failure::new(error, "choose another --listen address"))
}

/// Listens at `socket`, or on another port if that one is taken. `None` if the machine lacks its IP version.
pub(crate) async fn listen_preferably(node: &Node, transport: Transport, socket: SocketAddr) -> Option<Multiaddr> {
    match node.listen(&transport.at(socket)).await {
        Ok(bound) => Some(bound),
        Err(_) => node.listen(&transport.at((socket.ip(), 0).into())).await.ok(),
    }
}

/// Leaves out each address that is the fallback of an earlier one, and so is dialed anyway.
pub(crate) fn without_fallbacks(addresses: Vec<Multiaddr>) -> Vec<Multiaddr> {
    let mut kept = Vec::new();
    for address in addresses {
        if over_other_transport(&address).is_none_or(|other| !kept.contains(&other)) {
            kept.push(address);
        }
    }
    kept
}

/// Returns the addresses that the router forwards, and then each at which the node listens, by transport.
///
/// Loopback is left out unless there is nothing else.
pub(crate) async fn all_addresses(node: &Node) -> Vec<Multiaddr> {
    let mut listeners = BTreeMap::<Transport, (Multiaddr, Vec<SocketAddr>)>::new();
    for address in node.listen_addrs() {
        let Some((transport, at)) = address.socket() else { continue };
        listeners.entry(transport).or_insert((address, Vec::new())).1.push(at);
    }

    let mapped = node.mapped_addrs().await.unwrap_or_default();
    let mut all: Vec<_> = mapped.iter().filter_map(Multiaddr::without_peer).collect();
    for (first, sockets) in listeners.values() {
        all.extend(served_sockets(&**node.runtime(), sockets).await.into_iter().filter_map(|at| first.with_socket(at)));
    }
    all
}

/// The IP of an address of any transport.
pub(crate) fn ip_of(address: &Multiaddr) -> Option<IpAddr> {
    address.socket().map(|(_, at)| at.ip())
}

/// Returns each IP and port that the listeners serve.
pub(crate) async fn served_sockets(runtime: &dyn Runtime, listeners: &[SocketAddr]) -> Vec<SocketAddr> {
    let interfaces = runtime.interfaces().await.unwrap_or_default();
    let ips: Vec<_> = interfaces.iter().map(|interface| interface.ip).collect();
    binding::served_sockets(listeners, &ips)
}
