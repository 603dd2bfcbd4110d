//! The compressed messages of channels.

use alloc::vec::Vec;

use bytes::Bytes;

use super::Input;
use crate::{
    channel::{ChannelOptions, Codec, CompressionLevel, Config, Payload},
    varint,
};

/// Input: the limit of the channel, then a compressed message.
///
/// A message inflates to the length that it announces, within the limit, or is refused. It has no effect on the next.
pub(super) fn channel_compression(data: &[u8]) {
    let mut input = Input::new(data);
    let max_message_len = input.size();
    let message = input.rest();
    let mut codec = Codec::new(&ChannelOptions {
        config: Config { max_message_len, ..Config::default() },
        compression: Some(CompressionLevel::MIN),
        ..ChannelOptions::default()
    });

    if let Ok(raw) = codec.decode(Bytes::copy_from_slice(message)) {
        let mut announced = Vec::new();
        varint::encode_to(raw.len() as u64, &mut announced);
        assert!(message.starts_with(&announced), "the message has announced another length");
        assert!(raw.len() <= max_message_len);
    }

    let next = Bytes::copy_from_slice(&message[..message.len().min(max_message_len)]);
    let compressed = Bytes::copy_from_slice(codec.encode(Payload::Shared(&next)).payload().as_bytes());
    assert_eq!(codec.decode(compressed).expect("our own encoding"), next);
}
