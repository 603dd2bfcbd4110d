//! Peer identities: [`Identity`] signs, [`PublicKey`] verifies, and [`PeerId`] names the key.
//!
//! Signing with Ed25519 goes through the [`Provider`], verification does not: libraries differ in which Ed25519
//! forgeries they accept, and peers must agree on who signed what.

#[cfg(feature = "ecdsa")]
mod ecdsa;
mod peer_id;
mod public_key;
#[cfg(feature = "rsa")]
mod rsa;
#[cfg(feature = "secp256k1")]
mod secp256k1;
mod signature;
#[cfg(test)]
mod tests;

use alloc::vec::Vec;
use core::fmt;

use ed25519_dalek::SigningKey;
pub use peer_id::{InvalidPeerId, PeerId};
pub use public_key::{BadSignature, PublicKey};
pub use signature::Signature;
use zeroize::{ZeroizeOnDrop, Zeroizing};

use crate::{Seed, crypto::Provider, protobuf};

/// Smallest RSA modulus accepted, in bits. Smaller keys risk being factored.
pub const RSA_MIN_BITS: usize = 2048;
/// Largest RSA modulus accepted, in bits. Stops a peer from wasting milliseconds of CPU time with a huge key.
pub const RSA_MAX_BITS: usize = 8192;

// `KeyType` of the libp2p peer-ids spec.
const RSA: u64 = 0;
const ED25519: u64 = 1;
const SECP256K1: u64 = 2;
const ECDSA: u64 = 3;
// Fields of its `PublicKey` and `PrivateKey`.
const TYPE_FIELD: u32 = 1;
const DATA_FIELD: u32 = 2;

/// Why the bytes are not a usable key.
#[derive(Clone, Copy, PartialEq, Eq, Debug, thiserror::Error)]
#[non_exhaustive]
pub enum Error {
    /// The message is not well formed.
    #[error("the key is not a valid protobuf message: {0}")]
    Protobuf(#[from] protobuf::Error),
    /// The key type is absent.
    #[error("the key has no type")]
    MissingType,
    /// The key itself is absent.
    #[error("the key has no data")]
    MissingData,
    /// The key type is unknown, or a private key is neither Ed25519 nor secp256k1.
    #[error("key type {0} is not supported")]
    UnsupportedType(u64),
    /// Support for this type of key is not compiled in.
    #[error("{key_type} keys need the feature `{feature}` of septa-core, which is not enabled in this build")]
    FeatureDisabled {
        /// The type of the key.
        key_type: &'static str,
        /// The Cargo feature that adds it.
        feature: &'static str,
    },
    /// The key has the wrong length for its type.
    #[error("the key has the wrong length: {actual} bytes")]
    Length {
        /// The actual length in bytes.
        actual: usize,
    },
    /// The public key is not a point on its curve.
    ///
    /// Also covers Ed25519 keys that are not canonically encoded or have small order. Signatures for a key of small
    /// order can be forged.
    #[error("the public key is not an acceptable point on its curve")]
    InvalidPoint,
    /// An RSA or ECDSA public key is not a DER-encoded SubjectPublicKeyInfo of the expected form.
    ///
    /// RSA requires `rsaEncryption`; ECDSA requires an uncompressed P-256 point.
    #[error("the public key is not the DER encoding of a key of its type")]
    NotDer,
    /// The RSA modulus is below [`RSA_MIN_BITS`] or above [`RSA_MAX_BITS`]. Checked before any computation.
    #[error("an RSA key of {bits} bits is refused; {RSA_MIN_BITS} to {RSA_MAX_BITS} are accepted")]
    RsaSize {
        /// The size of the modulus in bits.
        bits: usize,
    },
    /// The RSA modulus is even, or the exponent is even, below 3 or above 2^31 - 1.
    #[error("the RSA modulus or exponent cannot be used")]
    RsaNumbers,
    /// The public key stored with a private key does not match it.
    #[error("the public key does not belong to the private key")]
    KeyMismatch,
    /// A secp256k1 private key is zero, or not below the order of the curve.
    #[error("the private key is out of the range of its curve")]
    InvalidScalar,
}

#[cfg(not(feature = "secp256k1"))]
const NO_SECP256K1: Error = Error::FeatureDisabled { key_type: "secp256k1", feature: "secp256k1" };

/// A peer's Ed25519 or secp256k1 private key, with the public key and peer id derived from it.
///
/// Wiped when dropped; not `Clone`, and never shown by `Debug`.
#[derive(ZeroizeOnDrop)]
#[doc(alias("Keypair", "PrivKey"))]
pub struct Identity {
    secret: Secret,
    #[zeroize(skip)]
    public_key: PublicKey,
    #[zeroize(skip)]
    peer_id: PeerId,
}

#[derive(ZeroizeOnDrop)]
enum Secret {
    Ed25519([u8; 32]),
    #[cfg(feature = "secp256k1")]
    Secp256k1(secp256k1::Secp256k1Secret),
}

impl Identity {
    /// Generates an Ed25519 identity. The same seed gives the same identity.
    #[doc(alias = "generate_ed25519")]
    pub fn generate(mut seed: Seed) -> Self {
        Self::from_ed25519_seed(*Zeroizing::new(seed.secret_stream().next_key()))
    }

    /// Creates an identity from a 32-byte Ed25519 private key (RFC 8032), also known as its seed.
    pub fn from_ed25519_seed(seed: [u8; 32]) -> Self {
        let seed = Zeroizing::new(seed);
        let public_key = PublicKey::from_verifying_key(SigningKey::from_bytes(&seed).verifying_key());
        let peer_id = public_key.peer_id();
        Self { secret: Secret::Ed25519(*seed), public_key, peer_id }
    }

    /// Creates an identity from a 32-byte secp256k1 private key, in big-endian order as Ethereum's clients store it.
    ///
    /// # Errors
    /// [`Error::InvalidScalar`], which random bytes practically never cause, or the feature `secp256k1` is off.
    pub fn from_secp256k1_bytes(bytes: [u8; 32]) -> Result<Self, Error> {
        Self::from_secp256k1(&Zeroizing::new(bytes))
    }

    #[cfg(feature = "secp256k1")]
    fn from_secp256k1(bytes: &[u8; 32]) -> Result<Self, Error> {
        let key = secp256k1::Secp256k1Secret::from_bytes(bytes)?;
        let public_key = PublicKey::from_secp256k1_key(key.public_key()?);
        let peer_id = public_key.peer_id();
        Ok(Self { secret: Secret::Secp256k1(key), public_key, peer_id })
    }

    #[cfg(not(feature = "secp256k1"))]
    fn from_secp256k1(_: &[u8; 32]) -> Result<Self, Error> {
        Err(NO_SECP256K1)
    }

    /// Decodes a libp2p `PrivateKey` message of the type Ed25519 or secp256k1, as go-, js- and rust-libp2p write it.
    ///
    /// For Ed25519, accepts 64 bytes of key data (seed and public key) and the legacy form of 96 bytes, which repeats
    /// the public key.
    pub fn from_protobuf(encoded: &[u8]) -> Result<Self, Error> {
        match key_data(encoded)? {
            (SECP256K1, data) => {
                Self::from_secp256k1(data.try_into().map_err(|_| Error::Length { actual: data.len() })?)
            }
            _ => Self::from_ed25519_protobuf(encoded),
        }
    }

    /// Works like [`from_protobuf`](Self::from_protobuf), but links no code that signs with other types.
    #[doc(hidden)]
    pub fn from_ed25519_protobuf(encoded: &[u8]) -> Result<Self, Error> {
        let data = match key_data(encoded)? {
            (ED25519, data) => data,
            (other, _) => return Err(Error::UnsupportedType(other)),
        };
        let (seed, public_keys) = match data.len() {
            64 | 96 => data.split_first_chunk::<32>().ok_or(Error::MissingData)?,
            actual => return Err(Error::Length { actual }),
        };
        let identity = Self::from_ed25519_seed(*seed);
        let own = identity.public_key.ed25519_bytes();
        if public_keys.chunks(32).all(|key| own.is_some_and(|own| key == own)) {
            Ok(identity)
        } else {
            Err(Error::KeyMismatch)
        }
    }

    /// Encodes the key as a libp2p `PrivateKey` message, which is wiped when dropped.
    ///
    /// It has 68 bytes for Ed25519, and 36 for secp256k1.
    pub fn to_protobuf(&self) -> Zeroizing<Vec<u8>> {
        match &self.secret {
            Secret::Ed25519(seed) => {
                let mut data = Zeroizing::new([0; 64]);
                let public_key = self.public_key.ed25519_bytes().into_iter().flatten();
                for (to, from) in data.iter_mut().zip(seed.iter().chain(public_key)) {
                    *to = *from;
                }
                encode_private(ED25519, data.as_slice())
            }
            #[cfg(feature = "secp256k1")]
            Secret::Secp256k1(key) => encode_private(SECP256K1, key.to_bytes().as_slice()),
        }
    }

    /// Returns the public key that verifies this identity's signatures.
    pub fn public_key(&self) -> &PublicKey {
        &self.public_key
    }

    /// Returns the peer id of this identity.
    pub fn peer_id(&self) -> PeerId {
        self.peer_id
    }

    /// Signs `message` for [`PublicKey::verify`], with a key of any type. The same message gives the same signature.
    pub fn signature(&self, provider: &dyn Provider, message: &[u8]) -> Signature {
        match &self.secret {
            Secret::Ed25519(seed) => Signature::new(&provider.ed25519_sign(seed, message)),
            #[cfg(feature = "secp256k1")]
            Secret::Secp256k1(key) => key.sign(message),
        }
    }

    /// Signs `message` with an Ed25519 key (RFC 8032). Prefer [`signature`](Self::signature).
    ///
    /// # Panics
    /// The key is of another type, whose signatures do not fit the result.
    pub fn sign(&self, provider: &dyn Provider, message: &[u8]) -> [u8; 64] {
        match &self.secret {
            Secret::Ed25519(seed) => provider.ed25519_sign(seed, message),
            #[cfg(feature = "secp256k1")]
            #[allow(clippy::panic, reason = "no peer would accept any 64 bytes, and the caller chooses the key")]
            Secret::Secp256k1(_) => panic!("Identity::sign needs an Ed25519 key; use Identity::signature"),
        }
    }
}

impl fmt::Debug for Identity {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "Identity({})", self.peer_id)
    }
}

fn encode_private(key_type: u64, data: &[u8]) -> Zeroizing<Vec<u8>> {
    // Allocate once: growing the vector would leave a copy of the key in freed memory.
    let mut out = Zeroizing::new(Vec::with_capacity(data.len().saturating_add(4)));
    protobuf::Writer::new(&mut out).uint64(TYPE_FIELD, key_type).bytes(DATA_FIELD, data);
    out
}

/// Returns the type and data of a `PublicKey` or `PrivateKey` message, which have the same two fields. The last
/// occurrence of a field wins, and unknown fields are skipped.
fn key_data(encoded: &[u8]) -> Result<(u64, &[u8]), Error> {
    let mut key_type = None;
    let mut data = None;
    for field in protobuf::Reader::new(encoded) {
        match field? {
            (TYPE_FIELD, value) => key_type = Some(value.uint64()?),
            (DATA_FIELD, value) => data = Some(value.bytes()?),
            _ => {}
        }
    }
    Ok((key_type.ok_or(Error::MissingType)?, data.ok_or(Error::MissingData)?))
}
