//! A signature by an own key of any type.

use core::ops::Deref;

/// The longest DER encoding of two 256-bit integers, in bytes.
const MAX_LEN: usize = 72;

/// The bytes of a signature as libp2p sends them: 64 for Ed25519, and up to 72 of DER for secp256k1.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Signature {
    bytes: [u8; MAX_LEN],
    len: usize,
}

impl Signature {
    pub(super) fn new(encoded: &[u8]) -> Self {
        let mut bytes = [0; MAX_LEN];
        for (to, from) in bytes.iter_mut().zip(encoded) {
            *to = *from;
        }
        Self { bytes, len: encoded.len() }
    }
}

impl Deref for Signature {
    type Target = [u8];

    fn deref(&self) -> &[u8] {
        self.bytes.get(..self.len).unwrap_or_default()
    }
}

impl AsRef<[u8]> for Signature {
    fn as_ref(&self) -> &[u8] {
        self
    }
}
