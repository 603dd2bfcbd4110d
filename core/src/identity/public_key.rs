use alloc::vec::Vec;
use core::{cmp::Ordering, fmt};

use ed25519_dalek::{Signature, Verifier, VerifyingKey};

#[cfg(feature = "ecdsa")]
use super::ecdsa::EcdsaKey;
#[cfg(feature = "rsa")]
use super::rsa::RsaKey;
#[cfg(feature = "secp256k1")]
use super::secp256k1::Secp256k1Key;
use super::{DATA_FIELD, ECDSA, ED25519, Error, RSA, SECP256K1, TYPE_FIELD, key_data};
use crate::{PeerId, protobuf};

/// A peer's public key. Ed25519 is always supported; RSA, ECDSA on P-256 and secp256k1 are features.
///
/// Decoding is lenient, but only the key itself is stored. [`to_protobuf`](Self::to_protobuf) and
/// [`peer_id`](Self::peer_id) are therefore canonical, and each key has exactly one peer id. Keys are ordered by type,
/// then by bytes.
#[derive(Clone, PartialEq, Eq)]
pub struct PublicKey(Key);

#[derive(Clone, PartialEq, Eq)]
enum Key {
    Ed25519(VerifyingKey),
    #[cfg(feature = "rsa")]
    Rsa(RsaKey),
    #[cfg(feature = "ecdsa")]
    Ecdsa(EcdsaKey),
    #[cfg(feature = "secp256k1")]
    Secp256k1(Secp256k1Key),
}

/// The signature does not match the message and the public key.
#[derive(Clone, Copy, PartialEq, Eq, Debug, thiserror::Error)]
#[error("the signature is not valid")]
pub struct BadSignature;

impl PublicKey {
    /// Decodes a libp2p `PublicKey` message.
    ///
    /// Type and data are required. As in go-libp2p and rust-libp2p, fields can be unknown, out of order or repeated
    /// (the last one wins). The peer id is always derived from the canonical encoding.
    ///
    /// # Errors
    /// [`Error::FeatureDisabled`] if support for the key type is not compiled in. Other variants describe an invalid
    /// key.
    pub fn from_protobuf(encoded: &[u8]) -> Result<Self, Error> {
        let (key_type, data) = key_data(encoded)?;
        match key_type {
            ED25519 => Self::from_ed25519_bytes(data),
            #[cfg(feature = "rsa")]
            RSA => RsaKey::from_der(data).map(Key::Rsa).map(Self),
            #[cfg(not(feature = "rsa"))]
            RSA => Err(Error::FeatureDisabled { key_type: "RSA", feature: "rsa" }),
            #[cfg(feature = "ecdsa")]
            ECDSA => EcdsaKey::from_der(data).map(Key::Ecdsa).map(Self),
            #[cfg(not(feature = "ecdsa"))]
            ECDSA => Err(Error::FeatureDisabled { key_type: "ECDSA", feature: "ecdsa" }),
            #[cfg(feature = "secp256k1")]
            SECP256K1 => Secp256k1Key::from_bytes(data).map(Key::Secp256k1).map(Self),
            #[cfg(not(feature = "secp256k1"))]
            SECP256K1 => Err(super::NO_SECP256K1),
            other => Err(Error::UnsupportedType(other)),
        }
    }

    /// Decodes a 32-byte Ed25519 public key.
    ///
    /// Refuses keys under which signatures are ambiguous: points of small order and encodings that
    /// are not canonical (RFC 8032, section 5.1.3).
    pub fn from_ed25519_bytes(key: &[u8]) -> Result<Self, Error> {
        let key: &[u8; 32] = key.try_into().map_err(|_| Error::Length { actual: key.len() })?;
        let verifying_key = VerifyingKey::from_bytes(key).map_err(|_| Error::InvalidPoint)?;
        if verifying_key.is_weak() || !is_reduced(key) {
            return Err(Error::InvalidPoint);
        }
        Ok(Self::from_verifying_key(verifying_key))
    }

    pub(super) fn from_verifying_key(key: VerifyingKey) -> Self {
        Self(Key::Ed25519(key))
    }

    #[cfg(feature = "secp256k1")]
    pub(super) fn from_secp256k1_key(key: Secp256k1Key) -> Self {
        Self(Key::Secp256k1(key))
    }

    /// Returns the 32 bytes of an Ed25519 key, or `None` for other key types.
    pub fn ed25519_bytes(&self) -> Option<&[u8; 32]> {
        match &self.0 {
            Key::Ed25519(key) => Some(key.as_bytes()),
            #[cfg(any(feature = "rsa", feature = "ecdsa", feature = "secp256k1"))]
            _ => None,
        }
    }

    /// Type and bytes, as in the message.
    fn parts(&self) -> (u64, &[u8]) {
        match &self.0 {
            Key::Ed25519(key) => (ED25519, key.as_bytes()),
            #[cfg(feature = "rsa")]
            Key::Rsa(key) => (RSA, key.as_der()),
            #[cfg(feature = "ecdsa")]
            Key::Ecdsa(key) => (ECDSA, key.as_der()),
            #[cfg(feature = "secp256k1")]
            Key::Secp256k1(key) => (SECP256K1, key.as_bytes()),
        }
    }

    /// Encodes the key as the canonical libp2p `PublicKey` message, from which the peer id is derived.
    pub fn to_protobuf(&self) -> Vec<u8> {
        let (key_type, data) = self.parts();
        // Tag and type, tag and at most 3 bytes of length.
        let mut out = Vec::with_capacity(data.len().saturating_add(6));
        protobuf::Writer::new(&mut out).uint64(TYPE_FIELD, key_type).bytes(DATA_FIELD, data);
        out
    }

    /// Returns the peer id of this key.
    pub fn peer_id(&self) -> PeerId {
        PeerId::from_public_key(self)
    }

    /// Checks that `signature` was made over `message` with the private key.
    ///
    /// Ed25519 verification is strict: it rejects small-order components and non-canonical scalars, which goes beyond
    /// plain RFC 8032. The other key types sign a SHA-256 hash. RSA uses PKCS#1 v1.5, and ECDSA signatures must be
    /// strict DER. secp256k1 accepts only low S, while P-256 accepts both.
    pub fn verify(&self, message: &[u8], signature: &[u8]) -> Result<(), BadSignature> {
        match &self.0 {
            Key::Ed25519(key) => {
                let signature = Signature::from_slice(signature).map_err(|_| BadSignature)?;
                // Accepts the same as `verify_strict`, but saves decompressing R. No `PublicKey` has small order, and
                // `verify` accepts only the canonical encoding of R.
                if has_small_order(signature.r_bytes()) {
                    return Err(BadSignature);
                }
                key.verify(message, &signature).map_err(|_| BadSignature)
            }
            #[cfg(feature = "rsa")]
            Key::Rsa(key) => key.verify(message, signature),
            #[cfg(feature = "ecdsa")]
            Key::Ecdsa(key) => key.verify(message, signature),
            #[cfg(feature = "secp256k1")]
            Key::Secp256k1(key) => key.verify(message, signature),
        }
    }
}

/// The y coordinates of the eight points of small order, each as its low and its high half.
const SMALL_ORDER: [[u128; 2]; 5] = [
    [0, 0],
    [1, 0],
    [0xf098_eff2_89f4_c345_b027_b2c2_8f95_e826, 0x05fc_536d_8802_38b1_3933_c6d3_05ac_dfd5],
    [0x0f67_100d_760b_3cba_4fd8_4d3d_706a_17c7, 0x7a03_ac92_77fd_c74e_c6cc_392c_fa53_202a],
    [0xffff_ffff_ffff_ffff_ffff_ffff_ffff_ffec, 0x7fff_ffff_ffff_ffff_ffff_ffff_ffff_ffff],
];

/// Whether a canonically encoded point has small order.
fn has_small_order(point: &[u8; 32]) -> bool {
    // The highest bit is the sign of x.
    matches!(point.as_chunks().0, [low, high]
        if SMALL_ORDER.contains(&[u128::from_le_bytes(*low), u128::from_le_bytes(*high) & (u128::MAX >> 1)]))
}

/// Whether the encoded y is below the prime 2^255 - 19, as the canonical encoding requires.
///
/// The sign of x is ambiguous only for x = 0, and those points have small order. Re-encoding the point would give the
/// same answer but cost an inversion in every handshake.
fn is_reduced(key: &[u8; 32]) -> bool {
    let [low, middle @ .., high] = key;
    *low < 0xed || high & 0x7f != 0x7f || middle.iter().any(|byte| *byte != 0xff)
}

impl PartialOrd for PublicKey {
    fn partial_cmp(&self, other: &Self) -> Option<Ordering> {
        Some(self.cmp(other))
    }
}

impl Ord for PublicKey {
    fn cmp(&self, other: &Self) -> Ordering {
        self.parts().cmp(&other.parts())
    }
}

impl fmt::Debug for PublicKey {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let (key_type, data) = self.parts();
        f.write_str(match key_type {
            RSA => "Rsa(",
            ECDSA => "Ecdsa(",
            SECP256K1 => "Secp256k1(",
            _ => "Ed25519(",
        })?;
        for byte in data {
            write!(f, "{byte:02x}")?;
        }
        f.write_str(")")
    }
}
