//! Traffic secrets and the keys that follow from them (RFC 8446, sections 7.2 and 7.3).

use alloc::boxed::Box;
use core::fmt;

use hkdf::Hkdf;
use sha2::Sha256;
use zeroize::{Zeroize, ZeroizeOnDrop, Zeroizing};

use crate::{
    crypto::{AeadKey, Provider},
    sync::Arc,
};

/// Most records of data that one key can seal. Beyond 2^24.5, AES-GCM loses its safety margin (RFC 8446, section 5.5).
pub const MAX_RECORDS_PER_KEY: u32 = 1 << 24;

/// A cipher suite of TLS 1.3. Both use SHA-256.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
#[non_exhaustive]
pub enum CipherSuite {
    /// `TLS_AES_128_GCM_SHA256`, the faster one on a processor with AES instructions.
    Aes128Gcm,
    /// `TLS_CHACHA20_POLY1305_SHA256`, the faster one elsewhere.
    ChaCha20Poly1305,
}

/// The secret from which the keys of one direction follow. Wiped when dropped.
#[derive(Zeroize, ZeroizeOnDrop)]
pub struct TrafficSecret([u8; 32]);

impl TrafficSecret {
    /// Wraps `client_application_traffic_secret_0` or `server_application_traffic_secret_0`.
    pub fn from_bytes(secret: &[u8; 32]) -> Self {
        Self(*secret)
    }

    /// HKDF-Expand-Label with an empty context (RFC 8446, section 7.1).
    pub(super) fn expand<const LEN: usize>(&self, label: &[u8]) -> Zeroizing<[u8; LEN]> {
        const PREFIX: &[u8] = b"tls13 ";
        const { assert!(LEN <= 32) };
        let short = |len: usize| u8::try_from(len).unwrap_or(u8::MAX);
        let lengths = [0, short(LEN), short(PREFIX.len().saturating_add(label.len()))];
        let mut out = Zeroizing::new([0; LEN]);
        // Neither call can fail: the secret is as long as a hash, and the output is no longer.
        let expanded = Hkdf::<Sha256>::from_prk(&self.0)
            .is_ok_and(|hkdf| hkdf.expand_multi_info(&[&lengths, PREFIX, label, &[0]], &mut *out).is_ok());
        crate::invariant::invariant!(expanded);
        out
    }
}

impl fmt::Debug for TrafficSecret {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("TrafficSecret(..)")
    }
}

/// The current key of one direction, and the number of its next record.
pub(crate) struct TrafficKey {
    provider: Arc<dyn Provider>,
    suite: CipherSuite,
    secret: TrafficSecret,
    iv: Zeroizing<[u8; 12]>,
    /// The provider's form of the key, which takes more memory. Created on first use and freed by `rest`.
    expanded: Option<Box<dyn AeadKey>>,
    sequence: u64,
}

impl TrafficKey {
    pub(crate) fn new(provider: Arc<dyn Provider>, suite: CipherSuite, secret: TrafficSecret) -> Self {
        Self { provider, suite, iv: secret.expand(b"iv"), secret, expanded: None, sequence: 0 }
    }

    /// Replaces the key with the next one, and wipes the old secret.
    pub(crate) fn update(&mut self) {
        self.secret = TrafficSecret::from_bytes(&self.secret.expand(b"traffic upd"));
        self.iv = self.secret.expand(b"iv");
        self.expanded = None;
        self.sequence = 0;
    }

    /// Frees the expanded key, which is rebuilt on next use.
    pub(super) fn rest(&mut self) {
        self.expanded = None;
    }

    /// Returns the key and the nonce for the next record (RFC 8446, section 5.3); `None` after 2^64 - 1 records.
    pub(crate) fn next(&mut self) -> Option<(&dyn AeadKey, [u8; 12])> {
        let mut nonce = *self.iv;
        for (byte, of_sequence) in nonce.iter_mut().skip(4).zip(self.sequence.to_be_bytes()) {
            *byte ^= of_sequence;
        }
        self.sequence = self.sequence.checked_add(1)?;
        let key = self.expanded.get_or_insert_with(|| match self.suite {
            CipherSuite::Aes128Gcm => self.provider.aes_128_gcm(&self.secret.expand(b"key")),
            CipherSuite::ChaCha20Poly1305 => self.provider.chacha20_poly1305(&self.secret.expand(b"key")),
        });
        Some((&**key, nonce))
    }
}

impl fmt::Debug for TrafficKey {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("TrafficKey")
            .field("suite", &self.suite)
            .field("sequence", &self.sequence)
            .finish_non_exhaustive()
    }
}
