//! The interface to a cryptography library: the [`Provider`] trait and its implementations.
//!
//! A provider is passed as a value, so no feature flag can weaken a build. That includes the simulator's fast but
//! insecure cipher. Ed25519 *verification* always uses dalek, with strict rules, instead of the provider, because
//! libraries differ in which forgeries they accept (see [`crate::identity`]).

#[cfg(feature = "aws-lc-rs")]
mod aws_lc;
#[cfg(not(feature = "aws-lc-rs"))]
mod noise_only;
mod rust_crypto;
#[cfg(test)]
mod tests;

use alloc::boxed::Box;
use core::fmt;

#[cfg(feature = "aws-lc-rs")]
pub use aws_lc::AwsLc;
#[cfg(not(feature = "aws-lc-rs"))]
pub(crate) use noise_only::NoiseOnly;
pub use rust_crypto::RustCrypto;
use zeroize::{ZeroizeOnDrop, Zeroizing};

/// Length of the tag of either cipher, in bytes.
pub const TAG_LEN: usize = 16;

/// A cryptography library.
///
/// Implementations are stateless and deterministic. Every key and nonce is an argument, and all providers return the
/// same bytes for the same arguments.
pub trait Provider: Send + Sync + fmt::Debug {
    /// Creates a ChaCha20-Poly1305 cipher (RFC 8439) with `key`.
    fn chacha20_poly1305(&self, key: &[u8; 32]) -> Box<dyn AeadKey>;

    /// Creates an X25519 key (RFC 7748) from `secret`, which is clamped on use.
    ///
    /// This computes the public key, which costs as much as a key agreement, so reuse the result.
    fn x25519_key(&self, secret: &[u8; 32]) -> Box<dyn X25519Key>;

    /// Returns the SHA-256 hash of the concatenation of `parts`.
    fn sha256(&self, parts: &[&[u8]]) -> [u8; 32];

    /// Signs `message` with the Ed25519 private key `seed` (RFC 8032).
    fn ed25519_sign(&self, seed: &[u8; 32], message: &[u8]) -> [u8; 64];

    /// Creates an AES-128-GCM cipher (NIST SP 800-38D) with `key`, for TLS. By default that of [`RustCrypto`].
    fn aes_128_gcm(&self, key: &[u8; 16]) -> Box<dyn AeadKey> {
        rust_crypto::aes_128_gcm(key)
    }

    /// Whether `signature`, in DER, is an ECDSA signature of the SHA-256 hash of `message` by the uncompressed P-256
    /// `point`. For TLS certificates. By default as [`RustCrypto`] decides.
    #[cfg(feature = "tls")]
    fn p256_verify(&self, point: &[u8; 65], message: &[u8], signature: &[u8]) -> bool {
        rust_crypto::p256_verify(point, message, signature)
    }
}

/// One key of ChaCha20-Poly1305 or AES-128-GCM, wiped when dropped.
pub trait AeadKey: ZeroizeOnDrop + Send + Sync {
    /// Encrypts `data` in place and returns its tag.
    fn seal_in_place(&self, nonce: &[u8; 12], associated: &[u8], data: &mut [u8]) -> [u8; TAG_LEN];

    /// Checks `tag` in constant time and decrypts `data` in place.
    ///
    /// On failure `data` holds nothing secret, but its content is unspecified.
    fn open_in_place(
        &self,
        nonce: &[u8; 12],
        associated: &[u8],
        data: &mut [u8],
        tag: &[u8; TAG_LEN],
    ) -> Result<(), OpenFailed>;
}

/// One X25519 private key, wiped when dropped.
pub trait X25519Key: ZeroizeOnDrop + Send + Sync {
    /// Returns the matching public key.
    fn public_key(&self) -> &[u8; 32];

    /// Computes the secret shared with the owner of `public`.
    ///
    /// The result is all zeros if `public` is a point of small order. The caller must reject that.
    fn agree(&self, public: &[u8; 32]) -> Zeroizing<[u8; 32]>;
}

/// The tag does not match the ciphertext, key, nonce and associated data.
#[derive(Clone, Copy, PartialEq, Eq, Debug, thiserror::Error)]
#[error("the record is not authentic")]
pub struct OpenFailed;
