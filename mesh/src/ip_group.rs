//! Networks that one operator is likely to control.

use septa_core::{
    Multiaddr,
    node::{Prefix, Scope, leading_ip},
};

/// The IPv4 /16 or IPv6 /32 of a public address. Private ones have none: a whole cluster lives in one such network.
pub(crate) fn public_network(addr: &Multiaddr) -> Option<Prefix> {
    let host = Prefix::host(leading_ip(addr).filter(|_| Scope::Global.allows(addr))?);
    Some(host.coarser(if host.network().is_ipv4() { 16 } else { 32 }))
}
