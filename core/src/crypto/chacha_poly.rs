//! ChaCha20-Poly1305, composed from its two primitives as in RFC 8439, section 2.8.
//!
//! The crate `chacha20poly1305` does the same, and is the oracle of the tests. It is slower in builds that are optimised
//! for size, and three times as slow for short records on x86-64.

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

#[cfg(target_arch = "x86_64")]
use super::scalar_poly1305 as scalar;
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

#[cfg(test)]
mod tests {
    use alloc::vec;

    use chacha20::ChaCha20Rng;
    use chacha20poly1305::{AeadInOut, ChaCha20Poly1305};
    use rand_core::{Rng, SeedableRng};

    use super::*;

    #[test]
    fn records_of_every_length_are_those_of_the_crate_chacha20poly1305() {
        let mut rng = ChaCha20Rng::from_seed([1; 32]);
        for len in (0..=4200).chain([16_384, 65_519]) {
            let (mut key, mut nonce, mut associated, mut plaintext) =
                ([0; 32], [0; 12], vec![0; len % 67], vec![0; len]);
            for bytes in [&mut key[..], &mut nonce, &mut associated, &mut plaintext] {
                rng.fill_bytes(bytes);
            }
            let (ours, oracle) = (ChaChaPoly(key), ChaCha20Poly1305::new(&key.into()));
            let (mut data, mut expected) = (plaintext.clone(), plaintext.clone());
            let tag = oracle.encrypt_inout_detached(&nonce.into(), &associated, (&mut expected[..]).into()).unwrap().0;
            assert_eq!(ours.seal_in_place(&nonce, &associated, &mut data), tag, "{len} bytes");

            let forged = (u128::from_le_bytes(tag) ^ 1 << (len % 128)).to_le_bytes();
            assert_eq!(ours.open_in_place(&nonce, &associated, &mut data, &forged), Err(OpenFailed), "{len} bytes");
            assert!(data == expected, "{len} bytes");
            assert_eq!(ours.open_in_place(&nonce, &associated, &mut data, &tag), Ok(()), "{len} bytes");
            assert!(data == plaintext, "{len} bytes");
        }
    }

    /// Random input never brings the accumulator near the modulus. These numbers do, as in RFC 8439, appendix A.3.
    #[cfg(target_arch = "x86_64")]
    #[test]
    fn scalar_tags_are_right_at_the_edges_of_the_field() {
        let edges = [0, 1, 2, 5, u128::MAX - 4, u128::MAX - 2, u128::MAX].map(u128::to_le_bytes);
        let pairs = || edges.iter().flat_map(|first| edges.iter().map(|second| [*first, *second].concat()));
        for (key, blocks) in pairs().flat_map(|key| pairs().map(move |blocks| (key.clone(), blocks))) {
            let (key, message): ([u8; 32], _) = (key.try_into().unwrap(), blocks.repeat(2));
            for message in [16, 32, 48, 64].map(|len| &message[..len]) {
                assert_eq!(scalar::poly1305(&key, &[message]), Poly1305::new(&key.into()).compute_unpadded(message).0);
            }
        }
    }

    #[cfg(target_pointer_width = "64")]
    #[test]
    fn the_block_counter_cannot_wrap() {
        // P_MAX of RFC 8439, section 2.8.
        let starts = [274_877_906_880, 274_877_906_881].map(|len| ChaChaPoly([1; 32]).start(&[0; 12], len).is_some());
        assert_eq!(starts, [true, false]);
    }
}
