//! Verifies a peer's certificate.

use core::time::Duration;

use super::{
    der::{
        BOOLEAN, ECDSA_SHA256, ED25519, EXTENSIONS, INTEGER, LIBP2P_EXTENSION, OCTET_STRING, OID, P256_KEY, Reader,
        SEQUENCE, V3, VERSION, signing_input,
    },
    validity::Validity,
};
use crate::{PublicKey, crypto::Provider, tls::CertificateError};

/// Longest certificate accepted, in bytes. Bounds the work for a stranger. An RSA-8192 identity needs 2.5 KiB.
pub const MAX_CERTIFICATE_LEN: usize = 8 * 1024;

/// How the key of a certificate signs (RFC 8446, section 4.2.3). The identity's key can be of any type.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
#[non_exhaustive]
pub enum SignatureScheme {
    /// `ecdsa_secp256r1_sha256`, which go-libp2p, js-libp2p, rust-libp2p and Septa use.
    EcdsaP256Sha256,
    /// `ed25519`.
    Ed25519,
}

/// A certificate that has passed every check of libp2p-tls.
///
/// Anybody can present a copy of it. The peer is authenticated only once
/// [`verify_signature`](Self::verify_signature) has accepted its signature of the handshake.
#[derive(Clone, Debug)]
pub struct PeerCertificate {
    identity: PublicKey,
    key: Key,
}

#[derive(Clone, Debug)]
enum Key {
    /// An uncompressed point.
    P256([u8; 65]),
    Ed25519([u8; 32]),
}

impl PeerCertificate {
    /// Reads and verifies a certificate. `unix_time` is the time since 1970; without it, the dates are not checked.
    ///
    /// # Errors
    /// The first rule that the certificate breaks. Signatures are checked last, because they cost the most.
    pub fn verify(der: &[u8], provider: &dyn Provider, unix_time: Option<Duration>) -> Result<Self, CertificateError> {
        if der.len() > MAX_CERTIFICATE_LEN {
            return Err(CertificateError::Malformed);
        }
        let mut outer = Reader(Reader(der).last(SEQUENCE)?);
        let (signed, fields) = outer.encoded(SEQUENCE)?;
        let algorithm = outer.content(SEQUENCE)?;
        let self_signature = outer.last_bits()?;

        let mut fields = Reader(fields);
        let version = fields.content(VERSION)?;
        let _serial_number = fields.content(INTEGER)?;
        if version != V3 || fields.content(SEQUENCE)? != algorithm {
            return Err(CertificateError::Malformed);
        }

        let _issuer = fields.content(SEQUENCE)?;
        let validity = Validity::read(fields.content(SEQUENCE)?)?;
        let _subject = fields.content(SEQUENCE)?;
        let (key_info, key) = fields.encoded(SEQUENCE)?;
        let key = Key::read(key, algorithm)?;
        if fields.0.is_empty() {
            return Err(CertificateError::NoIdentity);
        }

        // The unique ids of issuer and subject would come first, and libp2p-tls forbids them.
        let extensions = Reader(fields.last(EXTENSIONS)?).last(SEQUENCE)?;
        let mut signed_key = Reader(Reader(libp2p_extension(extensions)?).last(SEQUENCE)?);
        let identity = signed_key.content(OCTET_STRING)?;
        let signature = signed_key.last(OCTET_STRING)?;

        unix_time.map_or(Ok(()), |now| validity.check(now))?;
        let identity = PublicKey::from_protobuf(identity).map_err(CertificateError::IdentityKey)?;
        identity.verify(&signing_input(key_info), signature).map_err(|_| CertificateError::BadSignature)?;
        let certificate = Self { identity, key };
        certificate.verify_signature(provider, signed, self_signature)?;
        Ok(certificate)
    }

    /// Returns the identity key that has signed the certificate's key.
    pub fn public_key(&self) -> &PublicKey {
        &self.identity
    }

    /// Returns the only scheme in which the certificate's key can sign.
    pub fn scheme(&self) -> SignatureScheme {
        match self.key {
            Key::P256(_) => SignatureScheme::EcdsaP256Sha256,
            Key::Ed25519(_) => SignatureScheme::Ed25519,
        }
    }

    /// Checks that the certificate's key has signed `message` in its [scheme](Self::scheme).
    ///
    /// # Errors
    /// [`CertificateError::BadSignature`] if it has not.
    pub fn verify_signature(
        &self,
        provider: &dyn Provider,
        message: &[u8],
        signature: &[u8],
    ) -> Result<(), CertificateError> {
        let is_valid = match &self.key {
            Key::P256(point) => provider.p256_verify(point, message, signature),
            Key::Ed25519(key) => {
                PublicKey::from_ed25519_bytes(key).is_ok_and(|key| key.verify(message, signature).is_ok())
            }
        };
        if is_valid { Ok(()) } else { Err(CertificateError::BadSignature) }
    }
}

impl Key {
    /// Reads the content of a SubjectPublicKeyInfo whose key must be able to sign with `algorithm`.
    fn read(key_info: &[u8], algorithm: &[u8]) -> Result<Self, CertificateError> {
        let mut key_info = Reader(key_info);
        let key = match (key_info.content(SEQUENCE)?, algorithm, key_info.last_bits()?) {
            // 4 marks an uncompressed point. Libraries differ in which other forms they accept.
            (P256_KEY, ECDSA_SHA256, point @ [4, ..]) => point.try_into().map(Self::P256),
            (ED25519, ED25519, key) => key.try_into().map(Self::Ed25519),
            _ => return Err(CertificateError::UnsupportedAlgorithm),
        };
        key.map_err(|_| CertificateError::Malformed)
    }
}

/// Returns the value of the one libp2p extension.
fn libp2p_extension(extensions: &[u8]) -> Result<&[u8], CertificateError> {
    let mut extensions = Reader(extensions);
    let mut found = None;
    while !extensions.0.is_empty() {
        let mut extension = Reader(extensions.content(SEQUENCE)?);
        let id = extension.content(OID)?;
        let is_critical = extension.next_is(BOOLEAN) && extension.content(BOOLEAN)? != [0];
        let value = extension.last(OCTET_STRING)?;
        match id {
            LIBP2P_EXTENSION if found.is_some() => return Err(CertificateError::NoIdentity),
            LIBP2P_EXTENSION => found = Some(value),
            _ if is_critical => return Err(CertificateError::CriticalExtension),
            _ => {}
        }
    }
    found.ok_or(CertificateError::NoIdentity)
}
