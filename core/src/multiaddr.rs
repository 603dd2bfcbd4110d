//! Addresses as libp2p writes them: `/ip4/192.0.2.1/tcp/4001/p2p/12D3Koo...`.
//!
//! Addresses of transports that this release cannot dial are still parsed, because peers exchange them. An unknown
//! component makes the rest of an address undecodable, because its length is unknown, too. That rest is kept as one
//! [`Protocol::Unknown`], so that the address can be stored and passed on unchanged.
//!
//! An IPv4 address is always `/ip4/..`: `/ip6/::ffff:192.0.2.1` is parsed as `/ip4/192.0.2.1`. Otherwise one host
//! would have two addresses, and a ban or a comparison of one would miss the other.

pub(crate) mod base64url;
mod binary;
pub mod binding;
mod circuit;
mod location;
pub mod notation;
mod protocol;
#[cfg(test)]
mod tests;
mod text;
mod to_multiaddr;

use alloc::vec::Vec;
use core::{fmt, net::SocketAddr, str::FromStr};

pub use binary::MAX_NAME_LEN;
pub use location::Transports;
pub use location::{Location, Transport};
pub use protocol::Protocol;
use text::Parts;
pub use to_multiaddr::{AddressError, ToMultiaddr};

use crate::{InvalidPeerId, PeerId, sync::Arc, varint};

/// Longest address, in bytes of its binary form.
///
/// Nodes store and forward the addresses that they receive, so this stops a peer from filling their memory.
pub const MAX_LEN: usize = 1024;

/// A valid address. Cheap to clone; compared and ordered by its bytes.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Multiaddr(Arc<[u8]>);

/// Why the bytes, text or components are not a valid address.
#[derive(Clone, Copy, PartialEq, Eq, Debug, thiserror::Error)]
#[non_exhaustive]
pub enum Error {
    /// There are no components.
    #[error("the address is empty")]
    Empty,
    /// The binary form is longer than [`MAX_LEN`].
    #[error("the address is longer than 1024 bytes")]
    TooLong,
    /// The bytes end inside a component.
    #[error("the address ends inside a component")]
    Truncated,
    /// The code or the length of a component is not a valid varint.
    #[error("a code or length in the address is malformed: {0}")]
    Varint(#[from] varint::Error),
    /// A host or zone name is empty, longer than [`MAX_NAME_LEN`] or not UTF-8, or contains a `/`, white space or a
    /// control character.
    #[error("a name in the address is empty, too long or contains invalid characters")]
    Name,
    /// The value of a `p2p` component is not a peer id.
    #[error("the address names no valid peer: {0}")]
    Peer(#[from] InvalidPeerId),
    /// The value of a `certhash` component is not a multihash of at most 64 bytes.
    #[error("the certificate hash is not a multihash of at most 64 bytes")]
    Certhash,
    /// The path of a `unix` or `http-path` component is empty or not UTF-8; or that of `unix` is relative, ends with a
    /// slash, or contains control characters.
    #[error("a path in the address is empty, relative or contains invalid characters")]
    Path,
    /// An `onion` or `onion3` component has port 0, or a `garlic` component is too short.
    #[error("an onion or garlic service in the address has port 0 or is too short")]
    Service,
    /// A `p2p` component is followed by something other than `p2p-circuit` or one `http-path`.
    #[error("a peer may only come last or before p2p-circuit or http-path")]
    AfterPeer,
    /// A component follows the path of a `unix` component.
    #[error("nothing can follow the path of a unix socket")]
    AfterPath,
    /// A component follows an unknown one, whose length is not known.
    #[error("nothing can follow an unknown component")]
    AfterUnknown,
    /// A component given as [`Protocol::Unknown`] is one that this release can decode.
    #[error("a component marked as unknown has a known code")]
    NotUnknown,
    /// The address already ends in the id of another peer.
    #[error("the address belongs to another peer")]
    OtherPeer,
    /// The text does not start with `/`.
    #[error("the address does not start with a slash")]
    NoSlash,
    /// The text contains a component with an unknown name.
    #[error("the address has a component of unknown name")]
    UnknownName,
    /// The text ends where a component needs a value.
    #[error("a component of the address has no value")]
    MissingValue,
    /// The text contains a number, IP address or multibase value that cannot be parsed.
    #[error("a component of the address has an invalid value")]
    Value,
}

impl Multiaddr {
    /// Validates and copies the binary form.
    ///
    /// An unknown component is not an error. To reject it, look for [`Protocol::Unknown`].
    pub fn from_bytes(bytes: &[u8]) -> Result<Self, Error> {
        match bytes.len() {
            0 => return Err(Error::Empty),
            1..=MAX_LEN => {}
            _ => return Err(Error::TooLong),
        }

        let mut tail = Tail::Open;
        let mut rest = bytes;
        let mut is_mapped = false;
        while !rest.is_empty() {
            let (next, after) = Protocol::decode(rest)?;
            next.check()?;
            tail = tail.then(next)?;
            is_mapped |= is_mapped_ip(next);
            rest = after;
        }
        Ok(if is_mapped { Self(unmapped(bytes).into()) } else { Self(bytes.into()) })
    }

    /// Creates an address from its components.
    pub fn from_protocols<'a>(protocols: impl IntoIterator<Item = Protocol<'a>>) -> Result<Self, Error> {
        let mut builder = Builder::default();
        for protocol in protocols {
            builder.push(protocol)?;
        }
        builder.finish()
    }

    /// Creates `/ip4/../tcp/..` or `/ip6/../tcp/..`.
    ///
    /// Flow and scope of an IPv6 address are left out, as they mean nothing to other hosts. An IPv4-mapped address, as
    /// dual-stack sockets report it, becomes the IPv4 address.
    pub fn from_socket_addr(addr: SocketAddr) -> Self {
        Transport::Tcp.at(addr)
    }

    /// The binary form, from 1 to [`MAX_LEN`] bytes.
    pub fn as_bytes(&self) -> &[u8] {
        &self.0
    }

    /// Iterates over the components from left to right.
    pub fn protocols(&self) -> Protocols<'_> {
        Protocols { rest: &self.0 }
    }

    /// Returns the socket address, if this is an IP address with a TCP port, optionally followed by a peer id.
    pub fn socket_addr(&self) -> Option<SocketAddr> {
        self.socket().filter(|(transport, _)| *transport == Transport::Tcp).map(|(_, addr)| addr)
    }

    /// Returns the peer id at the end of the address, if there is one. A `/http-path` can follow it.
    pub fn peer_id(&self) -> Option<PeerId> {
        let mut peer = None;
        for protocol in self.protocols() {
            peer = match protocol {
                Protocol::P2p(peer) => Some(peer),
                Protocol::HttpPath(_) => peer,
                _ => None,
            };
        }
        peer
    }

    /// Returns this address with `peer` appended, unless it already ends in that id.
    ///
    /// Fails if the address belongs to another peer, ends in an unknown component or gets too long.
    pub fn with_peer(&self, peer: PeerId) -> Result<Self, Error> {
        match self.peer_id() {
            Some(present) if present == peer => Ok(self.clone()),
            Some(_) => Err(Error::OtherPeer),
            None => Self::from_protocols(self.protocols().chain([Protocol::P2p(peer)])),
        }
    }

    /// Returns this address without its final `/p2p` component, or `None` if nothing else is left.
    ///
    /// A peer id that is followed by `/http-path` is not removed.
    pub fn without_peer(&self) -> Option<Self> {
        let mut protocols = self.protocols();
        let mut keep: usize = 0;
        while let Some(protocol) = protocols.next() {
            if matches!(protocol, Protocol::P2p(_)) && protocols.rest.is_empty() {
                return if keep == 0 { None } else { self.0.get(..keep).map(|bytes| Self(bytes.into())) };
            }
            keep = self.0.len().saturating_sub(protocols.rest.len());
        }
        Some(self.clone())
    }
}

/// What can follow the components so far.
#[derive(Clone, Copy, Default)]
enum Tail {
    #[default]
    Open,
    Peer,
    /// A resource of a peer: `/p2p/../http-path/..`.
    Resource,
    Socket,
    Unknown,
}

impl Tail {
    fn then(self, next: Protocol<'_>) -> Result<Self, Error> {
        match (self, next) {
            (Self::Unknown, _) => Err(Error::AfterUnknown),
            (Self::Socket, _) => Err(Error::AfterPath),
            (Self::Peer, Protocol::P2pCircuit) => Ok(Self::Open),
            (Self::Peer, Protocol::HttpPath(_)) => Ok(Self::Resource),
            (Self::Peer | Self::Resource, _) => Err(Error::AfterPeer),
            (Self::Open, Protocol::P2p(_)) => Ok(Self::Peer),
            (Self::Open, Protocol::Unix(_)) => Ok(Self::Socket),
            (Self::Open, Protocol::Unknown(_)) => Ok(Self::Unknown),
            (Self::Open, _) => Ok(Self::Open),
        }
    }
}

#[derive(Default)]
struct Builder {
    bytes: Vec<u8>,
    tail: Tail,
    is_mapped: bool,
}

impl Builder {
    fn push(&mut self, next: Protocol<'_>) -> Result<(), Error> {
        next.check()?;
        self.tail = self.tail.then(next)?;
        self.is_mapped |= is_mapped_ip(next);
        next.encode_to(&mut self.bytes);
        if self.bytes.len() > MAX_LEN { Err(Error::TooLong) } else { Ok(()) }
    }

    /// Parses components that an earlier release may have written as unknown and this one knows.
    fn push_encoded(&mut self, mut bytes: &[u8]) -> Result<(), Error> {
        loop {
            let (next, rest) = Protocol::decode(bytes)?;
            self.push(next)?;
            if rest.is_empty() {
                return Ok(());
            }
            bytes = rest;
        }
    }

    fn finish(self) -> Result<Multiaddr, Error> {
        match self.bytes.is_empty() {
            true => Err(Error::Empty),
            false if self.is_mapped => Ok(Multiaddr(unmapped(&self.bytes).into())),
            false => Ok(Multiaddr(self.bytes.into())),
        }
    }
}

/// Whether the component is an IPv4 address mapped into IPv6 (RFC 4291, section 2.5.5.2).
fn is_mapped_ip(protocol: Protocol<'_>) -> bool {
    matches!(protocol, Protocol::Ip6(ip) if ip.to_ipv4_mapped().is_some())
}

/// Returns the valid address `bytes` with `ip4` in place of each mapped `ip6`. One with a zone before it or a prefix
/// length after it is unchanged, since these belong to IPv6.
fn unmapped(bytes: &[u8]) -> Vec<u8> {
    let mut out = Vec::with_capacity(bytes.len());
    let mut protocols = Protocols { rest: bytes }.peekable();
    let mut is_zoned = false;
    while let Some(next) = protocols.next() {
        let stays = is_zoned || matches!(protocols.peek(), Some(Protocol::Ipcidr(_)));
        let ip = match next {
            Protocol::Ip6(ip) if !stays => ip.to_ipv4_mapped(),
            _ => None,
        };
        ip.map_or(next, Protocol::Ip4).encode_to(&mut out);
        is_zoned = matches!(next, Protocol::Ip6zone(_));
    }
    out
}

/// Iterates over the components of a [`Multiaddr`].
#[derive(Clone, Debug)]
pub struct Protocols<'a> {
    rest: &'a [u8],
}

impl<'a> Iterator for Protocols<'a> {
    type Item = Protocol<'a>;

    fn next(&mut self) -> Option<Protocol<'a>> {
        if self.rest.is_empty() {
            return None;
        }
        // The bytes were validated when the address was created.
        let (next, rest) = Protocol::decode(self.rest).ok()?;
        self.rest = rest;
        Some(next)
    }
}

impl FromStr for Multiaddr {
    type Err = Error;

    /// Parses the text form. `Display` writes the canonical form.
    ///
    /// Numbers have no sign and no leading zeros. `ipfs` is an alias of `p2p`, `certhash` accepts any multibase, and
    /// the text can end with one slash.
    fn from_str(text: &str) -> Result<Self, Error> {
        if text.is_empty() {
            return Err(Error::Empty);
        }
        let text = text.strip_prefix('/').ok_or(Error::NoSlash)?;
        let mut parts = Parts::new(text.strip_suffix('/').unwrap_or(text));
        let mut builder = Builder::default();
        while let Some(name) = parts.next() {
            // A new buffer for each component, which may borrow from it. Most never allocate it.
            let mut decoded = Vec::new();
            if name == "unknown" {
                let value = parts.next().ok_or(Error::MissingValue)?;
                builder.push_encoded(text::parse_unknown(value, &mut decoded)?)?;
            } else {
                builder.push(Protocol::parse(name, &mut parts, &mut decoded)?)?;
            }
        }
        builder.finish()
    }
}

impl fmt::Display for Multiaddr {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.protocols().try_for_each(|protocol| protocol.fmt(f))
    }
}

impl fmt::Debug for Multiaddr {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Display::fmt(self, f)
    }
}
