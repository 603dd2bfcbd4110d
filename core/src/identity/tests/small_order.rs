//! Signatures that only a lax verification accepts.

use ed25519_dalek::{Signature, Verifier, VerifyingKey};

use crate::PublicKey;

/// The base point plus a point of order 8.
const KEY: &str = "da99e28ba529cdde35a25fba9059e78ecaee239f99755b9b1aa4f65df00803e2";
/// The message, R and S, for each R of small order. S is the challenge, so that only the key's small part remains.
const SIGNATURES: [(u8, &str, &str); 8] = [
    (
        3,
        "0100000000000000000000000000000000000000000000000000000000000000",
        "a0b5d4c96c958f5cd5e734bf3c6ddb4626a40a066cbccda33760f1c93d583e00",
    ),
    (
        3,
        "26e8958fc2b227b045c3f489f2ef98f0d5dfac05d3c63339b13802886d53fc05",
        "dfe9af8515ff51533c696406edfff07bbfc8e042afe8962179bef695f1190e0b",
    ),
    (
        6,
        "0000000000000000000000000000000000000000000000000000000000000000",
        "060940de1f8908edf37a18669f0ee83ad4765bf3825fbf0d6bb346b4b718430e",
    ),
    (
        3,
        "c7176a703d4dd84fba3c0b760d10670f2a2053fa2c39ccc64ec7fd7792ac037a",
        "7de16c338dcd4abe8a34c91f7c5c3e88599eadec64e07f0b50acc373b0c14c09",
    ),
    (
        2,
        "ecffffffffffffffffffffffffffffffffffffffffffffffffffffffffffff7f",
        "7cb1704f930ffabddd849b66994e67d1025a6f1a4f0695ad60bfcf760dea2205",
    ),
    (
        1,
        "c7176a703d4dd84fba3c0b760d10670f2a2053fa2c39ccc64ec7fd7792ac03fa",
        "c3f03e1c3f1cdd49c336e69e0c011f6dc4e41dd269a5d80e399d4d6b130cc503",
    ),
    (
        0,
        "0000000000000000000000000000000000000000000000000000000000000080",
        "8a924a03f88b2a577f7f2db05205100d60ed2c469e3099e99eb2652d814c7208",
    ),
    (
        0,
        "26e8958fc2b227b045c3f489f2ef98f0d5dfac05d3c63339b13802886d53fc85",
        "f1cfafb6a79d1a335788f3c5f5f87f4b07789cd1729001d69e269c88d504d701",
    ),
];

#[test]
fn all_eight_nonces_of_small_order_are_refused() {
    let key = PublicKey::from_ed25519_bytes(&hex::decode(KEY).unwrap()).unwrap();
    let dalek = VerifyingKey::from_bytes(key.ed25519_bytes().unwrap()).unwrap();
    for (message, r, s) in SIGNATURES {
        let signature = Signature::from_slice(&hex::decode([r, s].concat()).unwrap()).unwrap();
        assert!(dalek.verify(&[message], &signature).is_ok() && dalek.verify_strict(&[message], &signature).is_err());
        assert!(key.verify(&[message], &signature.to_bytes()).is_err(), "{r}");
    }
}
