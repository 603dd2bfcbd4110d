//! Keys and proofs. The gate is tested on real connections, in `machine::tests::gate`.

use alloc::{format, vec::Vec};

use crate::{
    Role::{Dialer, Listener},
    Seed,
    group::{Group, Key, PROOF_LEN, Refusal},
};

const BINDING: &[u8; 32] = &[9; 32];
const HEX: &str = "fbffbf2d711642b726b04401627ca9fbac32f5c8530fb1903cc4db0225871792";
const BASE64: &str = "+/+/LXEWQrcmsEQBYnyp+6wy9chTD7GQPMTbAiWHF5I=";

fn group([first, second]: [u8; 2]) -> Group {
    Group::new("farm", Key::from_bytes([first; 32])).with_second_key(Key::from_bytes([second; 32]))
}

#[test]
fn a_proof_has_the_documented_bytes() {
    // From Python's `hmac`.
    let expected = [
        "7f11e6cd4396241a26399456b329133b19b6a6cc210de0108f5ca6021ccb892e",
        "7b2e7eb17e01cce270a2fc2525c7f01999439134f574fd739ac02704b0ff09f1",
        "569e967e74c792d83ee47b2a2798364c1dbd604fc4e9b5cf17f73ea7c5823ed8",
    ];
    assert_eq!(hex::encode(group([1, 2]).prove(BINDING, Dialer)), expected.concat());
}

#[test]
fn one_common_key_is_enough_and_needed() {
    let all = [[1, 1], [1, 2], [2, 1], [2, 2], [3, 2]];
    for (ours, theirs) in all.iter().flat_map(|ours| all.map(|theirs| (*ours, theirs))) {
        let expected = if ours.iter().any(|key| theirs.contains(key)) { Ok(()) } else { Err(Refusal::WrongKey) };
        for (local, remote) in [(Dialer, Listener), (Listener, Dialer)] {
            assert_eq!(group(ours).verify(BINDING, local, &group(theirs).prove(BINDING, remote)), expected);
        }
    }
}

#[test]
fn a_proof_holds_for_one_connection_and_name_even_with_its_public_part_replaced() {
    let (ours, renamed) = (group([1, 1]), Group::new("Farm", Key::from_bytes([1; 32])));
    for mut proof in [ours.prove(&[8; 32], Dialer), renamed.prove(BINDING, Dialer)] {
        assert_eq!(ours.verify(BINDING, Listener, &proof), Err(Refusal::OtherGroup));
        proof[..32].copy_from_slice(&group([7, 7]).prove(BINDING, Dialer)[..32]);
        assert_eq!(ours.verify(BINDING, Listener, &proof), Err(Refusal::WrongKey));
    }
}

#[test]
fn a_proof_has_one_length() {
    let twice = group([1, 1]).prove(BINDING, Dialer).repeat(2);
    for len in (0..=twice.len()).filter(|len| *len != PROOF_LEN) {
        assert_eq!(group([1, 1]).verify(BINDING, Listener, &twice[..len]), Err(Refusal::NoProof));
    }
}

fn encodings(text: &str) -> [Vec<u8>; 4] {
    let marked = format!("\u{feff}{text}\r\n");
    let utf16 = |order: fn(u16) -> [u8; 2]| marked.encode_utf16().flat_map(order).collect();
    [text.into(), utf16(u16::to_le_bytes), utf16(u16::to_be_bytes), marked.into()]
}

#[test]
fn a_key_is_read_as_people_save_it() {
    let url_safe = BASE64.replace('+', "-").replace('/', "_").replace('=', "");
    let wrapped = format!("{}\n{}\n", &HEX[..60], &HEX[60..]);
    for text in [HEX, BASE64, &url_safe, &wrapped, &format!(" \"0x{}\" ", HEX.to_uppercase())] {
        assert_eq!(*text.parse::<Key>().unwrap().to_hex(), HEX);
        encodings(text).iter().for_each(|file| assert_eq!(*Key::from_saved(file).unwrap().to_hex(), HEX));
    }
    assert_eq!(*Key::from_saved(&hex::decode(HEX).unwrap()).unwrap().to_hex(), HEX);
}

#[test]
fn passwords_and_damaged_keys_are_refused() {
    // The first two fill 32 bytes in one of the encodings.
    for text in
        ["correct-horse-battery-staple-123", "hunter2hunter", "", &HEX[1..], &HEX.replace('f', "g"), &BASE64[1..]]
    {
        encodings(text).iter().for_each(|file| assert!(Key::from_saved(file).is_err(), "{text}"));
    }
    assert!(Key::from_saved(&[0; 32]).is_err());
}

#[test]
fn keys_follow_their_seed_and_are_never_printed() {
    let [one, other] = [1, 2].map(|byte| Key::generate(Seed::from_bytes([byte; 32])));
    assert_ne!(*one.to_hex(), *other.to_hex());
    assert_eq!(format!("{:?}", Group::new("farm", one)), r#"Group { name: "farm", keys: [Key(..), Key(..)] }"#);
}
