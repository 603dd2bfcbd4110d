//! Parses addresses as people type them: multiaddrs, `HOST:PORT` or a part of it, URLs, and lines of output.

use alloc::{
    borrow::ToOwned,
    format,
    string::{String, ToString},
    vec::Vec,
};
use core::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr};

use super::{AddressError, Multiaddr, Protocol, Transport, binding::Binding};
use crate::PeerId;

/// The usual port of libp2p, and that of `septa relay`.
const PORT: u16 = 4001;

/// The meaning of a missing host or port. Without one, that part is required.
#[derive(Clone, Copy, Default, Debug)]
pub struct Defaults {
    /// Replaces a missing host.
    pub ip: Option<Ipv4Addr>,
    /// Replaces a missing port.
    pub port: Option<u16>,
}

impl Defaults {
    /// A peer is on this machine and at the usual port.
    pub const PEER: Self = Self { ip: Some(Ipv4Addr::LOCALHOST), port: Some(PORT) };
    const LISTENER: Self = Self { ip: Some(Ipv4Addr::UNSPECIFIED), port: Some(PORT) };
}

/// Parses an address to listen on. A port alone stands for every address of this machine.
pub fn to_listen(text: &str) -> Result<Binding, AddressError> {
    check_brackets(bare(text))?;
    let Some(address) = parse(text, Defaults::LISTENER).ok().filter(|address| address.socket().is_some()) else {
        return Err(AddressError::new(text, None, for_listener(text)));
    };

    let lacks_host = parse(text, Defaults { ip: None, ..Defaults::LISTENER }).is_err();
    Ok(Binding { address, adds_quic: !names_transport(text), adds_ipv6: lacks_host })
}

/// Returns the advice for a text that names no socket of this machine.
fn for_listener(text: &str) -> String {
    let Remains { host, port, .. } = Remains::of(text);
    let port = port.unwrap_or(PORT);

    let scheme = ["wss", "ws"].into_iter().find(|name| text.split([':', '/']).any(|word| word == *name));
    if let Some(scheme) = scheme.map(|scheme| if text.contains("/tls/") { "wss" } else { scheme }) {
        return format!("write an IP address of this machine, or for all of them {scheme}://0.0.0.0:{port}");
    }

    match host.and_then(ip) {
        Some(ip) if is_meant_for_quic(text) => format!("for QUIC, write {}", Transport::Quic.at((ip, port).into())),
        Some(ip) => format!("write an IP address and a TCP port, such as {}", SocketAddr::new(ip, port)),
        None => format!("write an IP address of this machine and a TCP port, or for all of them 0.0.0.0:{port}"),
    }
}

/// Whether a text names its transport, as a multiaddr or a URL does.
pub fn names_transport(text: &str) -> bool {
    ["tcp", "quic", "ws", "wss"]
        .iter()
        .any(|name| text.split([':', '/', '-']).any(|word| word.eq_ignore_ascii_case(name)))
}

/// Whether an address has a transport that Septa speaks, or names a peer behind a relay that has.
pub fn is_dialable(address: &Multiaddr) -> bool {
    is_direct(address) || (address.peer_id().is_some() && address.relay_addr().is_some_and(|relay| is_direct(&relay)))
}

/// Whether an address is a host with a port and a transport. A node would only report that the transport failed.
pub fn is_direct(address: &Multiaddr) -> bool {
    address.location().is_some()
}

/// Whether an address names a byte stream that Septa does not open itself, such as a Unix socket or an onion service.
pub fn is_carrier(address: &Multiaddr) -> bool {
    use Protocol::{Dccp, Garlic32, Garlic64, Http, Https, Memory, Onion, Onion3, Sctp, Tls, Udt, Unix, Utp};

    let names_carrier = |protocol| match protocol {
        Unix(path) => !path.contains("/p2p-circuit"),
        Memory(_) | Onion(..) | Onion3(..) | Garlic32(_) | Garlic64(_) => true,
        Sctp(_) | Dccp(_) | Utp | Udt | Http | Https | Tls => true,
        _ => false,
    };
    !is_direct(address) && !address.is_circuit() && address.protocols().any(names_carrier)
}

/// Checks that a name can be sent to a name server.
///
/// # Errors
/// It is the name of an onion service. The server would learn whom the user wants to reach (RFC 7686, section 2).
pub fn check_resolvable(name: &str) -> Result<(), &'static str> {
    if name.trim_end_matches('.').rsplit('.').next().is_some_and(|label| label.eq_ignore_ascii_case("onion")) {
        return Err("an onion service needs Tor, so its name is not sent to DNS; in Rust, dial it with `dial_with`");
    }
    Ok(())
}

/// Returns the error of a node that cannot dial the address of a [carrier](is_carrier).
pub fn lacks_carrier(address: &Multiaddr) -> AddressError {
    let advice = "write an address of TCP, QUIC or WebSocket, or in Rust open the stream yourself with `dial_with`";
    AddressError::new(&address.to_string(), Some("it cannot be dialed"), advice.to_owned())
}

/// Returns the advice for an address that is not [direct](is_direct).
pub fn for_transport(address: &Multiaddr) -> String {
    let text = address.to_string();
    format!("write an address of TCP, QUIC or WebSocket, such as {}", Remains::of(&text).example_like(&text))
}

/// Returns the advice for an address that cannot be dialed, if it asks for QUIC.
pub fn for_quic(address: &Multiaddr) -> Option<String> {
    let text = address.to_string();
    is_meant_for_quic(&text).then(|| format!("for QUIC, write {}", Remains::of(&text).example_like(&text)))
}

/// Whether a text that is no usable address asks for QUIC, as `/udp/4001/quic` does.
fn is_meant_for_quic(text: &str) -> bool {
    text.to_ascii_lowercase().split([':', '/', '-']).any(|word| matches!(word, "udp" | "quic"))
}

/// Parses one address in any notation.
pub fn parse(text: &str, defaults: Defaults) -> Result<Multiaddr, AddressError> {
    let text = bare(text);
    check_brackets(text)?;
    if let Some(address) = meant(text, defaults) {
        return Ok(address);
    }

    let words = text.split(|c: char| c.is_whitespace() || matches!(c, ',' | '"'));
    let found: Vec<_> = words.filter_map(|word| Some((word, meant(word, Defaults::default())?))).collect();
    match found.as_slice() {
        // A line of output, such as `LISTENING /ip4/...`.
        [(word, address)] if word.starts_with('/') && !text.starts_with('/') => Ok(address.clone()),
        [(first, _), _, ..] => {
            let list = found.iter().map(|(word, _)| *word).collect::<Vec<_>>().join(",");
            let advice = format!("write one address, such as {first}, or if several are allowed, {list}");
            Err(AddressError::new(text, None, advice))
        }
        _ => {
            let remains = Remains::of(text);
            let problem = match text.parse::<Multiaddr>() {
                Err(error) if text.starts_with('/') => error.to_string(),
                _ if remains.port.is_none() && remains.host == Some(text) => "the port is missing".to_owned(),
                _ if remains.port.is_some() && remains.host.is_none() => "the host is missing".to_owned(),
                _ => "this is no address".to_owned(),
            };
            Err(AddressError::new(text, Some(&problem), format!("write one such as {}", remains.example_like(text))))
        }
    }
}

/// Fails for a text such as `::1:4001`, which is an IP, but usually meant as one with a port.
fn check_brackets(text: &str) -> Result<(), AddressError> {
    if let Some((host, port)) = text.rsplit_once(':')
        && port.len() == 4
        && port.parse::<u16>().is_ok()
        && [host, text].iter().all(|ip| ip.parse::<Ipv6Addr>().is_ok())
    {
        let problem = format!("{port} can be a port or a part of the IP");
        return Err(AddressError::new(text, Some(&problem), format!("write [{text}]:PORT or [{host}]:{port}")));
    }
    Ok(())
}

/// Converts one address in any notation to a multiaddr.
fn meant(text: &str, defaults: Defaults) -> Option<Multiaddr> {
    if let Some(rest) = text.strip_prefix("quic://").filter(|rest| !rest.contains("://")) {
        return over_quic(&meant(rest, defaults)?);
    }
    if let Some((transport, rest)) = split_websocket_scheme(text) {
        return of_url(rest, transport, defaults, Localhost::Ip);
    }

    let text = text.strip_prefix("tcp://").unwrap_or(text);
    if let Ok(address) = text.parse().or_else(|_| format!("/{text}").parse()) {
        return Some(address);
    }
    if let Some((address, peer)) = text.split_once("/p2p/") {
        return format!("{}/p2p/{peer}", meant(address, defaults)?).parse().ok();
    }
    if let Ok(address) = text.parse() {
        return Some(Multiaddr::from_socket_addr(address));
    }

    let (host, port) = if is_host(text) {
        (text, defaults.port?)
    } else {
        let (host, port) = text.rsplit_once(':').unwrap_or(("", text));
        (host, port.parse().ok()?)
    };
    match if matches!(host, "" | "*") { Some(defaults.ip?.into()) } else { ip(host) } {
        Some(ip) => Some(Multiaddr::from_socket_addr(SocketAddr::new(ip, port))),
        None => Multiaddr::from_protocols([Protocol::Dns(host), Protocol::Tcp(port)]).ok().filter(|_| is_name(host)),
    }
}

/// Returns the transport of a `ws:` or `wss:` URL, and the text after the scheme.
fn split_websocket_scheme(text: &str) -> Option<(Transport, &str)> {
    let (scheme, rest) = text.split_once("://")?;
    // A further URL is the next of a list, unless it is a value in the query.
    if rest.contains("://") && (rest.contains([',', ' ', '\n']) || !rest.contains('?')) {
        return None;
    }
    match scheme.to_ascii_lowercase().as_str() {
        "ws" => Some((Transport::WebSocket, rest)),
        "wss" => Some((Transport::SecureWebSocket, rest)),
        _ => None,
    }
}

/// Parses a URL or `HOST:PORT` for a web page, which has only WebSockets. `http:` and `https:` stand for those too.
pub fn parse_in_page(text: &str) -> Option<Multiaddr> {
    let (scheme, rest) = text.split_once("://").unwrap_or(("ws", text));
    let transport = match scheme.to_ascii_lowercase().as_str() {
        "ws" | "http" => Transport::WebSocket,
        "wss" | "https" => Transport::SecureWebSocket,
        _ => return None,
    };
    // JavaScript writes these for a missing ID. If they passed for a path, the dial would accept any peer.
    if rest.contains("/p2p/undefined") || rest.contains("/p2p/null") {
        return None;
    }

    // A multiaddr has no place for a user and a password.
    let (authority, resource) = split_before(rest, &['/', '?', '#']);
    let host = authority.rsplit('@').next()?;
    of_url(&format!("{host}{resource}"), transport, Defaults::default(), Localhost::Name)
}

/// The meaning of `localhost` in a URL.
#[derive(Clone, Copy)]
enum Localhost {
    Ip,
    /// A browser applies cookies and its security policy by the name.
    Name,
}

/// Converts `HOST[:PORT][/PATH][?QUERY][#FRAGMENT]`. `/p2p/PEER_ID` can follow any of these parts.
fn of_url(text: &str, transport: Transport, defaults: Defaults, localhost: Localhost) -> Option<Multiaddr> {
    let mut slashes = text.match_indices('/').map(|(at, _)| text.split_at(at));
    let (before, rest) = slashes.find(|(_, rest)| starts_with_peer(rest)).unwrap_or((text, ""));
    let (peer, after) = split_before(rest, &['?', '#']);

    let url = format!("{before}{after}");
    let (url, _fragment) = split_before(&url, &['#']);
    let (host, resource) = split_before(url, &['/', '?']);
    // A dialer adds the first slash only to a path that has none.
    let path = resource.strip_prefix('/').filter(|path| !path.starts_with('/')).unwrap_or(resource);

    let port = if transport == Transport::WebSocket { 80 } else { 443 };
    let tcp = meant(host, Defaults { port: Some(port), ..defaults })?;
    let mut location = tcp.location()?;
    location.transport = transport;
    location.path = Some(path).filter(|path| !path.is_empty());
    if let Some(name @ "localhost") = host.split(':').next() {
        match localhost {
            // The certificate has the name.
            Localhost::Ip => location.server_name = Some(name),
            Localhost::Name => location.host = Protocol::Dns(name),
        }
    }
    format!("{}{peer}", location.to_multiaddr().ok()?).parse().ok()
}

/// Tells `/p2p/PEER_ID` from a proxy's path, such as `/p2p/` or `/p2p/v1`. A damaged ID must not pass for a path.
fn starts_with_peer(text: &str) -> bool {
    const MAX_WORD: usize = 16;

    let Some(rest) = text.strip_prefix("/p2p/") else { return false };
    let (word, _) = split_before(rest, &['/', '?', '#', '&']);
    word.len() > MAX_WORD || word.starts_with(|first: char| !first.is_ascii_lowercase())
}

fn split_before<'t>(text: &'t str, marks: &[char]) -> (&'t str, &'t str) {
    text.split_at(text.find(marks).unwrap_or(text.len()))
}

/// Returns the address of QUIC with the same host, port and peer.
pub fn over_quic(address: &Multiaddr) -> Option<Multiaddr> {
    over(Transport::Quic, address)
}

/// Returns the same address with QUIC in place of TCP, or the reverse. For a circuit, that is the way to its relay.
pub fn over_other_transport(address: &Multiaddr) -> Option<Multiaddr> {
    let other = match address.transport()? {
        Transport::Tcp => Transport::Quic,
        Transport::Quic => Transport::Tcp,
        _ => return None,
    };
    match address.relay_addr() {
        Some(relay) => over(other, &relay)?.to_circuit()?.with_peer(address.peer_id()?).ok(),
        None => over(other, address),
    }
}

fn over(transport: Transport, address: &Multiaddr) -> Option<Multiaddr> {
    let mut location = address.location()?;
    location.transport = transport;
    let changed = location.to_multiaddr().ok()?;
    address.peer_id().map_or(Some(changed.clone()), |peer| changed.with_peer(peer).ok())
}

fn ip(host: &str) -> Option<IpAddr> {
    let host = host.strip_prefix('[').and_then(|host| host.strip_suffix(']')).unwrap_or(host);
    if host == "localhost" { Some(Ipv4Addr::LOCALHOST.into()) } else { host.parse().ok() }
}

fn is_name(host: &str) -> bool {
    host.chars().all(|c| c.is_alphanumeric() || matches!(c, '-' | '_' | '.'))
}

/// Whether a word is a host even without a port. A mistyped IP or a peer ID must not be sent to a resolver.
fn is_host(word: &str) -> bool {
    let has_letter = word.trim_end_matches('.').rsplit('.').next().is_some_and(|top| top.contains(char::is_alphabetic));
    let fits = word.split('.').all(|label| label.len() < 64);
    ip(word).is_some() || (is_name(word) && has_letter && fits && word.parse::<PeerId>().is_err())
}

/// Removes what comes with an address that was pasted or read from a file: spaces, a line end, quotes, a final slash.
pub fn bare(text: &str) -> &str {
    let text = text.trim_matches(|c: char| c.is_whitespace() || matches!(c, '"' | '\''));
    // To a web server, `/ws/` and `/ws` are different paths.
    if split_websocket_scheme(text).is_some() { text } else { text.strip_suffix('/').unwrap_or(text) }
}

/// The usable parts of a text that is no address.
#[derive(Debug)]
pub struct Remains<'a> {
    host: Option<&'a str>,
    /// The first number that can be a port.
    pub port: Option<u16>,
    peer: Option<PeerId>,
}

impl<'a> Remains<'a> {
    /// Finds the parts in `text`.
    pub fn of(text: &'a str) -> Self {
        const PROTOCOLS: [&str; 10] = ["ip4", "ip6", "ipv4", "ipv6", "dns", "dns4", "dns6", "dnsaddr", "tcp", "udp"];
        let text = bare(text.split_once("://").map_or(text, |(_, rest)| rest));
        // The components of a carrier are no hosts and no ports.
        let is_carrier = ["/unix/", "/onion", "/garlic", "/memory/"].iter().any(|name| text.starts_with(name));
        let text = if is_carrier { text.find("/p2p/").and_then(|at| text.get(at..)).unwrap_or_default() } else { text };
        let words = text.split(['/', ' ', ',', ';', '@', '[', ']']).filter(|word| !PROTOCOLS.contains(word));
        let words = words.flat_map(|word| word.split(move |c| c == ':' && ip(word).is_none()));
        let is_port = |word: &str| word.parse::<u16>().is_ok();
        Self {
            host: words.clone().take_while(|word| !is_port(word) && *word != "p2p").find(|word| is_host(word)),
            port: words.clone().find_map(|word| word.parse().ok()),
            peer: words.clone().find_map(|word| word.parse().ok()),
        }
    }

    /// Completes the parts to an address of the transport that `text` asks for.
    fn example_like(&self, text: &str) -> String {
        let quic = meant(&self.example(), Defaults::default()).filter(|_| is_meant_for_quic(text));
        quic.as_ref().and_then(over_quic).map_or_else(|| self.example(), |quic| quic.to_string())
    }

    fn example(&self) -> String {
        let host = self.host.unwrap_or("192.0.2.1");
        let port = self.port.unwrap_or(PORT);
        let peer = self.peer.map(|peer| format!("/p2p/{peer}")).unwrap_or_default();
        if host.contains(':') { format!("[{host}]:{port}{peer}") } else { format!("{host}:{port}{peer}") }
    }
}
