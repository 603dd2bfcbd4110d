//! The decoders against arbitrary bytes.

use core::fmt::Debug;

use bytes::Bytes;
use septa_core::machine::Violation;

use crate::{
    autonat, dcutr,
    relay::{
        self,
        wire::{Hop, Stop},
    },
};

/// Decodes a message of the hop and the stop protocol. Asserts that limits hold, and that it survives a round trip.
pub fn relay_wire(data: &[u8]) {
    use relay::wire::{MAX_ADDRS, MAX_LEN};
    if let Some(Hop::Status(answer)) = round_trip(data, MAX_LEN, Hop::decode, Hop::encode) {
        assert!(answer.peer.is_none_or(|peer| peer.addrs.len() <= MAX_ADDRS));
        assert!(answer.reservation.is_none_or(|reservation| reservation.addrs.len() <= MAX_ADDRS));
    }
    if let Some(Stop::Connect(peer, _)) = round_trip(data, MAX_LEN, Stop::decode, Stop::encode) {
        assert!(peer.addrs.len() <= MAX_ADDRS);
    }
}

/// Decodes a message of DCUtR. Asserts that limits hold, and that it survives a round trip.
pub fn dcutr_wire(data: &[u8]) {
    use dcutr::wire::{MAX_ADDRS, MAX_LEN, Message};
    if let Some(Message::Connect(addrs)) = round_trip(data, MAX_LEN, Message::decode, Message::encode) {
        assert!(addrs.len() <= MAX_ADDRS);
    }
}

/// Decodes a message of both protocols of AutoNAT. Asserts that limits hold, and that it survives a round trip.
pub fn autonat_wire(data: &[u8]) {
    use autonat::wire::{MAX_ADDRS, MAX_LEN, Message, decode_dial_back, encode_dial_back};
    match round_trip(data, MAX_LEN, Message::decode, Message::encode) {
        Some(Message::Request { addrs, .. }) => assert!(addrs.len() <= MAX_ADDRS),
        Some(Message::Data(len)) => assert!(len < data.len(), "a payment counts for more than was sent"),
        _ => {}
    }
    round_trip(data, MAX_LEN, decode_dial_back, |nonce| encode_dial_back(*nonce));
}

fn round_trip<M: PartialEq + Debug>(
    data: &[u8],
    max_len: usize,
    decode: fn(&[u8]) -> Result<M, Violation>,
    encode: fn(&M) -> Bytes,
) -> Option<M> {
    let message = decode(data).ok()?;
    // The encoders write some fields that a sender can leave out, so a message can outgrow the limit.
    let encoded = encode(&message);
    assert_eq!(decode(&encoded).ok().as_ref(), (encoded.len() <= max_len).then_some(&message));
    Some(message)
}
