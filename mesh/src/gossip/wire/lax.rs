//! Recognises signatures that Septa refuses but another implementation may accept.
//!
//! The answer only spares the forwarder a penalty. It never makes a message valid.

use curve25519_dalek::{EdwardsPoint, Scalar, edwards::CompressedEdwardsY};
use septa_core::PublicKey;
use sha2::{Digest, Sha512};

/// How an encoded RSA key begins: field 1, key type 0.
const RSA_PREFIX: &[u8] = &[0x08, 0x00];

/// Returns false if no implementation accepts `signature`.
pub(super) fn may_verify(key: &PublicKey, message: &[u8], signature: &[u8]) -> bool {
    match key.ed25519_bytes() {
        Some(key) => residue(key, message, signature).is_some_and(|point| point.is_small_order()),
        None if key.to_protobuf().starts_with(RSA_PREFIX) => key.verify(message, signature).is_ok(),
        // Libraries differ on a high S and on loose DER. Any relay can turn a good ECDSA signature into such a one.
        None => true,
    }
}

/// Returns `sB - kA - R`. The laxest rule in use, ZIP 215 in js-libp2p without WebCrypto, accepts any small order here.
fn residue(key: &[u8; 32], message: &[u8], signature: &[u8]) -> Option<EdwardsPoint> {
    let (r, s) = signature.split_first_chunk::<32>()?;
    let s = Option::from(Scalar::from_canonical_bytes(s.try_into().ok()?))?;
    let hash = Sha512::new().chain_update(r).chain_update(key).chain_update(message).finalize();
    let k = Scalar::from_bytes_mod_order_wide(&hash.into());
    let r = CompressedEdwardsY(*r).decompress()?;
    let a = CompressedEdwardsY(*key).decompress()?;
    #[expect(clippy::arithmetic_side_effects, reason = "operations in a group cannot overflow")]
    Some(EdwardsPoint::vartime_double_scalar_mul_basepoint(&k, &-a, &s) - r)
}
