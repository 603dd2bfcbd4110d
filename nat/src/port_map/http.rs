//! As much of an HTTP client as UPnP needs. It resolves no name and follows no redirect.

use alloc::{format, string::String, vec::Vec};
use core::net::{Ipv4Addr, SocketAddrV4};

use httparse::{EMPTY_HEADER, Header, Status};

/// Maximum length of a response. Stops a device from filling memory.
pub(crate) const MAX_RESPONSE_LEN: usize = 64 * 1024;
/// Maximum length of a URL's path. Stops a device from inflating requests.
pub(crate) const MAX_PATH_LEN: usize = 256;
pub(super) const MAX_HEADERS: usize = 32;

#[derive(Clone, PartialEq, Eq, Debug)]
pub(crate) struct Url {
    pub(crate) addr: SocketAddrV4,
    pub(crate) path: String,
}

impl Url {
    /// Parses an absolute URL of `device`. With any other host, a device could aim requests at a third party.
    pub(crate) fn parse(text: &str, device: Ipv4Addr) -> Option<Self> {
        Self::parse_any(text).filter(|url| *url.addr.ip() == device)
    }

    /// Parses an absolute URL, and replaces its IP with `device`, so that no request goes to a third party.
    ///
    /// A router that holds a floating gateway address, as with VRRP, names its fixed address in URLs.
    pub(super) fn parse_onto(text: &str, device: Ipv4Addr) -> Option<Self> {
        let mut url = Self::parse_any(text)?;
        url.addr.set_ip(device);
        Some(url)
    }

    fn parse_any(text: &str) -> Option<Self> {
        let rest = text.strip_prefix("http://")?;
        let (authority, path) = rest.split_once('/').unwrap_or((rest, ""));
        let (host, port) = authority.split_once(':').unwrap_or((authority, "80"));
        Self::new(SocketAddrV4::new(host.parse().ok()?, port.parse().ok()?), format!("/{path}"))
    }

    /// Resolves a reference. Routers mean a relative path to begin at the root.
    pub(super) fn join(&self, reference: &str) -> Option<Self> {
        if reference.contains("://") {
            return Self::parse_onto(reference, *self.addr.ip());
        }
        Self::new(self.addr, format!("/{}", reference.trim_start_matches('/')))
    }

    fn new(addr: SocketAddrV4, path: String) -> Option<Self> {
        // A space or a line break would let the device write headers.
        let is_valid = path.len() <= MAX_PATH_LEN && path.bytes().all(|byte| byte.is_ascii_graphic());
        is_valid.then_some(Self { addr, path })
    }

    /// Encodes a request. Each of `headers` ends in a line break.
    pub(super) fn request(&self, method: &str, headers: &str, body: &str) -> Vec<u8> {
        let Self { addr, path } = self;
        format!("{method} {path} HTTP/1.1\r\nHost: {addr}\r\nConnection: close\r\n{headers}\r\n{body}").into_bytes()
    }
}

#[derive(PartialEq, Eq, Debug)]
pub(crate) struct Response {
    pub(crate) is_ok: bool,
    pub(crate) body: String,
}

/// Returns the response if it is valid and complete. Not every router closes the connection after it.
pub(crate) fn decode(input: &[u8], has_ended: bool) -> Option<Response> {
    let mut headers = [EMPTY_HEADER; MAX_HEADERS];
    let mut head = httparse::Response::new(&mut headers);
    let Ok(Status::Complete(head_len)) = head.parse(input) else { return None };
    let rest = input.get(head_len..)?;

    let body = match (header(head.headers, "transfer-encoding"), header(head.headers, "content-length")) {
        (Some(_), _) => join_chunks(rest)?,
        (None, Some(len)) => rest.get(..len.parse().ok()?)?.to_vec(),
        (None, None) if has_ended => rest.to_vec(),
        (None, None) => return None,
    };
    Some(Response { is_ok: head.code == Some(200), body: String::from_utf8_lossy(&body).into_owned() })
}

pub(super) fn header<'a>(headers: &[Header<'a>], name: &str) -> Option<&'a str> {
    let header = headers.iter().find(|header| header.name.eq_ignore_ascii_case(name))?;
    core::str::from_utf8(header.value).ok().map(str::trim)
}

fn join_chunks(mut input: &[u8]) -> Option<Vec<u8>> {
    let mut body = Vec::new();
    loop {
        let Ok(Status::Complete((start, len))) = httparse::parse_chunk_size(input) else { return None };
        if len == 0 {
            return Some(body);
        }

        let (chunk, rest) = input.get(start..)?.split_at_checked(len.try_into().ok()?)?;
        body.extend_from_slice(chunk);
        input = rest.strip_prefix(b"\r\n")?;
    }
}
