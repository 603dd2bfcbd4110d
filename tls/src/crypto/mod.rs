//! The cryptography of rustls, from a Septa provider and a seed.

mod aead;
mod hash;
mod key_exchange;
mod lent;
#[cfg(feature = "quic")]
mod packets;

use std::sync::Arc;

use rustls::{
    CipherSuite, Error, Tls13CipherSuite,
    crypto::{
        CipherSuiteCommon, CryptoProvider, GetRandomFailed, KeyProvider, SecureRandom, WebPkiSupportedAlgorithms,
        tls13::HkdfUsingHmac,
    },
    pki_types::PrivateKeyDer,
    sign::SigningKey,
};
use septa_core::tls::MAX_RECORDS_PER_KEY;

pub(crate) use aead::Aead;
pub(crate) use lent::Lent;

pub(crate) static AES: Tls13CipherSuite = suite(CipherSuite::TLS13_AES_128_GCM_SHA256, &Aead::Aes128Gcm);
static CHACHA: Tls13CipherSuite = suite(CipherSuite::TLS13_CHACHA20_POLY1305_SHA256, &Aead::ChaCha20Poly1305);

const fn suite(suite: CipherSuite, aead_alg: &'static Aead) -> Tls13CipherSuite {
    let confidentiality_limit = MAX_RECORDS_PER_KEY as u64;
    Tls13CipherSuite {
        common: CipherSuiteCommon { suite, hash_provider: &hash::Sha256, confidentiality_limit },
        hkdf_provider: &HkdfUsingHmac(&hash::Sha256),
        aead_alg,
        #[cfg(feature = "quic")]
        quic: Some(aead_alg),
        #[cfg(not(feature = "quic"))]
        quic: None,
    }
}

/// Returns the algorithms for rustls. They work only while something is [`Lent`].
pub(crate) fn provider(is_aes_first: bool) -> Arc<CryptoProvider> {
    let suites = if is_aes_first { [&AES, &CHACHA] } else { [&CHACHA, &AES] };
    Arc::new(CryptoProvider {
        cipher_suites: suites.map(Into::into).into(),
        kx_groups: vec![&key_exchange::X25519],
        // The verifier and the signer do not go through rustls's provider.
        signature_verification_algorithms: WebPkiSupportedAlgorithms { all: &[], mapping: &[] },
        key_provider: &NoKeys,
        secure_random: &FromSeed,
    })
}

/// Random values that are sent in the clear. Private keys come from another stream.
#[derive(Debug)]
struct FromSeed;

impl SecureRandom for FromSeed {
    fn fill(&self, out: &mut [u8]) -> Result<(), GetRandomFailed> {
        Lent::with(|lent| lent.public.fill(out)).ok_or(GetRandomFailed)
    }
}

#[derive(Debug)]
struct NoKeys;

impl KeyProvider for NoKeys {
    fn load_private_key(&self, _: PrivateKeyDer<'static>) -> Result<Arc<dyn SigningKey>, Error> {
        Err(Error::General("private keys are generated, never loaded".into()))
    }
}
