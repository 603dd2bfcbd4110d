use alloc::{vec, vec::Vec};

use curve25519_dalek::{EdwardsPoint, Scalar, constants::EIGHT_TORSION};
use prost::Message as _;
use septa_core::{crypto::RustCrypto, testing::identity};
use sha2::{Digest, Sha512};

use super::{KEY_TYPES, ProstMessage, bytes, from_js};
use crate::gossip::wire::{
    Flaw, KeyCache, Message,
    Validity::{self, Disputed, Invalid, Valid},
    signed, unsigned,
    validity::MAX_CACHED_KEYS,
};

fn genuine() -> Vec<u8> {
    signed(&identity(1), &RustCrypto, 1, b"topic", b"hi")
}

fn check(encoded: &[u8]) -> Validity {
    Message::decode(encoded).unwrap().check_signed(&mut KeyCache::default())
}

/// What a relay can do: change a message and keep its signature.
fn altered(encoded: &[u8], change: impl FnOnce(&mut ProstMessage)) -> Vec<u8> {
    let mut message = ProstMessage::decode(encoded).unwrap();
    change(&mut message);
    message.encode_to_vec()
}

fn to_sign(message: &ProstMessage) -> Vec<u8> {
    [b"libp2p-pubsub:".into(), ProstMessage { signature: None, key: None, ..message.clone() }.encode_to_vec()].concat()
}

/// What an author can do: sign an odd message.
fn authored(change: impl FnOnce(&mut ProstMessage)) -> Vec<u8> {
    altered(&genuine(), |message| {
        change(message);
        message.signature = Some(identity(1).sign(&RustCrypto, &to_sign(message)).into());
    })
}

/// Signs with a chosen private scalar and nonce, and adds a point of small order to R.
fn crafted(secret: u8, nonce: u8, torsion: usize) -> Vec<u8> {
    let (secret, nonce) = (Scalar::from(secret), Scalar::from(nonce));
    let key = EdwardsPoint::mul_base(&secret).compress().0;
    let r = (EdwardsPoint::mul_base(&nonce) + EIGHT_TORSION[torsion]).compress().0;
    altered(&genuine(), |message| {
        message.from = Some([bytes("002408011220"), key.into()].concat());
        let k = Scalar::from_bytes_mod_order_wide(&Sha512::digest([&r[..], &key, &to_sign(message)].concat()).into());
        message.signature = Some([r, (nonce + k * secret).to_bytes()].concat());
    })
}

#[test]
fn messages_that_all_accept_are_valid() {
    let genuine = genuine();
    let (fields, signature) = genuine.split_at(genuine.len() - 66);
    assert_eq!(check(&genuine), Valid);
    assert_eq!(check(&[signature, fields].concat()), Valid);
    assert_eq!(check(&signed(&identity(1), &RustCrypto, 0, b"t", b"")), Valid);
    assert_eq!(KEY_TYPES.map(|key_type| check(&from_js(key_type).0)), [Valid; 3]);
}

#[test]
fn forgeries_that_all_refuse_are_invalid() {
    let forgeries: [fn(&mut ProstMessage); 7] = [
        |m| m.data = Some(b"ho".into()),
        |m| m.data = Some(vec![]),
        |m| m.topics[0].push('s'),
        |m| m.seqno = Some(vec![2; 8]),
        |m| m.from = Some(identity(2).peer_id().as_bytes().into()),
        |m| m.signature = Some(vec![0; 64]),
        |m| m.signature.as_mut().unwrap().push(0),
    ];
    assert_eq!(forgeries.map(|forge| check(&altered(&genuine(), forge))), [Invalid(Flaw::Signature); 7]);
    assert_eq!(check(&altered(&from_js("RSA").0, forgeries[0])), Invalid(Flaw::Signature));
    assert_eq!(check(&unsigned(b"topic", b"hi")), Invalid(Flaw::Unsigned));
    assert_eq!(check(&authored(|m| m.from = None)), Invalid(Flaw::Author));
}

#[test]
fn signatures_that_only_a_lax_verification_takes_are_disputed() {
    assert_eq!(check(&crafted(5, 7, 0)), Valid);
    assert_eq!(check(&crafted(5, 0, 0)), Disputed(Flaw::Signature), "R of small order");
    assert_eq!(check(&crafted(5, 7, 1)), Disputed(Flaw::Signature), "holds only with the cofactor");
    assert_eq!(check(&crafted(0, 7, 0)), Disputed(Flaw::Key), "a key of small order");
    let loose_der = altered(&from_js("secp256k1").0, |m| m.signature.as_mut().unwrap().push(0));
    assert_eq!(check(&loose_der), Disputed(Flaw::Signature));
}

#[test]
fn sequence_numbers_of_other_lengths_are_disputed() {
    for len in [None, Some(0), Some(7), Some(9)] {
        assert_eq!(check(&authored(|m| m.seqno = len.map(|len| vec![1; len]))), Disputed(Flaw::Seqno));
    }
}

#[test]
fn encodings_that_are_read_differently_are_disputed() {
    for encoded in [
        [genuine(), bytes("3801")].concat(),
        [bytes("220178"), genuine()].concat(),
        [&bytes("0aa600"), &genuine()[2..]].concat(),
        authored(|m| m.topics.push("second".into())),
        authored(|m| m.topics[0].clear()),
        altered(&authored(|m| m.data = Some(vec![])), |m| m.data = None),
    ] {
        assert_eq!(check(&encoded), Disputed(Flaw::Encoding));
    }
}

#[test]
fn rust_is_not_blamed_for_filling_in_an_absent_payload() {
    assert_eq!(check(&authored(|m| m.data = None)), Disputed(Flaw::NoPayload));
    assert_eq!(check(&altered(&authored(|m| m.data = None), |m| m.data = Some(vec![]))), Disputed(Flaw::Signature));
}

#[test]
fn an_attached_key_cannot_speak_for_another_author() {
    let posing_as = |victim: &[u8]| {
        check(&authored(|m| (m.from, m.key) = (Some(victim.into()), Some(identity(1).public_key().to_protobuf()))))
    };
    let rsa = from_js("RSA").0;
    assert_eq!(posing_as(identity(2).peer_id().as_bytes()), Disputed(Flaw::Key));
    assert_eq!(posing_as(Message::decode(&rsa).unwrap().from.unwrap()), Invalid(Flaw::Key));
    assert_eq!(posing_as(b"no id"), Disputed(Flaw::Author));
    assert_eq!(check(&altered(&rsa, |m| m.key = None)), Invalid(Flaw::Key));
    assert_eq!(check(&altered(&rsa, |m| m.key.as_mut().unwrap().extend([0x18, 0]))), Disputed(Flaw::Key));
}

#[test]
fn without_signing_only_anonymous_messages_are_valid() {
    let with = |field| Message::decode(&[unsigned(b"t", b"d"), bytes(field)].concat()).unwrap().check_unsigned();
    assert_eq!(with(""), Valid);
    assert_eq!(["0a00", "1a00", "3200"].map(with), [Disputed(Flaw::Attributed); 3]);
    assert_eq!(with("2a00"), Disputed(Flaw::Signed));
    assert_eq!(with("220175"), Disputed(Flaw::Encoding));
}

#[test]
fn the_cache_of_keys_is_bounded_and_keeps_authors_apart() {
    let mut keys = KeyCache::default();
    for author in (1..20).flat_map(|author| [author; 2]) {
        let encoded = signed(&identity(author), &RustCrypto, 1, b"t", b"d");
        assert_eq!(Message::decode(&encoded).unwrap().check_signed(&mut keys), Valid);
        assert_eq!(keys.keys.len(), MAX_CACHED_KEYS.min(author.into()));
    }
}
