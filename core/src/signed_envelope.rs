//! Signed envelopes (libp2p RFC 0002): payloads that prove their author even when forwarded by other peers.
//!
//! The signature also covers a domain, which the reader supplies and the envelope does not contain. A signature made
//! for one purpose is therefore invalid for any other.

#[cfg(test)]
mod tests;

use alloc::vec::Vec;

use crate::{Identity, PublicKey, crypto::Provider, identity, protobuf, varint};

/// Longest envelope that is read or written, in bytes.
///
/// Bounds how much a peer can make this node store, forward, and hash for one signature check.
pub const MAX_LEN: usize = 8192;

/// Why an envelope could not be created.
#[derive(Clone, Copy, PartialEq, Eq, Debug, thiserror::Error)]
#[non_exhaustive]
pub enum SealError {
    /// The envelope would be longer than [`MAX_LEN`].
    #[error("the signed envelope has {len} bytes, more than 8192")]
    TooLong {
        /// The length of the envelope in bytes, or of the payload and its type if those alone are too long.
        len: usize,
    },
}

/// Why the bytes are not a valid envelope of the expected kind. None of their content can be trusted.
#[derive(Clone, Copy, PartialEq, Eq, Debug, thiserror::Error)]
#[non_exhaustive]
pub enum Error {
    /// The envelope is longer than [`MAX_LEN`] and was not decoded.
    #[error("the signed envelope is longer than 8192 bytes")]
    TooLong,
    /// The envelope is not valid protobuf, or a field has the wrong type.
    #[error("the signed envelope cannot be read: {0}")]
    Protobuf(#[from] protobuf::Error),
    /// There is no public key.
    #[error("the signed envelope has no public key")]
    MissingKey,
    /// The public key cannot be used.
    #[error("the key of the signed envelope is not usable: {0}")]
    Key(identity::Error),
    /// The payload type is not the expected one. The signature was not checked.
    #[error("the signed envelope holds another kind of payload")]
    PayloadType,
    /// The signature does not match the key, payload, payload type and domain.
    #[error("the signature of the envelope is not valid for this purpose")]
    BadSignature,
}

/// An envelope whose signature has not been verified yet.
///
/// Borrows from the encoded bytes. Store and forward those, not this type.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct SignedEnvelope<'e> {
    public_key: PublicKey,
    payload_type: &'e [u8],
    payload: &'e [u8],
    signature: &'e [u8],
}

impl<'e> SignedEnvelope<'e> {
    /// Decodes an envelope of at most [`MAX_LEN`] bytes.
    ///
    /// Fields can be unknown, out of order or repeated (the last one wins). The key is required; other absent fields
    /// count as empty.
    ///
    /// # Errors
    /// The bytes are not an envelope; see [`Error`].
    pub fn decode(envelope: &'e [u8]) -> Result<Self, Error> {
        if envelope.len() > MAX_LEN {
            return Err(Error::TooLong);
        }

        let mut public_key = None;
        let mut payload_type: &[u8] = &[];
        let mut payload: &[u8] = &[];
        let mut signature: &[u8] = &[];
        for field in protobuf::Reader::new(envelope) {
            match field? {
                (PUBLIC_KEY, value) => public_key = Some(value.bytes()?),
                (PAYLOAD_TYPE, value) => payload_type = value.bytes()?,
                (PAYLOAD, value) => payload = value.bytes()?,
                (SIGNATURE, value) => signature = value.bytes()?,
                _ => {}
            }
        }

        // Decode only the last key: decoding is slow, and thousands of key fields fit into an envelope.
        let public_key = PublicKey::from_protobuf(public_key.ok_or(Error::MissingKey)?).map_err(Error::Key)?;
        Ok(Self { public_key, payload_type, payload, signature })
    }

    /// Returns the payload if it has the type `payload_type` and was signed for `domain`.
    ///
    /// This proves only that the owner of [`public_key`](Self::public_key) signed it, and that can be any peer. Check
    /// the key against the identity that the payload claims.
    ///
    /// # Errors
    /// [`Error::PayloadType`] or [`Error::BadSignature`].
    pub fn open(&self, domain: &str, payload_type: &[u8]) -> Result<&'e [u8], Error> {
        if self.payload_type != payload_type {
            return Err(Error::PayloadType);
        }
        let signed = signing_input(domain, payload_type, self.payload);
        self.public_key.verify(&signed, self.signature).map_err(|_| Error::BadSignature)?;
        Ok(self.payload)
    }

    /// Returns the key that the envelope claims to be signed with.
    pub fn public_key(&self) -> &PublicKey {
        &self.public_key
    }

    /// Returns the payload type that the envelope claims.
    pub fn payload_type(&self) -> &'e [u8] {
        self.payload_type
    }
}

/// Signs `payload` for `domain` and puts it in an envelope.
///
/// # Errors
/// See [`SealError`].
pub fn seal(
    identity: &Identity,
    provider: &dyn Provider,
    domain: &str,
    payload_type: &[u8],
    payload: &[u8],
) -> Result<Vec<u8>, SealError> {
    // Check before the cost of hashing and signing, and again once the envelope is complete.
    check_len(payload_type.len().saturating_add(payload.len()))?;
    let signature = identity.signature(provider, &signing_input(domain, payload_type, payload));
    let mut envelope = Vec::new();
    protobuf::Writer::new(&mut envelope)
        .bytes(PUBLIC_KEY, &identity.public_key().to_protobuf())
        .bytes(PAYLOAD_TYPE, payload_type)
        .bytes(PAYLOAD, payload)
        .bytes(SIGNATURE, &signature);
    check_len(envelope.len())?;
    Ok(envelope)
}

fn check_len(len: usize) -> Result<(), SealError> {
    if len > MAX_LEN { Err(SealError::TooLong { len }) } else { Ok(()) }
}

/// Returns the bytes to sign: domain, payload type and payload. Length prefixes make the encoding unambiguous.
fn signing_input(domain: &str, payload_type: &[u8], payload: &[u8]) -> Vec<u8> {
    let mut signed = Vec::new();
    for part in [domain.as_bytes(), payload_type, payload] {
        varint::encode_to(u64::try_from(part.len()).unwrap_or(u64::MAX), &mut signed);
        signed.extend_from_slice(part);
    }
    signed
}

const PUBLIC_KEY: u32 = 1;
const PAYLOAD_TYPE: u32 = 2;
const PAYLOAD: u32 = 3;
const SIGNATURE: u32 = 5;
