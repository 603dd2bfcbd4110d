use alloc::{format, string::ToString, vec, vec::Vec};

use blake3::hazmat::{Mode, merge_subtrees_non_root, merge_subtrees_root};
use proptest::prelude::*;

use super::*;

fn noise(len: usize) -> Vec<u8> {
    let mut bytes = vec![0; len];
    blake3::Hasher::new().finalize_xof().fill(&mut bytes);
    bytes
}

fn whole_pieces(pieces: usize) -> Layout {
    Layout::new(pieces as u64 * PIECE_SIZE as u64).unwrap()
}

/// The next level of the tree, built from the bottom.
fn parents(hashes: &[Hash]) -> Vec<Hash> {
    let parent =
        |pair: &[Hash]| pair.get(1).map_or(pair[0], |right| merge_subtrees_non_root(&pair[0], right, Mode::Hash));
    hashes.chunks(2).map(parent).collect()
}

fn flipped(hashes: &[Hash], bit: usize) -> Vec<Hash> {
    let mut hashes = hashes.to_vec();
    flip(hashes.as_flattened_mut(), bit);
    hashes
}

fn flip(bytes: &mut [u8], bit: usize) {
    bytes[bit / 8 % bytes.len()] ^= 1 << (bit % 8);
}

#[test]
fn every_size_around_a_piece_folds_to_blake3() {
    let bytes = noise(10 * PIECE_SIZE);
    for pieces in 0..10 {
        for shift in [-1025, -1024, -1, 0, 1, 64, 1024, 1025] {
            let bytes = &bytes[..(pieces * PIECE_SIZE).saturating_add_signed(shift)];
            assert_eq!(HashList::of(Kind::File, bytes).unwrap().id().as_bytes(), blake3::hash(bytes).as_bytes());
        }
    }
}

#[test]
fn pages_fold_like_the_flat_list() {
    for pieces in [4095, 4096, 4097, 8192, 8193, 3 * 4096 + 5] {
        let (layout, mut level) = (whole_pieces(pieces), noise(pieces * 32).as_chunks().0.to_vec());
        let list = HashList::new(Kind::File, layout, level.clone()).unwrap();
        while level.len() > 2 {
            level = parents(&level);
        }
        assert_eq!(list.id().as_bytes(), merge_subtrees_root(&level[0], &level[1], Mode::Hash).as_bytes());
        assert!(verify_top(&list.id(), layout, list.top()));
        for page in 0..layout.pages() {
            let hashes = list.page(page);
            assert!(verify_page(layout, list.top(), page, hashes));
            assert!(!verify_page(layout, list.top(), page + 1, hashes));
            assert!(!verify_page(layout, list.top(), page, &flipped(hashes, pieces)));
            assert!(hashes.len() == 1 || !verify_page(layout, list.top(), page, &parents(hashes)));
        }
        assert!(!verify_page(layout, list.top(), u32::MAX, &[]));
    }
}

#[test]
fn no_last_piece_fits_a_list_of_parents() {
    let bytes = noise(3 * PIECE_SIZE);
    let list = HashList::of(Kind::File, &bytes).unwrap();
    let (layout, forged) = (whole_pieces(2), parents(list.top()));
    assert!(verify_top(&list.id(), layout, &forged) && !verify_top(&list.id(), list.layout(), &forged));
    assert!(bytes.chunks(PIECE_SIZE).all(|piece| !verify_piece(layout, 1, piece, &forged[1])));
    assert!(!verify_piece(layout, 0, &bytes[..2 * PIECE_SIZE], &forged[0]));
}

#[test]
fn the_id_fixes_the_kind() {
    for (len, kind) in [0, 5, PIECE_SIZE + 1].into_iter().flat_map(|len| [(len, Kind::File), (len, Kind::Folder)]) {
        let bytes = noise(len);
        let list = HashList::of(kind, &bytes).unwrap();
        assert_eq!(list.id().verify(&bytes), Some(kind));
        assert_eq!(kind_of_top(&list.id(), list.top()), (len > PIECE_SIZE).then_some(kind));
        assert!(verify_piece(list.layout(), 0, &bytes[..len.min(PIECE_SIZE)], &list.pieces()[0]));
    }
}

#[test]
fn extreme_sizes_and_numbers_are_refused() {
    let largest = Layout::new(MAX_SIZE).unwrap();
    assert_eq!((largest.pieces(), largest.top_len(), Layout::new(MAX_SIZE + 1)), (1 << 24, 4096, None));
    assert!(hash_piece(largest, largest.last_piece(), &noise(PIECE_SIZE)).is_some());
    assert_eq!([0, 1 << 24, u32::MAX].map(|piece| hash_piece(largest, piece, &[])), [None; 3]);
}

#[test]
fn ids_are_read_as_b3sum_prints_them() {
    let text = "af1349b9f5f9a1a6a0404dea36dcc9499bcb25c9adc112b7cc9a93cae41f3262";
    assert_eq!(ContentId::of(b"").to_string(), text);
    assert_eq!(format!(" {}\n", text.to_uppercase()).parse(), Ok(ContentId::of(b"")));
    for malformed in ["", &text[1..], &format!("{text}0"), &text.replace('a', "+"), &"é".repeat(32)] {
        assert!(malformed.parse::<ContentId>().is_err(), "{malformed}");
    }
}

proptest! {
    #[test]
    fn any_size_folds_to_blake3_and_no_flipped_bit_passes(len in 1..6 * PIECE_SIZE, bit: usize) {
        let mut bytes = noise(len);
        let (id, list) = (ContentId::of(&bytes), HashList::of(Kind::File, &bytes).unwrap());
        prop_assert!(verify_top(&id, list.layout(), list.top()));
        prop_assert!(!verify_top(&id, list.layout(), &flipped(list.top(), bit)));
        flip(&mut bytes, bit);
        for (piece, bytes) in bytes.chunks(PIECE_SIZE).enumerate() {
            let fits = verify_piece(list.layout(), piece as u32, bytes, &list.pieces()[piece]);
            prop_assert_eq!(fits, piece != bit / 8 % len / PIECE_SIZE);
        }
    }
}
