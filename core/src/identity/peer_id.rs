//! Peer ids: the multihash of a public key.

#[cfg(test)]
mod tests;

use core::{cmp::Ordering, fmt, str::FromStr};

use sha2::{Digest, Sha256};

use crate::{identity::PublicKey, multibase};

/// Longest public key that is inlined rather than hashed (libp2p peer-ids spec).
const MAX_INLINE_KEY_LEN: usize = 42;
/// Longest id: code, length and the longest inlined key.
const MAX_LEN: usize = 44;
/// Longest CID: version, codec and the longest id.
const MAX_CID_LEN: usize = MAX_LEN + 2;
/// Longest text: a CID in base 2 with its multibase prefix.
const MAX_TEXT_LEN: usize = 1 + 8 * MAX_CID_LEN;

const IDENTITY: u8 = 0x00;
const SHA2_256: u8 = 0x12;
const CID_V1: u8 = 0x01;
const LIBP2P_KEY: u8 = 0x72;

/// Identifies a peer: a hash of its public key, or the key itself if it is short.
///
/// Two ids are equal if their bytes are; the hashed and the inlined form of one key are different ids. Ordered by
/// bytes. [`Display`](fmt::Display) writes base58btc (`12D3Koo..`, `Qm..`). Parsing also accepts CIDv1 in any
/// multibase, such as `k51..`, the usual form of IPNS names, `bafz..` and `z..`.
#[derive(Clone, Copy, PartialEq, Eq, Hash)]
pub struct PeerId {
    len: u8,
    // Zero after `len`, so that the derived comparison is correct.
    bytes: [u8; MAX_LEN],
}

/// Why the bytes or the text are not a peer id.
#[derive(Clone, Copy, PartialEq, Eq, Debug, thiserror::Error)]
#[non_exhaustive]
pub enum InvalidPeerId {
    /// The text is longer than any peer id; it was not decoded.
    #[error("the text is too long for a peer id")]
    TextTooLong,
    /// The text is neither base58btc nor a CID in a multibase.
    #[error("the text is neither a peer id in base58btc nor a CID")]
    Text,
    /// The CID's version or codec is not that of a libp2p key.
    #[error("the CID does not name a libp2p key")]
    Cid,
    /// Neither a SHA-256 multihash of 32 bytes nor an inlined key of at most 42 bytes.
    #[error("neither a SHA-256 multihash nor an inlined key of at most 42 bytes")]
    Multihash,
}

impl PeerId {
    /// Parses the binary form, a multihash: SHA-256 with 32 bytes or an inlined key of at most 42 bytes.
    ///
    /// Does not check whether the inlined bytes are a key; see [`PeerId::public_key`].
    pub fn from_bytes(bytes: &[u8]) -> Result<Self, InvalidPeerId> {
        match bytes {
            [SHA2_256, 32, digest @ ..] if digest.len() == 32 => Self::new(SHA2_256, digest),
            [IDENTITY, len, key @ ..] if key.len() == usize::from(*len) => Self::new(IDENTITY, key),
            _ => Err(InvalidPeerId::Multihash),
        }
    }

    /// Returns the id of the peer with this public key.
    pub fn from_public_key(key: &PublicKey) -> Self {
        Self::from_encoded_key(&key.to_protobuf())
    }

    fn from_encoded_key(key: &[u8]) -> Self {
        Self::new(IDENTITY, key).unwrap_or_else(|_| {
            let digest: [u8; 32] = Sha256::digest(key).into();
            let mut bytes = [0; MAX_LEN];
            for (to, from) in bytes.iter_mut().zip([SHA2_256, 32].iter().chain(&digest)) {
                *to = *from;
            }
            Self { len: 34, bytes }
        })
    }

    fn new(code: u8, digest: &[u8]) -> Result<Self, InvalidPeerId> {
        let digest_len = u8::try_from(digest.len()).map_err(|_| InvalidPeerId::Multihash)?;
        if digest.len() > MAX_INLINE_KEY_LEN {
            return Err(InvalidPeerId::Multihash);
        }
        let mut bytes = [0; MAX_LEN];
        for (to, from) in bytes.iter_mut().zip([code, digest_len].iter().chain(digest)) {
            *to = *from;
        }
        Ok(Self { len: digest_len.saturating_add(2), bytes })
    }

    /// The binary form, at most 44 bytes.
    pub fn as_bytes(&self) -> &[u8] {
        self.bytes.get(..usize::from(self.len)).unwrap_or_default()
    }

    /// Returns the public key, if the id contains one of a supported type.
    ///
    /// Returns `None` for an inlined encoding that is not canonical, which belongs to no peer.
    pub fn public_key(&self) -> Option<PublicKey> {
        match self.as_bytes() {
            [IDENTITY, _, encoded @ ..] => {
                PublicKey::from_protobuf(encoded).ok().filter(|key| key.to_protobuf() == encoded)
            }
            _ => None,
        }
    }

    /// Whether the id contains an encoded key, which may be invalid.
    pub(crate) fn is_inlined(&self) -> bool {
        self.as_bytes().first() == Some(&IDENTITY)
    }
}

impl FromStr for PeerId {
    type Err = InvalidPeerId;

    fn from_str(text: &str) -> Result<Self, InvalidPeerId> {
        if text.len() > MAX_TEXT_LEN {
            return Err(InvalidPeerId::TextTooLong);
        }
        // The first byte of an id is 0x00 or 0x12, which base58btc encodes as `1` or `Q`. No multibase has these
        // prefixes.
        if !text.is_empty() && !text.starts_with(['1', 'Q']) {
            let mut cid = [0; MAX_CID_LEN];
            return match multibase::decode(text, &mut cid).ok_or(InvalidPeerId::Text)? {
                [CID_V1, LIBP2P_KEY, multihash @ ..] => Self::from_bytes(multihash),
                _ => Err(InvalidPeerId::Cid),
            };
        }
        let mut bytes = [0; MAX_LEN];
        let len = bs58::decode(text).onto(&mut bytes).map_err(|_| InvalidPeerId::Text)?;
        Self::from_bytes(bytes.get(..len).unwrap_or_default())
    }
}

impl fmt::Display for PeerId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&bs58::encode(self.as_bytes()).into_string())
    }
}

impl fmt::Debug for PeerId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "PeerId({self})")
    }
}

impl PartialOrd for PeerId {
    fn partial_cmp(&self, other: &Self) -> Option<Ordering> {
        Some(self.cmp(other))
    }
}

impl Ord for PeerId {
    #[inline]
    fn cmp(&self, other: &Self) -> Ordering {
        // The second byte is a length, so no id is a prefix of another and the padding cannot change the order. Whole
        // words are compared in line, while slices need a call for each step of a lookup.
        let word = |id: &Self, at: usize| {
            id.bytes.get(at..).and_then(<[u8]>::first_chunk).map(|word| u64::from_be_bytes(*word))
        };
        for at in [0, 8, 16, 24, 32, MAX_LEN - 8] {
            let ours = word(self, at);
            let theirs = word(other, at);
            if ours != theirs {
                return ours.cmp(&theirs);
            }
        }
        Ordering::Equal
    }
}
