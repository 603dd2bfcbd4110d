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
            warn(format_args!("{error}; until that port is free, only TCP is used there"));
        }
    };
    node.bind_all(bindings, skipped).await.map_err(|error| Failure::new(error, "choose another --listen address"))
}

/// Works like [`listen`] for one of the `given` bindings. Port 0 stands for `last_port` if that is free.
pub(crate) async fn listen_again(
    node: &Node,
    binding: &Binding,
    given: &[Binding],
    last_port: Option<u16>,
) -> Result<Vec<Multiaddr>, Failure> {
    let mut binding = binding.clone();
    if let Some((_, at)) = binding.address.socket() {
        // The added listener must not take the port of a later binding.
        binding.adds_quic &= !named_quic(given).any(|quic| quic.port() == at.port() && quic.is_ipv4() == at.is_ipv4());

        if let (0, Some(port)) = (at.port(), last_port)
            && let Some(address) = binding.address.with_socket((at.ip(), port).into())
            && let Ok(listeners) = listen(node, &[Binding { address, ..binding }]).await
        {
            return Ok(listeners);
        }
    }
    listen(node, &[binding]).await
}

/// Whether this is a QUIC listener that one of the `given` bindings has added to its TCP port.
pub(crate) fn is_added(listener: &Multiaddr, given: &[Binding]) -> bool {
    let Some((Transport::Quic, at)) = listener.socket() else { return false };
    let is_named = named_quic(given).any(|quic| quic.ip() == at.ip() && [0, at.port()].contains(&quic.port()));
    !is_named && given.iter().any(|binding| binding.adds_quic && ip_of(&binding.address) == Some(at.ip()))
}

fn named_quic(bindings: &[Binding]) -> impl Iterator<Item = SocketAddr> {
    let sockets = bindings.iter().filter_map(|binding| binding.address.socket());
    sockets.filter(|(transport, _)| *transport == Transport::Quic).map(|(_, at)| at)
}

/// The port of the first listener.
pub(crate) fn first_port(listeners: &[Multiaddr]) -> Option<u16> {
    listeners.first()?.socket().map(|(_, at)| at.port())
}

/// Listens at `socket`, or on another port if that one is taken. `None` if the machine lacks its IP version.
pub(crate) async fn listen_preferably(node: &Node, transport: Transport, socket: SocketAddr) -> Option<Multiaddr> {
    match node.bind(transport.at(socket)).await {
        Ok(bound) => Some(bound),
        Err(_) => node.bind(transport.at((socket.ip(), 0).into())).await.ok(),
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
