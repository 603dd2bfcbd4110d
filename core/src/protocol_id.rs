//! Protocol names as used by multistream-select.

use core::{cmp::Ordering, fmt, hash};

use crate::{collections::OrdSet, sync::Arc};

/// Longest protocol name, in bytes. With its newline it has 256 bytes, which every implementation accepts.
pub const MAX_PROTOCOL_ID_LEN: usize = 255;
/// Precedes the protocol of typed requests, for the stream that they can share.
pub(crate) const SHARED_PREFIX: &str = "/septa/shared/1.0.0";

/// The name of a protocol, such as `/ipfs/ping/1.0.0`. Cheap to clone.
///
/// It has from 1 to 255 bytes and no newline, which terminates a multistream message. It is neither `na` nor `ls`,
/// which have another meaning there. Names start with `/` by convention. go-libp2p and js-libp2p accept others, too;
/// rust-libp2p ends a stream on which one is proposed.
#[derive(Clone)]
#[doc(alias = "StreamProtocol")]
pub struct ProtocolId(Repr);

#[derive(Clone)]
enum Repr {
    Static(&'static str),
    Shared(Arc<str>),
}

/// The text is not a valid protocol name: it must have from 1 to [`MAX_PROTOCOL_ID_LEN`] bytes and no newline, and be
/// neither `na` nor `ls`.
#[derive(Clone, Copy, PartialEq, Eq, Debug, thiserror::Error)]
#[error("not a protocol name: it must have from 1 to 255 bytes and no newline, and be neither 'na' nor 'ls'")]
pub struct InvalidProtocolId;

impl ProtocolId {
    /// Validates and copies `name`.
    pub fn new(name: &str) -> Result<Self, InvalidProtocolId> {
        if is_valid(name.as_bytes()) { Ok(Self(Repr::Shared(name.into()))) } else { Err(InvalidProtocolId) }
    }

    /// Copies a name that was composed of valid parts.
    pub(crate) fn from_checked(name: &str) -> Self {
        crate::invariant::invariant!(is_valid(name.as_bytes()), "not a protocol name");
        Self(Repr::Shared(name.into()))
    }

    /// Creates a name that is known at compile time, without allocating.
    ///
    /// # Panics
    /// If the name is not valid. In a constant, this is a compile error.
    pub const fn from_static(name: &'static str) -> Self {
        assert!(is_valid(name.as_bytes()), "not a protocol name");
        Self(Repr::Static(name))
    }

    /// False for another form of a protocol, which identify does not list.
    #[doc(hidden)]
    pub fn is_listed(&self) -> bool {
        !self.as_str().starts_with(SHARED_PREFIX)
    }

    /// Returns the protocol of which this is another form.
    pub(crate) fn listed_form(&self) -> Option<Self> {
        Self::new(self.as_str().strip_prefix(SHARED_PREFIX)?).ok()
    }

    /// Returns the name.
    pub fn as_str(&self) -> &str {
        match &self.0 {
            Repr::Static(name) => name,
            Repr::Shared(name) => name,
        }
    }
}

const fn is_valid(mut name: &[u8]) -> bool {
    if name.len() > MAX_PROTOCOL_ID_LEN || matches!(name, [] | [b'n', b'a'] | [b'l', b's']) {
        return false;
    }
    while let [first, rest @ ..] = name {
        if *first == b'\n' {
            return false;
        }
        name = rest;
    }
    true
}

impl PartialEq for ProtocolId {
    fn eq(&self, other: &Self) -> bool {
        self.as_str() == other.as_str()
    }
}
impl Eq for ProtocolId {}
impl PartialOrd for ProtocolId {
    fn partial_cmp(&self, other: &Self) -> Option<Ordering> {
        Some(self.cmp(other))
    }
}
impl Ord for ProtocolId {
    fn cmp(&self, other: &Self) -> Ordering {
        self.as_str().cmp(other.as_str())
    }
}
impl hash::Hash for ProtocolId {
    fn hash<H: hash::Hasher>(&self, state: &mut H) {
        self.as_str().hash(state);
    }
}
impl core::borrow::Borrow<str> for ProtocolId {
    fn borrow(&self) -> &str {
        self.as_str()
    }
}
impl AsRef<str> for ProtocolId {
    fn as_ref(&self) -> &str {
        self.as_str()
    }
}
impl fmt::Debug for ProtocolId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.as_str().fmt(f)
    }
}
impl fmt::Display for ProtocolId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.as_str())
    }
}
impl core::str::FromStr for ProtocolId {
    type Err = InvalidProtocolId;
    fn from_str(name: &str) -> Result<Self, InvalidProtocolId> {
        Self::new(name)
    }
}

/// The set of protocols that a listener serves, matched by exact bytes.
#[derive(Clone, Default, PartialEq, Eq, Debug)]
pub struct ProtocolSet(Arc<OrdSet<ProtocolId>>);

impl ProtocolSet {
    /// Looks up a protocol by name.
    pub fn get(&self, name: &str) -> Option<&ProtocolId> {
        self.0.get(name)
    }

    /// Iterates over the protocols, ordered by name.
    pub fn iter(&self) -> impl Iterator<Item = &ProtocolId> {
        self.0.iter()
    }
}

impl FromIterator<ProtocolId> for ProtocolSet {
    fn from_iter<I: IntoIterator<Item = ProtocolId>>(protocols: I) -> Self {
        Self(Arc::new(protocols.into_iter().collect()))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::string::String;

    #[test]
    fn names_that_multistream_cannot_carry_are_refused() {
        let longest = String::from("/") + &"x".repeat(MAX_PROTOCOL_ID_LEN - 1);
        let too_long = String::from("/") + &"x".repeat(MAX_PROTOCOL_ID_LEN);
        for bad in ["", "na", "ls", "/with\nnewline", "/\n", "\n", "noise\n", too_long.as_str()] {
            assert_eq!(ProtocolId::new(bad), Err(InvalidProtocolId), "{bad:?}");
        }
        for good in ["/", "/noise", "/ipfs/ping/1.0.0", "/\u{e9}", "floodsub", "nas", "l", longest.as_str()] {
            assert_eq!(ProtocolId::new(good).unwrap().as_str(), good);
        }
    }

    #[test]
    fn a_static_name_equals_a_copied_one_and_sets_match_exactly() {
        const PING: ProtocolId = ProtocolId::from_static("/ipfs/ping/1.0.0");
        assert_eq!(PING, ProtocolId::new("/ipfs/ping/1.0.0").unwrap());
        let set: ProtocolSet = [PING].into_iter().collect();
        assert_eq!(set.get("/ipfs/ping/1.0.0"), Some(&PING));
        assert_eq!(set.get("/ipfs/ping/1.0.0 "), None);
        assert_eq!(set.get("/ipfs/ping"), None);
    }
}
