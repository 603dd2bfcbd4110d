//! The addresses of this node that a person can type on another machine.

use std::net::{IpAddr, SocketAddr};

use septa_core::Multiaddr;
use septa_driver::Node;

/// Returns each IP and port on which the node listens. Loopback is left out unless there is nothing else.
pub(crate) async fn own_sockets(node: &Node) -> Vec<SocketAddr> {
    let interfaces = node.runtime().interfaces().await.unwrap_or_default();
    let mut sockets = Vec::new();
    for socket in node.listen_addrs().iter().filter_map(Multiaddr::socket_addr) {
        let is_served = |ip: &IpAddr| match ip {
            _ if !socket.ip().is_unspecified() => false,
            IpAddr::V4(_) => socket.is_ipv4(),
            IpAddr::V6(ip) => socket.is_ipv6() && !ip.is_unicast_link_local(),
        };
        let ips: Vec<_> = interfaces.iter().map(|interface| interface.ip).filter(is_served).collect();
        sockets.extend(ips.is_empty().then_some(socket));
        sockets.extend(ips.into_iter().map(|ip| SocketAddr::new(ip, socket.port())));
    }
    if !sockets.iter().all(|socket| socket.ip().is_loopback()) {
        sockets.retain(|socket| !socket.ip().is_loopback());
    }
    sockets
}
