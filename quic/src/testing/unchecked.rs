//! An insecure provider for fuzz targets, each of whose inputs begins with a handshake.

use septa_core::crypto::{AeadKey, Provider, X25519Key};
use septa_tls::testing::fuzz::Clear;
use zeroize::{ZeroizeOnDrop, Zeroizing};

/// Works like [`Clear`], but agrees on a fixed secret and accepts any P-256 signature. Those would take half of the time
/// of an input, and the target `tls_handshake` has the real ones.
#[derive(Debug)]
pub(super) struct Unchecked;

impl Provider for Unchecked {
    fn chacha20_poly1305(&self, key: &[u8; 32]) -> Box<dyn AeadKey> {
        Clear.chacha20_poly1305(key)
    }

    fn aes_128_gcm(&self, key: &[u8; 16]) -> Box<dyn AeadKey> {
        Clear.aes_128_gcm(key)
    }

    fn x25519_key(&self, _: &[u8; 32]) -> Box<dyn X25519Key> {
        Box::new(Self)
    }

    fn sha256(&self, parts: &[&[u8]]) -> [u8; 32] {
        Clear.sha256(parts)
    }

    fn ed25519_sign(&self, seed: &[u8; 32], message: &[u8]) -> [u8; 64] {
        Clear.ed25519_sign(seed, message)
    }

    fn p256_verify(&self, _: &[u8; 65], _: &[u8], _: &[u8]) -> bool {
        true
    }
}

impl ZeroizeOnDrop for Unchecked {}

impl X25519Key for Unchecked {
    fn public_key(&self) -> &[u8; 32] {
        &[9; 32]
    }

    fn agree(&self, _: &[u8; 32]) -> Zeroizing<[u8; 32]> {
        Zeroizing::new([1; 32])
    }
}
