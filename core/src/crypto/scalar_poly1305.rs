//! Poly1305 for short records on x86-64, on the formally verified, constant-time arithmetic of `fiat-crypto`.
//!
//! With AVX2, the crate `poly1305` spends over a microsecond on starting and finishing each tag, in intrinsics that are
//! not inlined. Only a compiler flag selects its scalar code, and a library cannot set one.

use fiat_crypto::poly1305_64::{
    fiat_poly1305_add as add, fiat_poly1305_carry_mul as multiply, fiat_poly1305_from_bytes as from_bytes,
    fiat_poly1305_loose_field_element as Loose, fiat_poly1305_relax as relax,
    fiat_poly1305_tight_field_element as Tight, fiat_poly1305_to_bytes as to_bytes,
};
use zeroize::Zeroize;

/// About the length from which AVX2 makes up for its start.
pub(super) const MAX_LEN: usize = 1536;

const CLAMP: u128 = 0x0fff_fffc_0fff_fffc_0fff_fffc_0fff_ffff;

/// Returns the tag of `parts`, each padded with zeros to whole blocks. The names are those of RFC 8439, section 2.5.1.
pub(super) fn poly1305(key: &[u8; 32], parts: &[&[u8]]) -> [u8; 16] {
    let (mut r, mut sum, mut accumulator) = (Loose([0; 3]), Loose([0; 3]), Tight([0; 3]));
    let (unclamped, s) = key.split_at(16);
    relax(&mut r, &element(number(unclamped) & CLAMP, 0));
    for part in parts {
        for block in part.chunks(16) {
            add(&mut sum, &accumulator, &element(number(block), 1));
            multiply(&mut accumulator, &sum, &r);
        }
    }
    let mut reduced = [0; 17];
    to_bytes(&mut reduced, &accumulator);
    let tag = number(&reduced).wrapping_add(number(s));
    for limbs in [&mut r.0, &mut sum.0, &mut accumulator.0] {
        limbs.zeroize();
    }
    tag.to_le_bytes()
}

/// Reads at most 16 bytes as a little-endian number.
fn number(bytes: &[u8]) -> u128 {
    match bytes.first_chunk() {
        Some(block) => u128::from_le_bytes(*block),
        None => bytes.iter().rfold(0, |high, byte| high << 8 | u128::from(*byte)),
    }
}

/// Returns `low + high * 2^128`.
fn element(low: u128, high: u8) -> Tight {
    let (mut bytes, mut element) = ([high; 17], Tight([0; 3]));
    let [start @ .., _] = &mut bytes;
    *start = low.to_le_bytes();
    from_bytes(&mut element, &bytes);
    element
}
