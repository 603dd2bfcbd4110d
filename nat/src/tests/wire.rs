//! Messages against bytes that were written by hand from the specifications' field numbers.

use alloc::{format, string::String, vec, vec::Vec};
use core::{fmt::Debug, time::Duration};

use bytes::Bytes;
use septa_core::{PeerId, machine::Violation, node::CircuitLimit};

use super::{LIMIT, addr, multi, secs};
use crate::{
    autonat::wire::{Message as AutoNat, decode_dial_back, encode_dial_back},
    dcutr::wire::Message as Dcutr,
    relay::wire::{Answer, Hop, Peer, Reservation, Status, Stop},
};

/// The id of the Ed25519 key whose seed is 32 times 01.
const ID: &str = "0024 080112208a88e3dd7409f195fd52db2d3cba5d72ca6709bf1d94121bf3748801b40f6f5c";
/// `/ip4/192.0.2.1/tcp/4001`
const TCP: &str = "04c0000201 060fa1";
/// `/ip4/192.0.2.1/udp/4001/quic-v1`
const QUIC: &str = "04c0000201 91020fa1 cd03";

fn id() -> PeerId {
    "12D3KooWK99VoVxNE7XzyBwXEzW7xhK7Gpv85r9F3V3fyKSUKPH5".parse().unwrap()
}

fn bytes(text: &str) -> Vec<u8> {
    hex::decode(text.replace("ID", ID).replace("TCP", TCP).replace("QUIC", QUIC).replace(' ', "")).unwrap()
}

/// A length-delimited field with a body of 128 to 16,383 bytes.
fn long_field(tag: &str, body: &str) -> String {
    let len = bytes(body).len();
    format!("{tag} {:02x}{:02x} {body}", len & 0x7f | 0x80, len >> 7)
}

#[track_caller]
fn check<M: PartialEq + Debug>(
    decode: fn(&[u8]) -> Result<M, Violation>,
    encode: fn(&M) -> Bytes,
    vectors: impl IntoIterator<Item = (&'static str, M)>,
) {
    for (text, message) in vectors {
        assert_eq!(encode(&message), bytes(text), "{message:?}");
        assert_eq!(decode(&bytes(text)), Ok(message));
    }
}

#[track_caller]
fn check_refused<M: PartialEq + Debug>(decode: fn(&[u8]) -> Result<M, Violation>, texts: &[&str]) {
    texts.iter().for_each(|text| assert_eq!(decode(&bytes(text)), Err(Violation), "{text}"));
}

#[test]
fn hop_messages_have_the_bytes_of_the_specification() {
    let reservation = Some(Reservation { expire: 300, addrs: vec![multi(addr("192.0.2.1:4001"))] });
    let peer = Some(Peer { id: id(), addrs: vec![multi(addr("192.0.2.1:4001"))] });
    let vectors = [
        ("0800", Hop::Reserve),
        ("0801 1228 0a26 ID", Hop::Connect(id())),
        ("0802 2206 0878 10808008 2864", Hop::Status(Answer { limit: Some(LIMIT), ..Status::OK.into() })),
        ("0802 1a0d 08ac02 1208 TCP 2864", Hop::Status(Answer { reservation, ..Status::OK.into() })),
        ("0802 1232 0a26 ID 1208 TCP 2864", Hop::Status(Answer { peer, ..Status::OK.into() })),
        ("0802 28c801", Hop::Status(Status::RESERVATION_REFUSED.into())),
        ("0802 28c901", Hop::Status(Status::RESOURCE_LIMIT_EXCEEDED.into())),
        ("0802 28ca01", Hop::Status(Status::PERMISSION_DENIED.into())),
        ("0802 28cb01", Hop::Status(Status::CONNECTION_FAILED.into())),
        ("0802 28cc01", Hop::Status(Status::NO_RESERVATION.into())),
        ("0802 289003", Hop::Status(Status::MALFORMED_MESSAGE.into())),
        ("0802 289103", Hop::Status(Status::UNEXPECTED_MESSAGE.into())),
    ];
    check(Hop::decode, Hop::encode, vectors);
}

#[test]
fn stop_messages_have_the_bytes_of_the_specification() {
    let peer = Peer { id: id(), addrs: Vec::new() };
    let vectors = [
        ("0800 1228 0a26 ID", Stop::Connect(peer.clone(), None)),
        ("0800 1228 0a26 ID 1a06 0878 10808008", Stop::Connect(peer, Some(LIMIT))),
        ("0801 2064", Stop::Status(Status::OK)),
    ];
    check(Stop::decode, Stop::encode, vectors);
}

#[test]
fn dcutr_messages_have_the_bytes_of_the_specification() {
    let vectors = [("0864 1208 TCP", Dcutr::Connect(vec![addr("192.0.2.1:4001")])), ("08ac02", Dcutr::Sync)];
    check(Dcutr::decode, Dcutr::encode, vectors);
}

#[test]
fn autonat_messages_have_the_bytes_of_the_specification() {
    let nonce = 0x1122_3344_5566_7788;
    let vectors = [
        ("0a13 0a08 TCP 11 8877665544332211", AutoNat::Request { addrs: vec![Some(addr("192.0.2.1:4001"))], nonce }),
        ("1206 08c801 18c801", AutoNat::Response { status: 200, index: 0, dial_status: 200 }),
        ("1207 08c801 1002 1864", AutoNat::Response { status: 200, index: 2, dial_status: 100 }),
        ("1a04 10b0ea01", AutoNat::DataRequest { index: 0, bytes: 30_000 }),
        ("1a04 0801 1005", AutoNat::DataRequest { index: 1, bytes: 5 }),
        ("2205 0a03 000000", AutoNat::Data(3)),
    ];
    check(AutoNat::decode, AutoNat::encode, vectors);
    check(decode_dial_back, |nonce| encode_dial_back(*nonce), [("09 8877665544332211", nonce)]);
}

#[test]
fn vouchers_and_unknown_fields_are_ignored() {
    let reservation = Some(Reservation { expire: 1, addrs: Vec::new() });
    let granted = Hop::Status(Answer { reservation, ..Status::OK.into() });
    assert_eq!(Hop::decode(&bytes("0802 1a06 0801 1a02beef 2864 7801")), Ok(granted));
    assert_eq!(Stop::decode(&bytes("0801 2064 7801")), Ok(Stop::Status(Status::OK)));
    assert_eq!(Dcutr::decode(&bytes("08ac02 7801")), Ok(Dcutr::Sync));
    assert_eq!(AutoNat::decode(&bytes("2202 7801 7801")), Ok(AutoNat::Data(0)));
}

#[test]
fn addresses_of_other_transports_are_skipped_but_keep_their_index() {
    let tcp = addr("192.0.2.1:4001");
    assert_eq!(Dcutr::decode(&bytes("0864 120b QUIC 1201ff 1208 TCP")), Ok(Dcutr::Connect(vec![tcp])));
    let request = AutoNat::Request { addrs: vec![None, None, Some(tcp)], nonce: 0 };
    assert_eq!(AutoNat::decode(&bytes("0a1a 0a0b QUIC 0a01ff 0a08 TCP")), Ok(request));
    let offer = Stop::Connect(Peer { id: id(), addrs: vec![multi(tcp)] }, None);
    assert_eq!(Stop::decode(&bytes("0800 1235 0a26 ID 1201ff 1208 TCP")), Ok(offer));
}

#[test]
fn a_limit_of_zero_is_none_and_is_never_written_for_a_small_one() {
    let answer = |limit| Hop::Status(Answer { limit, ..Status::OK.into() });
    assert_eq!(Hop::decode(&bytes("0802 2204 0800 1000 2864")), Ok(answer(None)));
    let only_time = CircuitLimit { duration: Some(secs(5)), bytes: None };
    assert_eq!(Hop::decode(&bytes("0802 2204 0805 1000 2864")), Ok(answer(Some(only_time))));
    let small = CircuitLimit { duration: Some(Duration::from_millis(1)), bytes: Some(0) };
    assert_eq!(answer(Some(small)).encode(), bytes("0802 2204 0801 1001 2864"));
}

#[test]
fn malformed_messages_are_refused() {
    // In each list: cut short, of an unknown type, a field of the wrong kind, and then missing or broken parts.
    check_refused(Hop::decode, &["08", "0803", "0a00", "0801", "0801 1200", "0801 1203 0a01ff", "0802 2202 0a00"]);
    check_refused(Stop::decode, &["0800 1228 0a26", "0802", "0801 2200", "0800", ""]);
    check_refused(Dcutr::decode, &["0864 1208 04", "0865", "0864 1001", "1208 TCP", ""]);
    check_refused(AutoNat::decode, &["0a05 11", "2a00", "0801", "0a02 1001", "1202 0a00", ""]);
    check_refused(decode_dial_back, &["09 8877", "0801"]);
}

#[test]
fn a_message_can_have_the_maximum_length_and_no_more() {
    type Accepts = fn(&[u8]) -> bool;
    let decoders: [(&str, usize, Accepts); 5] = [
        ("0800", 4096, |message| Hop::decode(message).is_ok()),
        ("0801", 4096, |message| Stop::decode(message).is_ok()),
        ("0864", 4096, |message| Dcutr::decode(message).is_ok()),
        ("2200", 8192, |message| AutoNat::decode(message).is_ok()),
        ("7801", 8192, |message| decode_dial_back(message).is_ok()),
    ];
    for (start, max_len, accepts) in decoders {
        let padded = |len: usize| bytes(&format!("{start} {}", long_field("7a", &"00".repeat(len - 5))));
        assert_eq!(padded(max_len).len(), max_len);
        assert!(accepts(&padded(max_len)) && !accepts(&padded(max_len + 1)), "{start}");
    }
}

#[test]
fn addresses_past_the_maximum_are_ignored() {
    for extra in [0, 1] {
        let reservation = long_field("1a", &"1208 TCP".repeat(16 + extra));
        let Ok(Hop::Status(answer)) = Hop::decode(&bytes(&format!("0802 {reservation}"))) else { panic!() };
        assert_eq!(answer.reservation.unwrap().addrs.len(), 16);

        let connect = Dcutr::decode(&bytes(&format!("0864 {}", "1208 TCP".repeat(32 + extra))));
        assert_eq!(connect, Ok(Dcutr::Connect(vec![addr("192.0.2.1:4001"); 32])));

        let request = AutoNat::decode(&bytes(&long_field("0a", &"0a08 TCP".repeat(50 + extra))));
        assert_eq!(request, Ok(AutoNat::Request { addrs: vec![Some(addr("192.0.2.1:4001")); 50], nonce: 0 }));
    }
}
