//! Keys, and their places in the key space.

use alloc::sync::Arc;
use core::fmt;

use septa_core::PeerId;
use sha2::{Digest, Sha256};

/// The name of a value, or of something that peers provide. Displayed in hex.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Hash)]
#[doc(alias = "RecordKey")]
pub struct Key(Arc<[u8]>);

impl Key {
    /// Maximum length in bytes. For providers, go-libp2p takes only 80.
    pub const MAX_LEN: usize = 512;

    /// Takes the bytes as they are. For providers, js-libp2p only accepts a SHA-256 multihash or a CID.
    ///
    /// For values, go-libp2p needs the form `/<namespace>/<name>`.
    ///
    /// # Errors
    /// They are empty or longer than [`MAX_LEN`](Self::MAX_LEN).
    pub fn new(bytes: &[u8]) -> Result<Self, InvalidKey> {
        (1..=Self::MAX_LEN).contains(&bytes.len()).then(|| Self(bytes.into())).ok_or(InvalidKey)
    }

    /// The SHA-256 multihash of `name`.
    pub fn sha256(name: &[u8]) -> Self {
        Self([0x12, 0x20].into_iter().chain(Sha256::digest(name)).collect())
    }

    /// The key of the content with this id. Servers cannot derive the id from it.
    pub fn content(id: &[u8; 32]) -> Self {
        Self::sha256(&[b"septa-content".as_slice(), id].concat())
    }

    /// The key of a registry, from the bytes of its owner's peer id.
    pub fn registry(owner: &[u8]) -> Self {
        Self::sha256(&[b"septa-registry", owner].concat())
    }

    /// The bytes on the wire.
    pub fn as_bytes(&self) -> &[u8] {
        &self.0
    }

    /// The distance to a peer. The closest servers store the providers of the key.
    pub fn distance(&self, peer: &PeerId) -> Distance {
        self.point().distance(Point::of(peer.as_bytes()))
    }

    pub(super) fn point(&self) -> Point {
        Point::of(&self.0)
    }
}

impl From<PeerId> for Key {
    fn from(peer: PeerId) -> Self {
        Self(peer.as_bytes().into())
    }
}

impl fmt::Display for Key {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.iter().try_for_each(|byte| write!(f, "{byte:02x}"))
    }
}

impl fmt::Debug for Key {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "Key({self})")
    }
}

/// A key is empty or too long.
#[derive(Clone, Copy, PartialEq, Eq, Debug, thiserror::Error)]
#[error("a key has 1 to {} bytes", Key::MAX_LEN)]
pub struct InvalidKey;

septa_core::error_codes!(InvalidKey {
    _ => ("invalid_argument", false),
});

/// The SHA-256 hash of a key or a peer id, the high half first.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub(super) struct Point(u128, u128);

impl Point {
    pub(super) fn of(bytes: &[u8]) -> Self {
        let hash: [u8; 32] = Sha256::digest(bytes).into();
        let half = |half: Option<&[u8; 16]>| half.copied().map_or(0, u128::from_be_bytes);
        Self(half(hash.first_chunk()), half(hash.last_chunk()))
    }

    pub(super) fn distance(self, other: Self) -> Distance {
        Distance(self.0 ^ other.0, self.1 ^ other.1)
    }
}

/// The XOR of two hashes. Different peers never have the same distance to a key.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub struct Distance(u128, u128);

impl Distance {
    pub(super) const ZERO: Self = Self(0, 0);

    /// Number of leading bits that the hashes share. No pair with more than 128 can be found.
    pub(super) fn bucket(self) -> u32 {
        self.0.leading_zeros()
    }
}
