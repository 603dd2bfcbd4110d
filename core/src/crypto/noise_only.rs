//! The default provider of a host without TLS.

use alloc::boxed::Box;

use zeroize::{Zeroize, ZeroizeOnDrop};

use super::{AeadKey, OpenFailed, Provider, RustCrypto, TAG_LEN, X25519Key};

/// [`RustCrypto`] without what only TLS needs. A `dyn Provider` links all its methods, and AES alone takes 10 kB.
#[derive(Debug)]
pub(crate) struct NoiseOnly;

impl Provider for NoiseOnly {
    fn chacha20_poly1305(&self, key: &[u8; 32]) -> Box<dyn AeadKey> {
        RustCrypto.chacha20_poly1305(key)
    }

    fn x25519_key(&self, secret: &[u8; 32]) -> Box<dyn X25519Key> {
        RustCrypto.x25519_key(secret)
    }

    fn sha256(&self, parts: &[&[u8]]) -> [u8; 32] {
        RustCrypto.sha256(parts)
    }

    fn ed25519_sign(&self, seed: &[u8; 32], message: &[u8]) -> [u8; 64] {
        RustCrypto.ed25519_sign(seed, message)
    }

    fn aes_128_gcm(&self, _: &[u8; 16]) -> Box<dyn AeadKey> {
        Box::new(NoCipher)
    }

    #[cfg(feature = "tls")]
    fn p256_verify(&self, _: &[u8; 65], _: &[u8], _: &[u8]) -> bool {
        false
    }
}

/// Noise never asks for it. If anything did, it would neither reveal plaintext nor accept a record.
struct NoCipher;

impl ZeroizeOnDrop for NoCipher {}

impl AeadKey for NoCipher {
    fn seal_in_place(&self, _: &[u8; 12], _: &[u8], data: &mut [u8]) -> [u8; TAG_LEN] {
        data.zeroize();
        [0; TAG_LEN]
    }

    fn open_in_place(&self, _: &[u8; 12], _: &[u8], _: &mut [u8], _: &[u8; TAG_LEN]) -> Result<(), OpenFailed> {
        Err(OpenFailed)
    }
}
