//! The fast provider: AWS-LC, which implements its ciphers and curves in assembly.

use alloc::boxed::Box;

use aws_lc_rs::{
    aead::{AES_128_GCM, Aad, CHACHA20_POLY1305, LessSafeKey, Nonce, UnboundKey},
    agreement::{self, PrivateKey, UnparsedPublicKey, X25519},
    signature::Ed25519KeyPair,
};
use zeroize::{Zeroize, ZeroizeOnDrop, Zeroizing};

use super::{AeadKey, OpenFailed, Provider, RustCrypto, TAG_LEN, X25519Key};

/// AWS-LC's ciphers, X25519, Ed25519 signing and P-256 verification. Requires the `aws-lc-rs` feature.
///
/// Needs `std` and a C compiler. Each key is a small allocation in the C library. If that fails, the key falls back to
/// [`RustCrypto`], which gives the same results.
#[derive(Clone, Copy, Default, Debug)]
pub struct AwsLc;

impl Provider for AwsLc {
    fn chacha20_poly1305(&self, key: &[u8; 32]) -> Box<dyn AeadKey> {
        match UnboundKey::new(&CHACHA20_POLY1305, key) {
            Ok(key) => Box::new(Cipher(LessSafeKey::new(key))),
            Err(_) => RustCrypto.chacha20_poly1305(key),
        }
    }

    fn aes_128_gcm(&self, key: &[u8; 16]) -> Box<dyn AeadKey> {
        match UnboundKey::new(&AES_128_GCM, key) {
            Ok(key) => Box::new(Cipher(LessSafeKey::new(key))),
            Err(_) => RustCrypto.aes_128_gcm(key),
        }
    }

    #[cfg(feature = "tls")]
    fn p256_verify(&self, point: &[u8; 65], message: &[u8], signature: &[u8]) -> bool {
        use aws_lc_rs::signature::{ECDSA_P256_SHA256_ASN1, UnparsedPublicKey};
        UnparsedPublicKey::new(&ECDSA_P256_SHA256_ASN1, point).verify(message, signature).is_ok()
    }

    fn x25519_key(&self, secret: &[u8; 32]) -> Box<dyn X25519Key> {
        match KeyPair::new(secret) {
            Some(pair) => Box::new(pair),
            None => RustCrypto.x25519_key(secret),
        }
    }

    fn sha256(&self, parts: &[&[u8]]) -> [u8; 32] {
        // A handshake hashes a few blocks at a time, for which AWS-LC's allocation costs more than its assembly saves.
        RustCrypto.sha256(parts)
    }

    fn ed25519_sign(&self, seed: &[u8; 32], message: &[u8]) -> [u8; 64] {
        let signature = Ed25519KeyPair::from_seed_unchecked(seed).ok().and_then(|pair| pair.try_sign(message).ok());
        let signature = signature.and_then(|signature| signature.as_ref().first_chunk().copied());
        signature.unwrap_or_else(|| RustCrypto.ed25519_sign(seed, message))
    }
}

/// A key in memory owned by AWS-LC.
struct Cipher(LessSafeKey);

// The key lives in one AWS-LC allocation, and `OPENSSL_free` overwrites every allocation before freeing it. This relies
// on the library's guarantee: its types do not express it, and it cannot be observed from here.
impl ZeroizeOnDrop for Cipher {}

impl AeadKey for Cipher {
    fn seal_in_place(&self, nonce: &[u8; 12], associated: &[u8], data: &mut [u8]) -> [u8; TAG_LEN] {
        let nonce = Nonce::assume_unique_for_key(*nonce);
        let tag = self.0.seal_in_place_separate_tag(nonce, Aad::from(associated), data).ok();
        tag.and_then(|tag| tag.as_ref().first_chunk().copied()).unwrap_or_else(|| {
            // Only a message over 64 GiB fails. Wipe it so that no plaintext is sent.
            data.zeroize();
            [0; TAG_LEN]
        })
    }

    fn open_in_place(
        &self,
        nonce: &[u8; 12],
        associated: &[u8],
        data: &mut [u8],
        tag: &[u8; TAG_LEN],
    ) -> Result<(), OpenFailed> {
        let nonce = Nonce::assume_unique_for_key(*nonce);
        match self.0.open_in_place_separate_tag(nonce, Aad::from(associated), tag, data) {
            Ok(_) => Ok(()),
            Err(_) => Err(OpenFailed),
        }
    }
}

struct KeyPair {
    secret: PrivateKey,
    public: [u8; 32],
}

impl KeyPair {
    fn new(secret: &[u8; 32]) -> Option<Self> {
        let secret = PrivateKey::from_private_key(&X25519, secret).ok()?;
        let public = *secret.compute_public_key().ok()?.as_ref().first_chunk()?;
        Some(Self { secret, public })
    }
}

// As with `Cipher`, AWS-LC overwrites the allocation that holds the private key.
impl ZeroizeOnDrop for KeyPair {}

impl X25519Key for KeyPair {
    fn public_key(&self) -> &[u8; 32] {
        &self.public
    }

    fn agree(&self, public: &[u8; 32]) -> Zeroizing<[u8; 32]> {
        let mut shared = Zeroizing::new([0; 32]);
        let public = UnparsedPublicKey::new(&X25519, public);
        // AWS-LC fails if the result would be zero. The caller rejects zero, so leaving `shared` zeroed handles every
        // other failure too.
        let _ = agreement::agree(&self.secret, public, (), |secret| {
            if let Some(secret) = secret.first_chunk() {
                *shared = *secret;
            }
            Ok(())
        });
        shared
    }
}
