//! The order in which the addresses of a name or a peer are tried.

use alloc::vec::Vec;

use crate::{Multiaddr, multiaddr::Transport};

/// Orders addresses so that IPv6 and IPv4 alternate, beginning with the family of the first one (RFC 8305, section 4).
///
/// The order within a family stays the same. If one family does not work, every other address still does.
///
/// ```
/// let addrs = ["2001:db8::1", "2001:db8::2", "2001:db8::3", "192.0.2.1"].map(|ip| ip.parse().unwrap());
/// let addrs = septa_core::node::alternate_families(addrs.to_vec(), std::net::IpAddr::is_ipv6);
/// assert!(addrs[1].is_ipv4());
/// ```
pub fn alternate_families<T>(addrs: Vec<T>, is_ipv6: impl Fn(&T) -> bool) -> Vec<T> {
    let count = addrs.len();
    let preferred = addrs.first().is_some_and(&is_ipv6);
    let (first, second): (Vec<T>, Vec<T>) = addrs.into_iter().partition(|addr| is_ipv6(addr) == preferred);
    let mut first = first.into_iter();
    let mut second = second.into_iter();
    let mut ordered = Vec::with_capacity(count);
    while ordered.len() < count {
        ordered.extend(first.next());
        ordered.extend(second.next());
    }
    ordered
}

/// Moves WebSockets and then circuits after the other addresses, but the first of each into the last of the `at_once`
/// slots of a dial. Otherwise silent addresses would keep them waiting until they time out.
pub(crate) fn circuits_last(addrs: &mut dyn Iterator<Item = &Multiaddr>, at_once: usize) -> Vec<Multiaddr> {
    let (circuits, direct): (Vec<_>, Vec<_>) = addrs.cloned().partition(Multiaddr::is_circuit);
    let (websockets, direct): (Vec<_>, Vec<_>) =
        direct.into_iter().partition(|addr| addr.transport().is_some_and(Transport::is_websocket));
    // Where UDP is blocked, QUIC addresses are silent, and would otherwise fill every slot of the dial.
    let mut ordered = alternate_families(direct, |addr| addr.transport() == Some(Transport::Quic));
    for (from_end, mut later) in [(if circuits.is_empty() { 1 } else { 2 }, websockets), (1, circuits)] {
        if !later.is_empty() {
            ordered.insert(ordered.len().min(at_once.saturating_sub(from_end).max(1)), later.remove(0));
        }
        ordered.append(&mut later);
    }
    ordered
}
