//! The network interfaces of the operating system.

use std::io;

use crate::{
    blocking::Blocking,
    runtime::{BoxFuture, InterfaceAddr, Runtime},
};

/// Implements [`Runtime::interfaces`] as blocking work of `runtime`. On Android it needs the feature `discovery`.
pub fn interfaces(runtime: &dyn Runtime) -> BoxFuture<'static, io::Result<Vec<InterfaceAddr>>> {
    let listing = Blocking::new(runtime, list);
    Box::pin(async { listing.done().await.unwrap_or_else(|| Err(io::Error::other("the runtime has ended"))) })
}

#[cfg(any(feature = "discovery", not(target_os = "android")))]
pub(crate) fn list() -> io::Result<Vec<InterfaceAddr>> {
    use if_addrs::{IfAddr, Interface};

    let convert = |interface: Interface| {
        let prefix_len = match &interface.addr {
            IfAddr::V4(addr) => addr.prefixlen,
            IfAddr::V6(addr) => addr.prefixlen,
        };
        let ip = interface.ip();
        let index = interface.index?;
        let is_point_to_point = interface.is_p2p();
        Some(InterfaceAddr { name: interface.name, index, ip, prefix_len, is_point_to_point })
    };
    Ok(if_addrs::get_if_addrs()?.into_iter().filter(Interface::is_oper_up).filter_map(convert).collect())
}

#[cfg(all(not(feature = "discovery"), target_os = "android"))]
pub(crate) fn list() -> io::Result<Vec<InterfaceAddr>> {
    Err(io::Error::new(io::ErrorKind::Unsupported, "listing network interfaces needs the feature `discovery`"))
}
