//! The default route of the operating system.

use std::{
    fs, io,
    net::{IpAddr, Ipv4Addr, UdpSocket},
};

use super::interfaces;
use crate::{
    blocking::Blocking,
    runtime::{BoxFuture, DefaultRoute, Runtime},
};

/// An address for documentation (RFC 5737), which usually only the default route covers.
const ELSEWHERE: Ipv4Addr = Ipv4Addr::new(203, 0, 113, 1);
/// That of most homes. It is assumed if the interfaces cannot be listed.
const USUAL_PREFIX_LEN: u8 = 24;

/// Implements [`Runtime::default_route`] as blocking work of `runtime`. It finds the gateway only on Linux.
pub fn default_route(runtime: &dyn Runtime) -> BoxFuture<'static, io::Result<DefaultRoute>> {
    let lookup = Blocking::new(runtime, look_up);
    Box::pin(async { lookup.done().await.unwrap_or_else(|| Err(io::Error::other("the runtime has ended"))) })
}

fn look_up() -> io::Result<DefaultRoute> {
    let local = source_for(ELSEWHERE)?;
    let interface = interfaces::list().unwrap_or_default().into_iter().find(|interface| interface.ip == local);
    let prefix_len = interface.map_or(USUAL_PREFIX_LEN, |interface| interface.prefix_len);

    let table = if cfg!(target_os = "linux") { fs::read_to_string("/proc/net/route").ok() } else { None };
    // While a VPN takes the traffic, the table still lists the home's router, whose address must not be announced.
    let is_in_use = |gateway: &Ipv4Addr| source_for(*gateway).is_ok_and(|source| source == local);
    let gateway = table.unwrap_or_default().lines().filter_map(default_gateway).find(is_in_use);
    Ok(DefaultRoute { local, prefix_len, gateway })
}

/// Connecting a UDP socket chooses a route, and sends nothing.
fn source_for(destination: Ipv4Addr) -> io::Result<Ipv4Addr> {
    let socket = UdpSocket::bind((Ipv4Addr::UNSPECIFIED, 0))?;
    socket.connect((destination, 9))?;
    match socket.local_addr()?.ip() {
        IpAddr::V4(ip) => Ok(ip),
        IpAddr::V6(_) => Err(io::ErrorKind::AddrNotAvailable.into()),
    }
}

/// Parses a line of Linux's table, which lists the preferred routes first.
fn default_gateway(line: &str) -> Option<Ipv4Addr> {
    let fields: Vec<&str> = line.split_whitespace().collect();
    let [_interface, "00000000", gateway, ..] = fields[..] else { return None };
    let gateway = u32::from_str_radix(gateway, 16).ok().filter(|gateway| *gateway != 0)?;
    Some(gateway.to_ne_bytes().into())
}

#[cfg(all(test, target_endian = "little"))]
mod tests {
    use super::*;

    #[test]
    fn only_a_default_route_through_a_router_has_a_gateway() {
        let table = "Iface\tDestination\tGateway\tFlags\nppp0\t00000000\t00000000\t0001\n\
                     eth0\t00000000\tFE01A8C0\t0003\neth0\t0000000A\t0201A8C0\t0003\n";
        let gateways: Vec<_> = table.lines().filter_map(default_gateway).collect();
        assert_eq!(gateways, [Ipv4Addr::new(192, 168, 1, 254)]);
    }
}
