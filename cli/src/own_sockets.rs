//! The addresses of this node that a person can type on another machine.

use std::{
    collections::BTreeMap,
    net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr},
};

use septa_core::{Multiaddr, multiaddr::Transport};
use septa_driver::{ListenError, Node, Runtime};

use crate::{args::address::Listen, failure::Failure, output::warn};

/// Listens on `addresses`, or without any on a free port of every address. Returns the listeners, those of TCP first.
pub(crate) async fn listen(node: &Node, addresses: &[Listen]) -> Result<Vec<Multiaddr>, Failure> {
    let any_ipv4 = [Listen { address: Transport::Tcp.at((Ipv4Addr::UNSPECIFIED, 0).into()), adds_quic: true }];
    let (mut bound, mut twins) = (Vec::new(), Vec::new());
    for Listen { address, adds_quic } in if addresses.is_empty() { &any_ipv4 } else { addresses } {
        let listener =
            node.listen(address).await.map_err(|error| Failure::new(error, "choose another --listen address"))?;
        let is_any_port = address.socket_addr().is_some_and(|at| at.port() == 0);
        twins.extend(listener.socket_addr().filter(|_| *adds_quic).map(|at| (at, is_any_port)));
        bound.push(listener);
    }
    if addresses.is_empty()
        && let Some(listener) = listen_on_ipv6(node, twins[0].0.port()).await
    {
        twins.extend(listener.socket_addr().map(|at| (at, true)));
        bound.push(listener);
    }
    for (at, is_any_port) in twins {
        if !bound.iter().any(|named| named.socket() == Some((Transport::Quic, at))) {
            bound.extend(add_quic(node, at, is_any_port).await);
        }
    }
    Ok(bound)
}

/// Listens on the UDP port with the number of a TCP listener. A failure leaves TCP, which reaches every peer.
async fn add_quic(node: &Node, at: SocketAddr, is_any_port: bool) -> Option<Multiaddr> {
    let listening = match node.listen(&Transport::Quic.at(at)).await {
        Err(_) if is_any_port => node.listen(&Transport::Quic.at(SocketAddr::new(at.ip(), 0))).await,
        listening => listening,
    };
    // With --keylog, the node has no QUIC.
    let is_off = matches!(listening, Err(ListenError::Unsupported { .. }));
    listening.inspect_err(|error| _ = (!is_off).then(|| warn(format_args!("{error}; only TCP is used there")))).ok()
}

/// Listens on every IPv6 address, at `port` if that is free. `None` on a machine without IPv6.
pub(crate) async fn listen_on_ipv6(node: &Node, port: u16) -> Option<Multiaddr> {
    let at = |port| Multiaddr::from_socket_addr((Ipv6Addr::UNSPECIFIED, port).into());
    match node.listen(&at(port)).await {
        Ok(bound) => Some(bound),
        Err(_) => node.listen(&at(0)).await.ok(),
    }
}

/// Returns each address at which the node listens, by transport. Loopback is left out unless there is nothing else.
pub(crate) async fn all_addresses(node: &Node) -> Vec<Multiaddr> {
    let mut listeners = BTreeMap::<Transport, (Multiaddr, Vec<SocketAddr>)>::new();
    for address in node.listen_addrs() {
        let Some((transport, at)) = address.socket() else { continue };
        listeners.entry(transport).or_insert((address, Vec::new())).1.push(at);
    }
    let mut all = Vec::new();
    for (first, sockets) in listeners.values() {
        all.extend(served_sockets(&**node.runtime(), sockets).await.into_iter().filter_map(|at| first.with_socket(at)));
    }
    all
}

/// Returns the addresses for people to type. QUIC is left out beside TCP, which every firewall and version passes.
pub(crate) async fn own_addresses(node: &Node) -> Vec<Multiaddr> {
    let mut all = all_addresses(node).await;
    let has_tcp = all.iter().any(|address| address.socket_addr().is_some());
    all.retain(|address| !has_tcp || address.transport() != Some(Transport::Quic));
    all
}

/// The IP of an address of any transport.
pub(crate) fn ip_of(address: &Multiaddr) -> Option<IpAddr> {
    address.socket().map(|(_, at)| at.ip())
}

/// Returns each IP and port that the listeners serve.
pub(crate) async fn served_sockets(runtime: &dyn Runtime, listeners: &[SocketAddr]) -> Vec<SocketAddr> {
    let interfaces = runtime.interfaces().await.unwrap_or_default();
    let has_ipv4 = listeners.iter().any(SocketAddr::is_ipv4);
    let mut sockets = Vec::new();
    for socket in listeners {
        // Beside IPv4, the wildcard of IPv6 matters only for addresses that lead to other machines.
        let is_spare = socket.is_ipv6() && socket.ip().is_unspecified() && has_ipv4;
        let is_served = |ip: &IpAddr| match ip {
            _ if !socket.ip().is_unspecified() || (is_spare && ip.is_loopback()) => false,
            IpAddr::V4(_) => socket.is_ipv4(),
            IpAddr::V6(ip) => socket.is_ipv6() && !ip.is_unicast_link_local(),
        };
        let ips: Vec<_> = interfaces.iter().map(|interface| interface.ip).filter(is_served).collect();
        sockets.extend((ips.is_empty() && !is_spare).then_some(socket));
        sockets.extend(ips.into_iter().map(|ip| SocketAddr::new(ip, socket.port())));
    }
    if !sockets.iter().all(|socket| socket.ip().is_loopback()) {
        sockets.retain(|socket| !socket.ip().is_loopback());
    }
    sockets
}
