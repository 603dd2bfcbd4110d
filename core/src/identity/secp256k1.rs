//! ECDSA keys on secp256k1, over SHA-256.

use alloc::boxed::Box;

use k256::ecdsa::{
    Signature, SigningKey, VerifyingKey,
    signature::{Signer, Verifier},
};
use zeroize::{ZeroizeOnDrop, Zeroizing};

use super::{BadSignature, Error};
use crate::entry_point::EntryPoint;

/// A validated key, stored as a compressed point.
#[derive(Clone, PartialEq, Eq)]
pub(super) struct Secp256k1Key([u8; COMPRESSED_LEN]);

impl Secp256k1Key {
    pub(super) fn from_bytes(bytes: &[u8]) -> Result<Self, Error> {
        let key: &[u8; COMPRESSED_LEN] = bytes.try_into().map_err(|_| Error::Length { actual: bytes.len() })?;
        // Tags 2 and 3 select y. The library also accepts its own tag 5, which leaves y implicit and would give a key a
        // second peer id.
        if !matches!(key, [2 | 3, ..]) {
            return Err(Error::InvalidPoint);
        }
        VerifyingKey::from_sec1_bytes(key).map_err(|_| Error::InvalidPoint)?;
        Ok(Self(*key))
    }

    pub(super) fn as_bytes(&self) -> &[u8] {
        &self.0
    }

    /// Accepts only low S, as BIP 62 and the libp2p spec require and as js-libp2p and rust-libp2p do. The library
    /// enforces this.
    pub(super) fn verify(&self, message: &[u8], signature: &[u8]) -> Result<(), BadSignature> {
        let key = VerifyingKey::from_sec1_bytes(&self.0).map_err(|_| BadSignature)?;
        let signature = Signature::from_der(signature).map_err(|_| BadSignature)?;
        key.verify(message, &signature).map_err(|_| BadSignature)
    }
}

/// A private key.
pub(super) struct Secp256k1Secret {
    /// Boxed, so that moving it leaves no copy behind.
    key: Box<SigningKey>,
    sign: EntryPoint<fn(&SigningKey, &[u8]) -> super::Signature>,
}

impl Secp256k1Secret {
    pub(super) fn from_bytes(bytes: &[u8; 32]) -> Result<Self, Error> {
        let key = SigningKey::from_bytes(bytes.into()).map_err(|_| Error::InvalidScalar)?;
        Ok(Self { key: Box::new(key), sign: EntryPoint(sign) })
    }

    pub(super) fn to_bytes(&self) -> Zeroizing<[u8; 32]> {
        Zeroizing::new(self.key.to_bytes().into())
    }

    pub(super) fn public_key(&self) -> Result<Secp256k1Key, Error> {
        Secp256k1Key::from_bytes(self.key.verifying_key().to_sec1_point(true).as_bytes())
    }

    pub(super) fn sign(&self, message: &[u8]) -> super::Signature {
        (self.sign.0)(&self.key, message)
    }
}

impl ZeroizeOnDrop for Secp256k1Secret where SigningKey: ZeroizeOnDrop {}

/// The library derives the nonce by RFC 6979, so it needs no randomness, and it chooses the low S.
fn sign(key: &SigningKey, message: &[u8]) -> super::Signature {
    let signature: Signature = key.sign(message);
    super::Signature::new(signature.to_der().as_bytes())
}

const COMPRESSED_LEN: usize = 33;
