//! ChaCha20-Poly1305, composed from its two primitives as in RFC 8439, section 2.8.
//!
//! The crate `chacha20poly1305` does the same, and is the oracle of the tests. It is slower in builds that are optimised
//! for size, and three times as slow for short records on x86-64.

#[cfg(target_arch = "x86_64")]
mod scalar;
#[cfg(test)]
mod tests;

use chacha20::{
    ChaChaCore, KeyIvInit, R20,
    cipher::{Array, StreamCipherCore},
    variants::Ietf,
};
use ctutils::CtEq;
use poly1305::{
    Poly1305,
    universal_hash::{KeyInit, UniversalHash},
};
use zeroize::{Zeroize, ZeroizeOnDrop, Zeroizing};

use super::{AeadKey, OpenFailed, TAG_LEN};

/// Wipes its copy of the key when it is dropped.
type Keystream = ChaChaCore<R20, Ietf>;

const BLOCK_LEN: usize = 64;
/// Blocks of keystream made in one call. SIMD code makes four at once, so this is a multiple of four.
const BATCH: usize = 8;

#[derive(ZeroizeOnDrop)]
pub(super) struct ChaChaPoly(pub(super) [u8; 32]);

impl ChaChaPoly {
    /// Returns the keystream and the one-time key for `len` bytes, or `None` if the block counter would wrap.
    fn start(&self, nonce: &[u8; 12], len: usize) -> Option<(Keystream, Zeroizing<[u8; 32]>)> {
        u32::try_from(len.div_ceil(BLOCK_LEN)).ok()?;
        let (mut keystream, mut block) = (Keystream::new((&self.0).into(), nonce.into()), [0; BLOCK_LEN]);
        keystream.write_keystream_block((&mut block).into());
        let key = block.first_chunk_mut()?;
        let one_time_key = Zeroizing::new(*key);
        key.zeroize();
        Some((keystream, one_time_key))
    }
}

impl AeadKey for ChaChaPoly {
    fn seal_in_place(&self, nonce: &[u8; 12], associated: &[u8], data: &mut [u8]) -> [u8; TAG_LEN] {
        let Some((keystream, one_time_key)) = &mut self.start(nonce, data.len()) else {
            // Only a message of 256 GiB fails. Wipe it so that no plaintext is sent.
            data.zeroize();
            return [0; TAG_LEN];
        };
        apply(keystream, data);
        authenticate(one_time_key, associated, data)
    }

    fn open_in_place(
        &self,
        nonce: &[u8; 12],
        associated: &[u8],
        data: &mut [u8],
        tag: &[u8; TAG_LEN],
    ) -> Result<(), OpenFailed> {
        let Some((keystream, one_time_key)) = &mut self.start(nonce, data.len()) else { return Err(OpenFailed) };
        let expected = u128::from_ne_bytes(authenticate(one_time_key, associated, data));
        if !expected.ct_eq(&u128::from_ne_bytes(*tag)).to_bool() {
            return Err(OpenFailed);
        }
        apply(keystream, data);
        Ok(())
    }
}

/// XORs 16 bytes at a time. With `opt-level = "z"`, the library's `apply_keystream` calls functions for each byte.
fn apply(keystream: &mut Keystream, data: &mut [u8]) {
    let mut buffer = [[0; BLOCK_LEN]; BATCH];
    for chunk in data.chunks_mut(size_of_val(&buffer)) {
        let (blocks, _) = buffer.split_at_mut(chunk.len().div_ceil(BLOCK_LEN));
        keystream.write_keystream_blocks(Array::cast_slice_from_core_mut(blocks));
        let (words, bytes) = chunk.as_chunks_mut();
        let (word_masks, byte_masks) = blocks.as_flattened().split_at(size_of_val(words));
        for (word, mask) in words.iter_mut().zip(word_masks.as_chunks().0) {
            *word = (u128::from_ne_bytes(*word) ^ u128::from_ne_bytes(*mask)).to_ne_bytes();
        }
        for (byte, mask) in bytes.iter_mut().zip(byte_masks) {
            *byte ^= mask;
        }
    }
}

fn authenticate(one_time_key: &[u8; 32], associated: &[u8], ciphertext: &[u8]) -> [u8; TAG_LEN] {
    let lengths = [(associated.len() as u64).to_le_bytes(), (ciphertext.len() as u64).to_le_bytes()];
    let parts = [associated, ciphertext, lengths.as_flattened()];
    #[cfg(target_arch = "x86_64")]
    if ciphertext.len() <= scalar::MAX_LEN {
        return scalar::poly1305(one_time_key, &parts);
    }
    let mut mac = Poly1305::new(one_time_key.into());
    for part in &parts {
        mac.update_padded(part);
    }
    mac.finalize().into()
}
