//! The text form of components: `/name` or `/name/value`.

use alloc::{string::String, vec::Vec};
use core::{
    fmt::{self, Write},
    str::FromStr,
};

use super::{
    Error, MAX_LEN, base64url,
    binary::has_encoded_slash,
    protocol::{Form, Protocol, code_of},
};
use crate::multibase;

/// Longest base64url text of a whole address.
const MAX_BASE64_LEN: usize = MAX_LEN.div_ceil(3).saturating_mul(4);

/// Longer than any valid certificate hash, so that one that is too long gets the right error.
const CERTHASH_ROOM: usize = 128;

/// The parts of a text between its slashes.
pub(super) struct Parts<'t>(Option<&'t str>);

impl<'t> Parts<'t> {
    pub(super) fn new(text: &'t str) -> Self {
        Self(Some(text))
    }
}

impl<'t> Iterator for Parts<'t> {
    type Item = &'t str;

    fn next(&mut self) -> Option<&'t str> {
        let text = self.0?;
        let (part, rest) = text.split_once('/').map_or((text, None), |(part, rest)| (part, Some(rest)));
        self.0 = rest;
        Some(part)
    }
}

impl<'a> Protocol<'a> {
    /// Parses a component with the name `name` whose value, if any, comes next in `parts`. An encoded value is decoded
    /// into `decoded`, which must be empty.
    pub(super) fn parse<'t: 'a>(name: &str, parts: &mut Parts<'t>, decoded: &'a mut Vec<u8>) -> Result<Self, Error> {
        let form = code_of(name).and_then(Form::of).ok_or(Error::UnknownName)?;
        if let Form::Marker(marker) = form {
            return Ok(marker);
        }
        if let Form::Unix = form {
            return parse_unix(parts.0.take().ok_or(Error::MissingValue)?, decoded);
        }
        let value = parts.next().ok_or(Error::MissingValue)?;
        Ok(match form {
            Form::Ip4 => Self::Ip4(value.parse().map_err(|_| Error::Value)?),
            Form::Ip6 => Self::Ip6(value.parse().map_err(|_| Error::Value)?),
            Form::Port(component) => component(parse_number(value)?),
            Form::PrefixLen => Self::Ipcidr(parse_number(value)?),
            Form::Memory => Self::Memory(parse_number(value)?),
            Form::Name(component) => component(value),
            Form::HttpPath => Self::HttpPath(percent_decode(value, decoded)?),
            Form::Onion => parse_service(value, Self::Onion)?,
            Form::Onion3 => parse_service(value, Self::Onion3)?,
            Form::Garlic64 => Self::Garlic64(parse_destination(value, decoded)?),
            Form::Garlic32 => {
                decoded.resize(MAX_LEN, 0);
                Self::Garlic32(multibase::decode_base32(value, decoded).ok_or(Error::Value)?)
            }
            Form::Certhash => {
                decoded.resize(CERTHASH_ROOM, 0);
                Self::Certhash(multibase::decode(value, decoded).ok_or(Error::Value)?)
            }
            Form::Peer => Self::P2p(value.parse()?),
            Form::Marker(_) | Form::Unix => return Err(Error::UnknownName),
        })
    }
}

impl fmt::Display for Protocol<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "/{}", self.name())?;
        match self {
            Self::Ip4(ip) => write!(f, "/{ip}"),
            Self::Ip6(ip) => write!(f, "/{ip}"),
            Self::Tcp(port) | Self::Udp(port) | Self::Dccp(port) | Self::Sctp(port) => write!(f, "/{port}"),
            Self::Ipcidr(len) => write!(f, "/{len}"),
            Self::Memory(id) => write!(f, "/{id}"),
            Self::Ip6zone(name)
            | Self::Dns(name)
            | Self::Dns4(name)
            | Self::Dns6(name)
            | Self::Dnsaddr(name)
            | Self::Sni(name) => write!(f, "/{name}"),
            // The path includes its slash.
            Self::Unix(path) => f.write_str(path),
            Self::HttpPath(path) => {
                f.write_char('/')?;
                percent_encode(path, f)
            }
            Self::Onion(service, port) => write_service(service, *port, f),
            Self::Onion3(service, port) => write_service(service, *port, f),
            Self::Garlic64(destination) => write_destination(destination, f),
            Self::Garlic32(hash) => {
                f.write_char('/')?;
                multibase::encode_base32(hash, f)
            }
            Self::P2p(peer) => write!(f, "/{peer}"),
            Self::Certhash(bytes) | Self::Unknown(bytes) => {
                f.write_str("/u")?;
                base64url::encode(bytes, f)
            }
            _ => Ok(()),
        }
    }
}

// Accepts only the canonical form: `FromStr` would also accept a plus sign and leading zeros.
fn parse_number<T: FromStr>(text: &str) -> Result<T, Error> {
    match text.as_bytes() {
        [b'0'] | [b'1'..=b'9', ..] => text.parse().map_err(|_| Error::Value),
        _ => Err(Error::Value),
    }
}

/// Decodes the value of `/unknown/`: base64url with its prefix `u`.
pub(super) fn parse_unknown<'a>(text: &str, decoded: &'a mut Vec<u8>) -> Result<&'a [u8], Error> {
    let digits = text.strip_prefix('u').ok_or(Error::Value)?;
    if digits.len() > MAX_BASE64_LEN {
        return Err(Error::TooLong);
    }
    base64url::decode(digits, decoded).ok_or(Error::Value)?;
    Ok(decoded)
}

/// Parses a socket path, which takes up the rest of the address, as in go-libp2p. js-libp2p writes it percent-encoded
/// in one part: `/unix/%2Frun%2Fa.sock`.
fn parse_unix<'a>(rest: &str, decoded: &'a mut Vec<u8>) -> Result<Protocol<'a>, Error> {
    if has_encoded_slash(rest) {
        if rest.contains('/') {
            return Err(Error::AfterPath);
        }
        if !rest.starts_with("%2F") && !rest.starts_with("%2f") {
            decoded.push(b'/');
        }
        return percent_decode(rest, decoded).map(Protocol::Unix);
    }
    if rest.len() > MAX_LEN {
        return Err(Error::TooLong);
    }
    decoded.push(b'/');
    decoded.extend_from_slice(rest.as_bytes());
    core::str::from_utf8(decoded).map(Protocol::Unix).map_err(|_| Error::Value)
}

/// Appends the decoded text to `decoded` and returns all of it.
fn percent_decode<'a>(text: &str, decoded: &'a mut Vec<u8>) -> Result<&'a str, Error> {
    // Each byte takes at most three characters.
    if text.len() > MAX_LEN.saturating_mul(3) {
        return Err(Error::TooLong);
    }

    let mut bytes = text.bytes();
    while let Some(byte) = bytes.next() {
        if byte != b'%' {
            decoded.push(byte);
            continue;
        }
        let mut digit = || char::from(bytes.next()?).to_digit(16);
        let high = digit().ok_or(Error::Value)?;
        let low = digit().ok_or(Error::Value)?;
        decoded.push(u8::try_from((high << 4) | low).map_err(|_| Error::Value)?);
    }
    core::str::from_utf8(decoded).map_err(|_| Error::Value)
}

/// Encodes all but the unreserved characters of RFC 3986. More could stay unencoded, but go-libp2p decodes `+` as a
/// space.
fn percent_encode(text: &str, f: &mut fmt::Formatter<'_>) -> fmt::Result {
    for byte in text.bytes() {
        match byte {
            b'A'..=b'Z' | b'a'..=b'z' | b'0'..=b'9' | b'-' | b'.' | b'_' | b'~' => f.write_char(byte.into())?,
            _ => write!(f, "%{byte:02X}")?,
        }
    }
    Ok(())
}

/// Parses `host:port`, with the host in base32.
fn parse_service<'a, const N: usize>(
    text: &str,
    component: impl FnOnce([u8; N], u16) -> Protocol<'a>,
) -> Result<Protocol<'a>, Error> {
    let (host, port) = text.split_once(':').ok_or(Error::Value)?;
    let mut service = [0; N];
    match multibase::decode_base32(host, &mut service) {
        Some(decoded) if decoded.len() == N => Ok(component(service, parse_number(port)?)),
        _ => Err(Error::Value),
    }
}

fn write_service(service: &[u8], port: u16, f: &mut fmt::Formatter<'_>) -> fmt::Result {
    f.write_char('/')?;
    multibase::encode_base32(service, f)?;
    write!(f, ":{port}")
}

/// Decodes I2P's base64: the last two digits are `-` and `~`, and the last group is padded with `=`, which can be
/// missing.
fn parse_destination<'a>(text: &str, decoded: &'a mut Vec<u8>) -> Result<&'a [u8], Error> {
    if text.len() > MAX_BASE64_LEN {
        return Err(Error::TooLong);
    }
    let digits = text.strip_suffix("==").or_else(|| text.strip_suffix('=')).unwrap_or(text);
    if digits.contains('_') || (digits.len() != text.len() && !text.len().is_multiple_of(4)) {
        return Err(Error::Value);
    }
    base64url::decode(&digits.replace('~', "_"), decoded).ok_or(Error::Value)?;
    Ok(decoded)
}

fn write_destination(destination: &[u8], f: &mut fmt::Formatter<'_>) -> fmt::Result {
    let mut text = String::new();
    base64url::encode(destination, &mut text)?;
    let padding = match text.len() % 4 {
        2 => "==",
        3 => "=",
        _ => "",
    };
    write!(f, "/{}{padding}", text.replace('_', "~"))
}
