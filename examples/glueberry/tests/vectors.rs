//! Bytes that Glueberry's own code has made for the seeds `11..` and `33..`.

use glueberry::{StreamKey, frame, unframe};
use septa::Identity;

const KEYS: [&str; 2] = [
    "d04ab232742bb4ab3a1368bd4615e4e6d0224ab71a016baf8520a332c9778737",
    "17cb79fb2b4120f2b1ec65e4198d6e08b28e813feb01e4a400839b85e18080ce",
];
/// "hello" with a nonce of 12 bytes 24, in both frames.
const HELLO: &str = "2221242424242424242424242424287907d081734e6f535e14f4dadfdc30515f57b557";

fn key(hex: &str) -> [u8; 32] {
    hex::decode(hex).unwrap().try_into().unwrap()
}

#[test]
fn both_ends_derive_the_key_of_glueberry() {
    for (seed, own, peer) in [([0x11; 32], KEYS[0], KEYS[1]), ([0x33; 32], KEYS[1], KEYS[0])] {
        assert_eq!(Identity::from_ed25519_seed(seed).public_key().ed25519_bytes(), Some(&key(own)));

        let stream_key = StreamKey::derive(&seed, &key(peer)).unwrap();
        let framed = frame(&frame(&stream_key.seal([0x24; 12], b"hello")));
        assert_eq!(hex::encode(&framed), HELLO);

        let sealed = unframe(&framed).and_then(unframe).unwrap();
        assert_eq!(stream_key.open(sealed).unwrap(), b"hello");
    }
    assert_eq!(hex::encode(frame(&frame(&[1]))), "020101");
}

#[test]
fn changed_cut_and_foreign_messages_are_not_opened() {
    let stream_key = StreamKey::derive(&[0x11; 32], &key(KEYS[1])).unwrap();
    let sealed = stream_key.seal([7; 12], b"hello");
    for at in 0..sealed.len() {
        let mut changed = sealed.clone();
        changed[at] ^= 1;
        assert_eq!(stream_key.open(&changed), None);
        assert_eq!(stream_key.open(&sealed[..at]), None);
    }

    let own = StreamKey::derive(&[0x11; 32], &key(KEYS[0])).unwrap();
    assert_eq!(own.open(&sealed), None);

    assert_eq!(unframe(&[2, 7]), None, "cut");
    assert_eq!(unframe(&[1, 7, 7]), None, "too long");
    assert_eq!(unframe(&[0xff; 9]), None);

    // The neutral element: its product with each seed is zero.
    let mut neutral = [0; 32];
    neutral[0] = 1;
    assert!(StreamKey::derive(&[0x11; 32], &neutral).is_none());
}
