//! The network interfaces of this machine, which Python's library cannot list.

use if_addrs::{IfAddr, Interface};
use pyo3::prelude::*;

/// Return the addresses of the interfaces that can carry multicast, as `Host.mdns` takes them.
#[pyfunction]
pub(crate) fn interfaces() -> PyResult<Vec<String>> {
    let text = |interface: Interface| {
        let prefix_len = match &interface.addr {
            IfAddr::V4(addr) => addr.prefixlen,
            IfAddr::V6(addr) => addr.prefixlen,
        };
        Some(format!("{}%{}/{prefix_len}", interface.ip(), interface.index?))
    };
    let all = if_addrs::get_if_addrs()?.into_iter();
    Ok(all.filter(|interface| interface.is_oper_up() && !interface.is_p2p()).filter_map(text).collect())
}

/// Return the IP addresses of the interfaces that are up, as `Host.interfaces` takes them.
#[pyfunction]
pub(crate) fn local_ips() -> PyResult<Vec<String>> {
    let all = if_addrs::get_if_addrs()?.into_iter();
    Ok(all.filter(Interface::is_oper_up).map(|interface| interface.ip().to_string()).collect())
}
