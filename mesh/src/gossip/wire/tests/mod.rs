mod codec;
mod ids;
mod validity;

use alloc::{string::String, vec::Vec};

/// A message as prost encodes it, which can leave out or repeat what our encoder cannot.
#[derive(Clone, PartialEq, prost::Message)]
struct ProstMessage {
    #[prost(bytes = "vec", optional, tag = "1")]
    from: Option<Vec<u8>>,
    #[prost(bytes = "vec", optional, tag = "2")]
    data: Option<Vec<u8>>,
    #[prost(bytes = "vec", optional, tag = "3")]
    seqno: Option<Vec<u8>>,
    #[prost(string, repeated, tag = "4")]
    topics: Vec<String>,
    #[prost(bytes = "vec", optional, tag = "5")]
    signature: Option<Vec<u8>>,
    #[prost(bytes = "vec", optional, tag = "6")]
    key: Option<Vec<u8>>,
}

const KEY_TYPES: [&str; 3] = ["Ed25519", "secp256k1", "RSA"];

/// Returns a message that js-libp2p signed with a key of this type, and its id there.
fn from_js(key_type: &str) -> (Vec<u8>, Vec<u8>) {
    let line = include_str!("js_messages.txt").lines().find_map(|line| line.strip_prefix(key_type)).unwrap();
    let (message, id) = line.trim().split_once(' ').unwrap();
    (bytes(message), bytes(id))
}

fn bytes(text: &str) -> Vec<u8> {
    hex::decode(text.replace(' ', "")).unwrap()
}
