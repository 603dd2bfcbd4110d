//! Decides which sockets to bind for an address, and at which addresses peers reach them.

use alloc::{collections::VecDeque, vec::Vec};
use core::{
    net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr},
    time::Duration,
};

use super::{Multiaddr, Transport};

/// An address to listen on, and the extra listeners that it stands for.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Binding {
    /// The listener that must work.
    pub address: Multiaddr,
    /// Whether QUIC listens on the UDP port with the same number.
    pub adds_quic: bool,
    /// Whether the same port is bound on every IPv6 address.
    pub adds_ipv6: bool,
}

impl Binding {
    pub(super) fn only(address: Multiaddr) -> Self {
        Self { address, adds_quic: false, adds_ipv6: false }
    }
}

/// The consequence of a socket that could not be bound.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Failure {
    /// The user has named this socket, so the call fails.
    Fatal,
    /// An extra listener is left out. The user must be told.
    Skipped,
    /// An extra listener is tried again on any free port.
    Retried,
}

/// Time between two attempts to bind a skipped QUIC listener whose port is in use.
///
/// In a deployment, the old process frees its TCP port at once, and its UDP port only when its work has ended.
pub const REBIND_INTERVAL: Duration = Duration::from_secs(1);
/// The number of those attempts. Stops a node from taking the port of another program that restarts much later.
pub const MAX_REBINDS: u32 = 600;

/// Yields the sockets of some [`Binding`]s one by one. Those that the user has named come first.
#[derive(Debug)]
pub struct Binder {
    pending: VecDeque<Pending>,
    bound: Vec<Multiaddr>,
    has_quic: bool,
}

#[derive(Debug)]
struct Pending {
    binding: Binding,
    on_failure: Failure,
}

impl Binder {
    /// Starts with nothing bound.
    pub fn new(bindings: &[Binding], has_quic: bool) -> Self {
        let named = bindings.iter().map(|binding| Pending { binding: binding.clone(), on_failure: Failure::Fatal });
        Self { pending: named.collect(), bound: Vec::new(), has_quic }
    }

    /// The address to bind next. Report the result before asking again.
    pub fn next_address(&self) -> Option<Multiaddr> {
        self.pending.front().map(|next| next.binding.address.clone())
    }

    /// Records the address of the new listener, and schedules its extra listeners on the same port.
    pub fn handle_bound(&mut self, listener: Multiaddr) {
        let Some(Pending { binding, on_failure }) = self.pending.pop_front() else { return };
        let Some((_, socket)) = listener.socket() else { return };
        self.bound.push(listener);

        let asked_for_any_port = binding.address.location().is_some_and(|location| location.port == 0);
        let can_move = asked_for_any_port || on_failure == Failure::Retried;
        let on_failure = if can_move { Failure::Retried } else { Failure::Skipped };

        if binding.adds_ipv6
            && let Some(address) = binding.address.with_socket((Ipv6Addr::UNSPECIFIED, socket.port()).into())
        {
            let binding = Binding { address, adds_quic: binding.adds_quic, adds_ipv6: false };
            self.pending.push_back(Pending { binding, on_failure });
        }
        if binding.adds_quic && self.has_quic && !self.lists_quic_at(socket) {
            self.pending.push_back(Pending { binding: Binding::only(Transport::Quic.at(socket)), on_failure });
        }
    }

    fn lists_quic_at(&self, socket: SocketAddr) -> bool {
        let pending = self.pending.iter().map(|pending| &pending.binding.address);
        pending.chain(&self.bound).any(|address| address.socket() == Some((Transport::Quic, socket)))
    }

    /// Records that the address could not be bound.
    pub fn handle_failed(&mut self) -> Failure {
        let Some(Pending { binding, on_failure }) = self.pending.pop_front() else { return Failure::Fatal };
        if on_failure == Failure::Retried
            && let Some((_, socket)) = binding.address.socket()
            && let Some(address) = binding.address.with_socket((socket.ip(), 0).into())
        {
            self.pending.push_front(Pending { binding: Binding { address, ..binding }, on_failure: Failure::Skipped });
        }
        on_failure
    }

    /// Returns the listeners, in the order in which they were bound.
    pub fn finish(self) -> Vec<Multiaddr> {
        self.bound
    }
}

/// Returns each IP and port that `listeners` serve on a machine with the addresses `ips`.
///
/// Loopback is left out unless there is nothing else. A wildcard stays if no IP of its family is known.
pub fn served_sockets(listeners: &[SocketAddr], ips: &[IpAddr]) -> Vec<SocketAddr> {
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

        if !is_spare && !ips.iter().any(is_served) {
            sockets.push(*socket);
        }
        sockets.extend(ips.iter().copied().filter(is_served).map(|ip| SocketAddr::new(ip, socket.port())));
    }

    if !sockets.iter().all(|socket| socket.ip().is_loopback()) {
        sockets.retain(|socket| !socket.ip().is_loopback());
    }
    sockets
}

/// Returns one address at which peers can dial the listeners of a [`Binding`]. It has no wildcard and no peer ID.
pub fn dialable_address(listeners: &[Multiaddr], ips: &[IpAddr]) -> Option<Multiaddr> {
    let named = listeners.first()?;
    let alike = listeners.iter().filter(|listener| listener.transport() == named.transport());
    let sockets: Vec<_> = alike.filter_map(Multiaddr::socket).map(|(_, socket)| socket).collect();

    // An interface has a link-local address when it has found no network.
    let is_link_local = |socket: &SocketAddr| matches!(socket.ip(), IpAddr::V4(ip) if ip.is_link_local());
    let mut socket = served_sockets(&sockets, ips).into_iter().min_by_key(is_link_local)?;
    if socket.ip().is_unspecified() {
        socket.set_ip(if socket.is_ipv4() { Ipv4Addr::LOCALHOST.into() } else { Ipv6Addr::LOCALHOST.into() });
    }
    named.with_socket(socket)
}
