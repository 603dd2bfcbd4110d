//! The encryption of Glueberry's named streams. Inside Noise it adds nothing: both directions and all connections share one
//! key. It is here for compatibility only.

use chacha20poly1305::{
    ChaCha20Poly1305, KeyInit,
    aead::{Aead, Nonce},
};
use ed25519_dalek::{SigningKey, VerifyingKey};
use hkdf::Hkdf;
use sha2::Sha256;

/// Bytes of the nonce before each encrypted message.
pub const NONCE_LEN: usize = 12;

/// Encrypts and decrypts all messages between two peers.
pub struct StreamKey(ChaCha20Poly1305);

impl StreamKey {
    /// Derives the key from this node's Ed25519 seed and the peer's Ed25519 key. `None` if the peer's key is not on
    /// the curve, or gives the same secret whatever the seed is.
    pub fn derive(seed: &[u8; 32], peer: &[u8; 32]) -> Option<Self> {
        let secret = SigningKey::from_bytes(seed).to_scalar_bytes();
        let peer = VerifyingKey::from_bytes(peer).ok()?.to_montgomery();
        let shared = x25519_dalek::x25519(secret, peer.to_bytes());
        if shared == [0; 32] {
            return None;
        }
        let mut key = [0; 32];
        Hkdf::<Sha256>::new(None, &shared).expand(b"glueberry-v1-stream-key", &mut key).ok()?;
        Some(Self(ChaCha20Poly1305::new(&key.into())))
    }

    /// Encrypts a message. The nonce must be unique; a random one is enough.
    pub fn seal(&self, nonce: [u8; NONCE_LEN], text: &[u8]) -> Vec<u8> {
        let sealed = self.0.encrypt(&nonce.into(), text).expect("a message is shorter than 256 GiB");
        [&nonce, &sealed[..]].concat()
    }

    /// Decrypts a message. `None` if it was not encrypted with this key, or has been changed.
    pub fn open(&self, sealed: &[u8]) -> Option<Vec<u8>> {
        let (nonce, sealed) = sealed.split_first_chunk::<NONCE_LEN>()?;
        self.0.decrypt(&Nonce::<ChaCha20Poly1305>::from(*nonce), sealed).ok()
    }
}
