//! The portable provider: RustCrypto and dalek, in pure Rust.

use alloc::boxed::Box;

use aes_gcm::Aes128Gcm;
use chacha20poly1305::{
    AeadInOut, ChaCha20Poly1305, KeyInit,
    consts::{U12, U16},
};
use ed25519_dalek::{Signer, SigningKey};
use sha2::{Digest, Sha256};
use x25519_dalek::{PublicKey, StaticSecret};
use zeroize::{Zeroize, ZeroizeOnDrop, Zeroizing};

use super::{AeadKey, OpenFailed, Provider, TAG_LEN, X25519Key};

/// RustCrypto's ciphers, SHA-256 and P-256, and dalek's X25519 and Ed25519.
///
/// Used on `no_std`, on wasm and in the simulator.
#[derive(Clone, Copy, Default, Debug)]
pub struct RustCrypto;

impl Provider for RustCrypto {
    fn chacha20_poly1305(&self, key: &[u8; 32]) -> Box<dyn AeadKey> {
        Box::new(Cipher(ChaCha20Poly1305::new(key.into())))
    }

    fn x25519_key(&self, secret: &[u8; 32]) -> Box<dyn X25519Key> {
        let secret = StaticSecret::from(*secret);
        let public = PublicKey::from(&secret);
        Box::new(KeyPair { secret, public })
    }

    fn sha256(&self, parts: &[&[u8]]) -> [u8; 32] {
        let mut hash = Sha256::new();
        for part in parts {
            hash.update(part);
        }
        hash.finalize().into()
    }

    fn ed25519_sign(&self, seed: &[u8; 32], message: &[u8]) -> [u8; 64] {
        SigningKey::from_bytes(seed).sign(message).to_bytes()
    }
}

pub(super) fn aes_128_gcm(key: &[u8; 16]) -> Box<dyn AeadKey> {
    Box::new(Cipher(Aes128Gcm::new(key.into())))
}

#[cfg(feature = "tls")]
pub(super) fn p256_verify(point: &[u8; 65], message: &[u8], signature: &[u8]) -> bool {
    use p256::ecdsa::{Signature, VerifyingKey, signature::Verifier};
    let (Ok(key), Ok(signature)) = (VerifyingKey::from_sec1_bytes(point), Signature::from_der(signature)) else {
        return false;
    };
    key.verify(message, &signature).is_ok()
}

struct Cipher<A>(A);

// The cipher wipes its own key; the wrapper has nothing else to wipe.
impl<A: ZeroizeOnDrop> ZeroizeOnDrop for Cipher<A> {}

impl<A> AeadKey for Cipher<A>
where
    A: AeadInOut<NonceSize = U12, TagSize = U16> + ZeroizeOnDrop + Send + Sync,
{
    fn seal_in_place(&self, nonce: &[u8; 12], associated: &[u8], data: &mut [u8]) -> [u8; TAG_LEN] {
        match self.0.encrypt_inout_detached(nonce.into(), associated, (&mut *data).into()) {
            Ok(tag) => tag.into(),
            // Only a message over 64 GiB can fail. Wipe it so that no plaintext is sent.
            Err(_) => {
                data.zeroize();
                [0; TAG_LEN]
            }
        }
    }

    fn open_in_place(
        &self,
        nonce: &[u8; 12],
        associated: &[u8],
        data: &mut [u8],
        tag: &[u8; TAG_LEN],
    ) -> Result<(), OpenFailed> {
        self.0.decrypt_inout_detached(nonce.into(), associated, data.into(), tag.into()).map_err(|_| OpenFailed)
    }
}

struct KeyPair {
    secret: StaticSecret,
    public: PublicKey,
}

// `StaticSecret` wipes itself, and the other half is public.
impl ZeroizeOnDrop for KeyPair where StaticSecret: ZeroizeOnDrop {}

impl X25519Key for KeyPair {
    fn public_key(&self) -> &[u8; 32] {
        self.public.as_bytes()
    }

    fn agree(&self, public: &[u8; 32]) -> Zeroizing<[u8; 32]> {
        Zeroizing::new(self.secret.diffie_hellman(&PublicKey::from(*public)).to_bytes())
    }
}
