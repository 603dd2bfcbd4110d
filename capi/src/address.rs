//! Peers, addresses and protocols, as programs write them.

use std::{fmt::Display, net::IpAddr, str::FromStr};

use septa_core::{
    Multiaddr, PeerId, ToMultiaddr,
    multiaddr::{Location, Protocol, Transport, notation},
};
use septa_mesh::mdns::Interface;

use crate::{Error, ErrorKind, Result};

/// Characters of an invalid argument that its error repeats.
const QUOTED: usize = 160;
const IS_PAGE: bool = cfg!(target_os = "unknown");

/// Parses `text`. `expected` names it in the error, as in "an address".
pub(crate) fn parse<T: FromStr<Err: Display>>(text: &str, expected: &str) -> Result<T> {
    text.parse().map_err(|error| invalid(text, expected, &error))
}

fn invalid(text: &str, expected: &str, reason: &dyn Display) -> Error {
    let start: String = text.chars().take(QUOTED).collect();
    ErrorKind::Invalid.because(format_args!("{start:?} is not {expected}: {reason}"))
}

/// Whether `text` begins like `HOST:PORT`, a URL or `HOST/p2p/`. A single word is more likely a mistyped peer id.
fn starts_with_host(text: &str) -> bool {
    // A page has no default port, so a host needs a port or a scheme.
    !text.starts_with('/') && (text.contains(':') || (!IS_PAGE && text.contains('/')))
}

/// Parses a multiaddr, or an address as people type it.
pub(crate) fn parse_address(text: &str) -> Result<Multiaddr> {
    let text = text.trim();
    if !starts_with_host(text) {
        parse(text, "an address")
    } else if IS_PAGE {
        let advice = "write one like wss://example.com or /ip4/192.0.2.1/tcp/4001/ws, and after /p2p/ a whole id";
        notation::parse_in_page(text).ok_or_else(|| invalid(text, "an address", &advice))
    } else {
        text.to_multiaddr().map_err(|error| invalid(text, "an address", &error.into_explanation()))
    }
}

/// Parses an IP address as socket functions print it. Drops an IPv6 zone, and unwraps an IPv4-mapped address.
///
/// # Errors
/// [`Invalid`](ErrorKind::Invalid) for other text.
pub fn parse_ip(text: &str) -> Result<IpAddr> {
    let ip = text.split_once('%').map_or(text, |(ip, _zone)| ip);
    Ok(parse::<IpAddr>(ip, "an IP address")?.to_canonical())
}

/// Parses a peer id, or takes it from the end of an address.
///
/// # Errors
/// [`Invalid`](ErrorKind::Invalid) for other text.
pub fn parse_peer(text: &str) -> Result<PeerId> {
    Ok(parse_target(text)?.0)
}

/// Parses a peer id with or without an address.
pub(crate) fn parse_target(text: &str) -> Result<(PeerId, Option<Multiaddr>)> {
    // Addresses are often read from a line of a file.
    let text = text.trim();
    if !text.starts_with('/') && !starts_with_host(text) {
        return Ok((parse(text, "a peer id or an address like /ip4/192.0.2.1/tcp/4001/p2p/12D3KooW...")?, None));
    }
    let address = parse_address(text)?;
    match address.peer_id() {
        Some(peer) => Ok((peer, address.without_peer())),
        None => Err(ErrorKind::Invalid.because(format_args!("{address} must end in /p2p/ and the peer's id"))),
    }
}

/// Parses addresses.
pub(crate) fn parse_list(addresses: impl IntoIterator<Item: AsRef<str>>) -> Result<Vec<Multiaddr>> {
    addresses.into_iter().map(|address| parse_address(address.as_ref())).collect()
}

/// Parses an address of an interface with its index and the length of its prefix, as in RFC 4007, section 11.7.
pub(crate) fn parse_interface(text: &str) -> Result<Interface> {
    let Some((ip, (index, prefix_len))) = text.split_once('%').and_then(|(ip, rest)| Some((ip, rest.split_once('/')?)))
    else {
        return Err(ErrorKind::Invalid.because("an interface must look like 192.0.2.1%2/24: IP%INDEX/PREFIX"));
    };
    let (index, prefix_len) =
        (parse(index, "the index of an interface")?, parse(prefix_len, "the length of a prefix")?);
    Ok(Interface { index, ip: parse(ip, "an IP address")?, prefix_len })
}

/// The parts of an address with a DNS name.
pub(crate) struct Named<'a> {
    pub(crate) name: &'a str,
    pub(crate) port: u16,
    /// Whether a result of the lookup is of the right family.
    pub(crate) accepts: fn(&IpAddr) -> bool,
}

impl<'a> Named<'a> {
    pub(crate) fn of(address: &'a Multiaddr) -> Option<Self> {
        let Location { host, port, .. } = address.location()?;
        match host {
            Protocol::Dns(name) => Some(Self { name, port, accepts: |_| true }),
            Protocol::Dns4(name) => Some(Self { name, port, accepts: IpAddr::is_ipv4 }),
            Protocol::Dns6(name) => Some(Self { name, port, accepts: IpAddr::is_ipv6 }),
            _ => None,
        }
    }
}

/// Whether an address is of TCP, QUIC or `/ws`. The node itself ignores QUIC while it has no UDP socket.
pub(crate) fn is_dialable(address: &Multiaddr) -> bool {
    address.location().is_some_and(|location| location.transport != Transport::SecureWebSocket)
}

/// Whether an address is dialable, or a circuit through a relay at such an address.
pub(crate) fn is_reachable(address: &Multiaddr) -> bool {
    is_dialable(address) || address.relay_addr().is_some_and(|relay| is_dialable(&relay))
}

pub(crate) fn check_reachable(address: &Multiaddr) -> Result<()> {
    if is_reachable(address) {
        return Ok(());
    }
    Err(ErrorKind::Invalid
        .because(format_args!("{address} cannot be dialed; use TCP, /quic-v1, /ws without TLS, or a relay on them")))
}
