//! The HTTP request and response that open a WebSocket (RFC 6455, section 4).

use alloc::{
    format,
    string::{String, ToString},
    vec::Vec,
};
use core::{fmt::Write, net::IpAddr};

use base64ct::{Base64, Encoding};
use httparse::{EMPTY_HEADER, Header};
use sha1::{Digest, Sha1};

use super::{config::Config, error::Error, forwarded};
use crate::multiaddr::{Location, Protocol, Transport};

/// Maximum length of an HTTP head, in bytes. Stops a stranger from filling memory before it is admitted.
pub(super) const MAX_HEAD: usize = 8 * 1024;
/// Maximum number of its headers, which are parsed on the stack.
pub(super) const MAX_HEADERS: usize = 100;
pub(super) const TOO_LONG: Error = Error::Upgrade("the HTTP head has more than 8 KiB or 100 headers");

const UPGRADE: &str = "Upgrade: websocket\r\nConnection: Upgrade\r\n";

/// Adds input to a head. Once that is complete, returns how many bytes of `data` belong to it.
pub(super) fn collect(head: &mut Vec<u8>, data: &[u8]) -> Result<Option<usize>, Error> {
    match head.first().or(data.first()) {
        None | Some(b'A'..=b'Z') => {}
        Some(0x13) => return Err(Error::NotHttp("it uses plain TCP, whose address has no /ws")),
        Some(0x15 | 0x16) => return Err(Error::NotHttp("it uses TLS, whose address has /tls/ws")),
        Some(_) => return Err(MALFORMED),
    }
    for (taken, byte) in (1..).zip(data) {
        if head.len() == MAX_HEAD {
            return Err(TOO_LONG);
        }
        head.push(*byte);
        if head.ends_with(b"\n\r\n") || head.ends_with(b"\n\n") {
            return Ok(Some(taken));
        }
    }
    Ok(None)
}

const MALFORMED: Error = Error::NotHttp("its first bytes are no HTTP/1.1; check the port");

fn malformed(error: httparse::Error) -> Error {
    if error == httparse::Error::TooManyHeaders { TOO_LONG } else { MALFORMED }
}

/// The name or IP that a dialer asks for.
pub(super) fn server_name(location: &Location<'_>) -> String {
    match (location.server_name, location.host) {
        (Some(name), _) | (_, Protocol::Dns(name) | Protocol::Dns4(name) | Protocol::Dns6(name)) => name.into(),
        (_, Protocol::Ip4(ip)) => ip.to_string(),
        (_, Protocol::Ip6(ip)) => ip.to_string(),
        _ => String::new(),
    }
}

/// Returns a dialer's request, and the proof that the response must have.
pub(super) fn request(location: &Location<'_>, nonce: [u8; 16]) -> (String, String) {
    let key = Base64::encode_string(&nonce);
    let name = escaped(&server_name(location));
    let mut host = if name.contains(':') { format!("[{name}]") } else { name };
    if location.port != if location.transport == Transport::WebSocket { 80 } else { 443 } {
        let _ = write!(host, ":{}", location.port);
    }

    let path = location.path.unwrap_or_default();
    let path = escaped(path.strip_prefix('/').unwrap_or(path));
    let request = format!(
        "GET /{path} HTTP/1.1\r\nHost: {host}\r\n{UPGRADE}Sec-WebSocket-Key: {key}\r\nSec-WebSocket-Version: 13\r\n\r\n"
    );
    (request, proof(&key))
}

/// Addresses come from peers, which must not add lines to a request.
fn escaped(text: &str) -> String {
    text.bytes().fold(String::new(), |mut text, byte| {
        let is_plain = byte.is_ascii_graphic() && !b"\"#<>\\".contains(&byte);
        let _ = if is_plain { text.write_char(byte.into()) } else { write!(text, "%{byte:02X}") };
        text
    })
}

fn proof(key: &str) -> String {
    Base64::encode_string(&Sha1::new_with_prefix(key).chain_update("258EAFA5-E914-47DA-95CA-C5AB0DC85B11").finalize())
}

pub(super) fn check_response(head: &[u8], proof: &str) -> Result<(), Error> {
    let mut headers = [EMPTY_HEADER; MAX_HEADERS];
    let mut response = httparse::Response::new(&mut headers);
    response.parse(head).map_err(malformed)?;

    let status = response.code.ok_or(MALFORMED)?;
    let headers = &*response.headers;
    let has = |name| values(headers, name).any(|value| !value.is_empty());
    if status != 101 {
        Err(Error::Status(status))
    } else if !is_upgrade(headers) || !values(headers, "sec-websocket-accept").eq([proof]) {
        Err(Error::Upgrade("the response does not match the request"))
    } else if has("sec-websocket-extensions") || has("sec-websocket-protocol") {
        Err(Error::Upgrade("the server chose an extension or a subprotocol that was not offered"))
    } else {
        Ok(())
    }
}

/// A valid request for a WebSocket, on any path.
pub(super) struct Request<'h> {
    /// The response that accepts it.
    pub(super) response: String,
    pub(super) origin: Option<&'h str>,
    pub(super) host: Option<&'h str>,
    /// Whether it has one of the headers that proxies add.
    pub(super) is_proxied: bool,
    /// The client according to those headers. It is true only if the request comes from a trusted proxy.
    pub(super) forwarded_for: Option<IpAddr>,
}

impl<'h> Request<'h> {
    pub(super) fn parse(head: &'h [u8], config: &Config) -> Result<Self, Error> {
        let mut headers = [EMPTY_HEADER; MAX_HEADERS];
        let mut request = httparse::Request::new(&mut headers);
        request.parse(head).map_err(malformed)?;
        let last = |name| values(request.headers, name).last();
        if request.method != Some("GET") || request.version != Some(1) || !is_upgrade(request.headers) {
            return Err(Error::Upgrade("an ordinary HTTP request; a proxy must pass on Upgrade and Connection"));
        }
        let key =
            last("sec-websocket-key").filter(|key| key.len() == 24 && last("sec-websocket-version") == Some("13"));
        let proof = proof(key.ok_or(Error::Upgrade("the request lacks a key of version 13"))?);

        // Most proxies write only the first header, and pass on a `Forwarded` that the client has forged.
        let forwarded_for = if last("x-forwarded-for").is_some() {
            forwarded::client(values(request.headers, "x-forwarded-for").map(forwarded::parse_ip), config)
        } else {
            forwarded::client(values(request.headers, "forwarded").map(forwarded::parse_element), config)
        };
        Ok(Self {
            response: format!("HTTP/1.1 101 Switching Protocols\r\n{UPGRADE}Sec-WebSocket-Accept: {proof}\r\n\r\n"),
            origin: last("origin"),
            host: last("host"),
            is_proxied: ["x-forwarded-for", "x-real-ip", "forwarded"].into_iter().any(|name| last(name).is_some()),
            forwarded_for,
        })
    }
}

/// Returns the response that refuses a request. Its text is for a person who has opened the port in a browser.
pub(super) fn refusal(status: &str) -> String {
    let body = format!("{status}. This is the WebSocket port of a libp2p node.\n");
    let headers = "Upgrade: websocket\r\nSec-WebSocket-Version: 13\r\nConnection: close\r\nContent-Type: text/plain";
    format!("HTTP/1.1 {status}\r\n{headers}\r\nContent-Length: {}\r\n\r\n{body}", body.len())
}

fn is_upgrade(headers: &[Header<'_>]) -> bool {
    let has = |name, token| values(headers, name).any(|value| value.eq_ignore_ascii_case(token));
    has("upgrade", "websocket") && has("connection", "upgrade")
}

/// The entries of all headers of a name. One that is no text is empty, and does not hide the others.
fn values<'h>(headers: &[Header<'h>], name: &str) -> impl Iterator<Item = &'h str> {
    let named = headers.iter().filter(move |header| header.name.eq_ignore_ascii_case(name));
    let entries = named.flat_map(|header| header.value.split(|byte| *byte == b','));
    entries.map(|entry| str::from_utf8(entry.trim_ascii()).unwrap_or_default())
}
