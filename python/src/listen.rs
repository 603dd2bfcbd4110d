//! Listen addresses as the arguments of Python's sockets.

use pyo3::{exceptions::PyValueError, prelude::*};
use septa_core::multiaddr::{
    Protocol, Transport,
    notation::{self, Defaults},
};

/// Return the host, the port, and the end of the multiaddr with a place for the port. The host "" is every address.
#[pyfunction]
pub(crate) fn parse_listen(text: &str) -> PyResult<(String, u16, &'static str)> {
    let refuse = |advice: &str| PyValueError::new_err(format!("cannot listen on {text:?}; {advice}"));

    // Python's sockets also take the zone of an IPv6 address and a name, which the listeners of core do not.
    let (before, rest) = text.split_at(text.find('%').unwrap_or(text.len()));
    let (zone, after) = rest.split_at(rest.find([']', '/']).unwrap_or(rest.len()));
    let plain = format!("{before}{after}");
    let (address, is_everywhere) = match notation::to_listen(&plain) {
        Ok(binding) => (binding.address, binding.adds_ipv6),
        Err(error) => {
            let named = notation::parse(&plain, Defaults::default());
            (named.map_err(|_| refuse(&error.into_explanation()))?, false)
        }
    };

    let location = address.location().ok_or_else(|| refuse(&notation::for_transport(&address)))?;
    let end = match location.transport {
        Transport::Tcp => "tcp/{}",
        Transport::WebSocket => "tcp/{}/ws",
        Transport::Quic => "udp/{}/quic-v1",
        _ => return Err(refuse("listen on ws:// behind a proxy that does the TLS")),
    };
    let host = match location.host {
        _ if is_everywhere => String::new(),
        // asyncio binds every address of this name, also that of IPv6.
        Protocol::Ip4(_) if text.contains("localhost:") => "localhost".to_owned(),
        Protocol::Ip4(ip) => ip.to_string(),
        Protocol::Ip6(ip) => format!("{ip}{zone}"),
        Protocol::Dns(name) => name.to_owned(),
        _ => return Err(refuse("write an IP address of this machine")),
    };
    Ok((host, location.port, end))
}
