//! An own secp256k1 key.

use crate::{Identity, crypto::RustCrypto, identity::Error};

/// Half of all signatures have a high S at first, which verification refuses.
#[test]
fn signatures_verify_and_repeat() {
    let identity = Identity::from_secp256k1_bytes([7; 32]).unwrap();
    let stored = identity.to_protobuf();
    assert_eq!((stored.len(), stored.capacity()), (36, 36));
    let restored = Identity::from_protobuf(&stored).unwrap();

    for message in 0..12 {
        let signature = identity.signature(&RustCrypto, &[message]);
        assert_eq!(identity.public_key().verify(&[message], &signature), Ok(()));
        assert_eq!(restored.signature(&RustCrypto, &[message]), signature);
    }
}

#[test]
fn numbers_outside_the_curve_and_public_keys_are_refused() {
    for bytes in [[0; 32], [0xff; 32]] {
        assert_eq!(Identity::from_secp256k1_bytes(bytes).unwrap_err(), Error::InvalidScalar);
    }
    let public = Identity::from_secp256k1_bytes([7; 32]).unwrap().public_key().to_protobuf();
    assert_eq!(Identity::from_protobuf(&public).unwrap_err(), Error::Length { actual: 33 });
}

#[test]
#[should_panic(expected = "use Identity::signature")]
fn the_call_for_ed25519_returns_no_bad_signature() {
    Identity::from_secp256k1_bytes([7; 32]).unwrap().sign(&RustCrypto, b"message");
}
