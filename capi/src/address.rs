//! Peers, addresses and protocols, as programs write them.

use std::{fmt::Display, net::IpAddr, str::FromStr};

use septa_core::{Multiaddr, PeerId, multiaddr::Protocol};

use crate::{ErrorKind, Result};

/// Characters of an invalid argument that its error repeats.
const QUOTED: usize = 160;

/// Parses `text`. `expected` names it in the error, as in "an address".
pub(crate) fn parse<T: FromStr<Err: Display>>(text: &str, expected: &str) -> Result<T> {
    text.parse().map_err(|error| {
        let start: String = text.chars().take(QUOTED).collect();
        ErrorKind::Invalid.because(format_args!("{start:?} is not {expected}: {error}"))
    })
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
    if !text.starts_with('/') {
        return Ok((parse(text, "a peer id or an address like /ip4/192.0.2.1/tcp/4001/p2p/12D3KooW...")?, None));
    }
    let address: Multiaddr = parse(text, "an address")?;
    match address.peer_id() {
        Some(peer) => Ok((peer, address.without_peer())),
        None => Err(ErrorKind::Invalid.because(format_args!("{address} must end in /p2p/ and the peer's id"))),
    }
}

/// The parts of a TCP address with a DNS name.
pub(crate) struct Named<'a> {
    pub(crate) name: &'a str,
    pub(crate) port: u16,
    /// Whether a result of the lookup is of the right family.
    pub(crate) accepts: fn(&IpAddr) -> bool,
}

impl<'a> Named<'a> {
    pub(crate) fn of(address: &'a Multiaddr) -> Option<Self> {
        let mut parts = address.protocols();
        let (Some(host), Some(Protocol::Tcp(port)), None) = (parts.next(), parts.next(), parts.next()) else {
            return None;
        };
        match host {
            Protocol::Dns(name) => Some(Self { name, port, accepts: |_| true }),
            Protocol::Dns4(name) => Some(Self { name, port, accepts: IpAddr::is_ipv4 }),
            Protocol::Dns6(name) => Some(Self { name, port, accepts: IpAddr::is_ipv6 }),
            _ => None,
        }
    }
}

/// Whether an address is plain TCP.
pub(crate) fn is_dialable(address: &Multiaddr) -> bool {
    address.without_peer().is_some_and(|address| address.socket_addr().is_some() || Named::of(&address).is_some())
}
