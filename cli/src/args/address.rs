//! The kinds of addresses that the program's options take. Core parses the text.

#[cfg(test)]
mod tests;

use std::net::{Ipv4Addr, SocketAddr};

pub(crate) use septa_core::multiaddr::{
    binding::Binding,
    notation::{for_quic, is_dialable, names_transport, over_quic},
};
use septa_core::{
    AddressError, Multiaddr,
    multiaddr::{
        Transport,
        notation::{self, Defaults, Remains, bare, for_transport, is_direct},
    },
};

/// Parses an address to listen on, which stands for TCP and QUIC unless it names a transport.
///
/// A port alone stands for every IPv4 address of this machine.
pub(crate) fn to_listen_on_both(text: &str) -> Result<Binding, String> {
    let binding = notation::to_listen(text).map_err(AddressError::into_explanation)?;
    // The option takes a list, in which `[::]:PORT` can follow `PORT`.
    Ok(Binding { adds_ipv6: false, ..binding })
}

/// Returns the addresses that `bindings` name, and then those of QUIC that they add.
pub(crate) fn expand(bindings: &[Binding]) -> Vec<Multiaddr> {
    let named = bindings.iter().map(|binding| binding.address.clone());
    let added = bindings.iter().filter(|binding| binding.adds_quic).filter_map(|binding| over_quic(&binding.address));
    named.chain(added).collect()
}

/// Returns the binding of a free TCP port.
pub(crate) fn any_tcp_port(ip: Ipv4Addr) -> Binding {
    Binding { address: Transport::Tcp.at((ip, 0).into()), adds_quic: false, adds_ipv6: false }
}

/// Parses the address of a peer. A port alone is on this machine.
pub(super) fn of_peer(text: &str) -> Result<Multiaddr, String> {
    parse(text, Defaults::PEER)
}

/// Works like [`of_peer`], but requires the port. For a chat or a sender, which listen on any free one.
pub(crate) fn of_anyone(text: &str) -> Result<Multiaddr, String> {
    parse(text, Defaults { ip: Some(Ipv4Addr::LOCALHOST), port: None })
}

/// Works like [`of_peer`], but not through a relay.
pub(crate) fn of_seed(text: &str) -> Result<Multiaddr, String> {
    only_direct(of_peer(text)?)
}

/// Parses the address of a relay. That of a circuit through it will do, too.
pub(super) fn of_relay(text: &str) -> Result<Multiaddr, String> {
    let address = of_peer(text).and_then(|address| only_direct(address.relay_addr().unwrap_or(address)));
    let named = address.and_then(|address| address.peer_id().ok_or_else(|| how_to_name(&address)).map(|_| address));
    named.map_err(|advice| format!("copy the address that septa relay prints, or {advice}"))
}

/// Parses the address at which others reach this node. A host alone gets the first fixed port of `listen`.
pub(crate) fn to_announce(text: &str, listen: &[Multiaddr]) -> Result<Multiaddr, String> {
    let port = listen.iter().filter_map(Multiaddr::socket).map(|(_, at)| at.port()).find(|port| *port != 0);
    let address = only_direct(parse(text, Defaults { ip: None, port })?)?;
    // A proxy can add TLS to a WebSocket.
    let kind = |address: &Multiaddr| address.transport().map(|it| it.min(Transport::WebSocket));
    let is_served = listen.iter().any(|own| kind(own) == kind(&address));
    match address.transport().filter(|_| names_transport(text) && !listen.is_empty() && !is_served) {
        Some(transport) => Err(format!("nothing listens on {transport}; add such an address with --listen")),
        None => Ok(address),
    }
}

/// Parses the address of an HTTP server of this program, which can be a URL. A port alone is on loopback.
pub(crate) fn to_serve_http(text: &str) -> Result<SocketAddr, String> {
    let text = bare(text);
    let text = ["HTTP ", "CARGO "].iter().find_map(|label| text.strip_prefix(label)).unwrap_or(text);
    let text = text.split_once("http://").and_then(|(_, url)| url.split('/').next()).unwrap_or(text);
    let address = of_anyone(text).ok().and_then(|address| address.socket_addr());
    address.ok_or_else(|| match Remains::of(text).port {
        Some(port) => format!("write an IP address of this machine and a port, such as 127.0.0.1:{port}"),
        None => match text.trim_matches(['[', ']']).parse() {
            Ok(ip) => format!("add a port, as in {}", SocketAddr::new(ip, 9100)),
            Err(_) => "write a port, such as 9100".to_owned(),
        },
    })
}

/// Parses the address of the chat's SSH server. A port alone is on loopback.
pub(super) fn to_serve_ssh(text: &str) -> Result<SocketAddr, String> {
    let text = bare(text);
    to_serve_http(text.strip_prefix("ssh://").unwrap_or(text)).map_err(|advice| advice.replace("9100", "2222"))
}

/// Works like [`to_serve_http`], but only for loopback, because the crates of a closed team are not public.
pub(crate) fn to_serve_cargo(text: &str) -> Result<SocketAddr, String> {
    match to_serve_http(text)? {
        address if address.ip().is_loopback() => Ok(address),
        address => Err(format!("the index is served on loopback only; write 127.0.0.1:{}", address.port())),
    }
}

/// Returns the advice for an address that lacks its peer ID.
pub(crate) fn how_to_name(address: &Multiaddr) -> String {
    if is_direct(address) {
        format!("write {address}/p2p/PEER_ID with the ID from: septa identify {address} --any-peer")
    } else {
        "copy the whole address that the peer prints, which ends in /p2p/PEER_ID".to_owned()
    }
}

fn only_direct(address: Multiaddr) -> Result<Multiaddr, String> {
    if is_direct(&address) { Ok(address) } else { Err(for_transport(&address)) }
}

/// The error leaves the text out, because the caller prints it with the name of the option.
fn parse(text: &str, defaults: Defaults) -> Result<Multiaddr, String> {
    notation::parse(text, defaults).map_err(AddressError::into_explanation)
}
