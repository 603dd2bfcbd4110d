use alloc::vec;

use chacha20::ChaCha20Rng;
use chacha20poly1305::{AeadInOut, ChaCha20Poly1305};
use rand_core::{Rng, SeedableRng};

use super::*;

#[test]
fn records_of_every_length_are_those_of_the_crate_chacha20poly1305() {
    let mut rng = ChaCha20Rng::from_seed([1; 32]);
    for len in (0..=4200).chain([16_384, 65_519]) {
        let (mut key, mut nonce, mut associated, mut plaintext) = ([0; 32], [0; 12], vec![0; len % 67], vec![0; len]);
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
