//! The addresses of this node that a person can type on another machine.

use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr};

use septa_core::Multiaddr;
use septa_driver::{Node, Runtime};

use crate::failure::Failure;

/// Listens on `addresses`, or without any on a free port of every address. Returns the listeners.
pub(crate) async fn listen(node: &Node, addresses: &[Multiaddr]) -> Result<Vec<Multiaddr>, Failure> {
    let any_ipv4 = [Multiaddr::from_socket_addr((Ipv4Addr::UNSPECIFIED, 0).into())];
    let mut bound = Vec::new();
    for address in if addresses.is_empty() { &any_ipv4 } else { addresses } {
        bound.push(node.listen(address).await.map_err(|error| Failure::new(error, "choose another --listen address"))?);
    }
    if addresses.is_empty() {
        bound.extend(listen_on_ipv6(node, bound[0].socket_addr().map_or(0, |at| at.port())).await);
    }
    Ok(bound)
}

/// Listens on every IPv6 address, at `port` if that is free. `None` on a machine without IPv6.
pub(crate) async fn listen_on_ipv6(node: &Node, port: u16) -> Option<Multiaddr> {
    let at = |port| Multiaddr::from_socket_addr((Ipv6Addr::UNSPECIFIED, port).into());
    match node.listen(&at(port)).await {
        Ok(bound) => Some(bound),
        Err(_) => node.listen(&at(0)).await.ok(),
    }
}

/// Returns each IP and port on which the node listens. Loopback is left out unless there is nothing else.
pub(crate) async fn own_sockets(node: &Node) -> Vec<SocketAddr> {
    served_sockets(&**node.runtime(), &Vec::from_iter(node.listen_addrs().iter().filter_map(Multiaddr::socket_addr)))
        .await
}

/// Works like [`own_sockets`], for any listeners.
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
