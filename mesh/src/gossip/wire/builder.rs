//! Encodes RPCs.

use alloc::vec::Vec;
use core::mem;

use septa_core::protobuf::Writer;

use super::{PeerInfo, field_len, schema};

/// Builds one RPC from entries given in any order. The caller enforces size limits.
///
/// Other implementations process control messages by kind, GRAFT before PRUNE, whatever their order in the frame.
#[derive(Clone, Default, Debug)]
pub struct RpcBuilder {
    /// Subscriptions and messages.
    frame: Vec<u8>,
    /// Bytes of `frame` that are messages.
    messages_len: usize,
    /// Written as one field at the end, because js-libp2p keeps only the last of several.
    control: Vec<u8>,
}

impl RpcBuilder {
    /// Creates an empty RPC without allocating.
    pub fn new() -> Self {
        Self::default()
    }

    /// Announces that the sender joined or left `topic`.
    pub fn subscription(&mut self, topic: &[u8], subscribe: bool) -> &mut Self {
        nested(&mut self.frame, schema::RPC_SUBSCRIPTION, |entry| {
            entry.uint64(schema::SUBSCRIPTION_FLAG, subscribe.into()).bytes(schema::SUBSCRIPTION_TOPIC, topic);
        });
        self
    }

    /// Announces the length of the longest frame that the sender wants.
    pub(crate) fn max_frame_len(&mut self, len: usize) -> &mut Self {
        Writer::new(&mut self.frame).uint64(schema::RPC_MAX_FRAME_LEN, len as u64);
        self
    }

    /// Announces how many messages the sender has received from the peer.
    pub(crate) fn received(&mut self, count: u64) -> &mut Self {
        Writer::new(&mut self.frame).uint64(schema::RPC_RECEIVED, count);
        self
    }

    /// Adds an encoded message.
    pub fn message(&mut self, encoded: &[u8]) -> &mut Self {
        let len = field_len(encoded.len());
        self.messages_len = self.messages_len.saturating_add(len);
        self.frame.reserve(len);
        Writer::new(&mut self.frame).bytes(schema::RPC_MESSAGE, encoded);
        self
    }

    /// Adds an IHAVE.
    pub fn ihave(&mut self, topic: &[u8], ids: impl IntoIterator<Item: AsRef<[u8]>>) -> &mut Self {
        self.control(schema::IHAVE, |entry| repeated(entry.bytes(schema::CONTROL_TOPIC, topic), schema::IHAVE_ID, ids))
    }

    /// Adds an IWANT.
    pub fn iwant(&mut self, ids: impl IntoIterator<Item: AsRef<[u8]>>) -> &mut Self {
        self.control(schema::IWANT, |entry| repeated(entry, schema::WANT_ID, ids))
    }

    /// Adds an IDONTWANT.
    pub fn idontwant(&mut self, ids: impl IntoIterator<Item: AsRef<[u8]>>) -> &mut Self {
        self.control(schema::IDONTWANT, |entry| repeated(entry, schema::WANT_ID, ids))
    }

    /// Adds a GRAFT.
    pub fn graft(&mut self, topic: &[u8]) -> &mut Self {
        self.control(schema::GRAFT, |entry| {
            entry.bytes(schema::CONTROL_TOPIC, topic);
        })
    }

    /// Adds a PRUNE that asks the receiver not to graft for `backoff_secs` seconds.
    pub fn prune(&mut self, topic: &[u8], backoff_secs: u64) -> &mut Self {
        self.prune_with_peers(topic, backoff_secs, &[])
    }

    /// Adds a PRUNE with the peers that [`PeerInfo::encode_to`] has written.
    pub(crate) fn prune_with_peers(&mut self, topic: &[u8], backoff_secs: u64, peers: &[u8]) -> &mut Self {
        let mut entry = Vec::new();
        Writer::new(&mut entry).bytes(schema::CONTROL_TOPIC, topic);
        entry.extend_from_slice(peers);
        Writer::new(&mut entry).uint64(schema::PRUNE_BACKOFF, backoff_secs);
        Writer::new(&mut self.control).bytes(schema::PRUNE, &entry);
        self
    }

    /// Returns the exact size of the frame that [`finish`](Self::finish) would return.
    pub fn len(&self) -> usize {
        let control = if self.control.is_empty() { 0 } else { field_len(self.control.len()) };
        self.frame.len().saturating_add(control)
    }

    /// Returns the size of the subscriptions and control messages, which rust-libp2p limits together.
    pub fn control_len(&self) -> usize {
        self.len().saturating_sub(self.messages_len)
    }

    /// Returns true if nothing has been added.
    pub fn is_empty(&self) -> bool {
        self.len() == 0
    }

    /// Returns the frame without a length prefix, and leaves the builder empty.
    pub fn finish(&mut self) -> Vec<u8> {
        let Self { mut frame, control, .. } = mem::take(self);
        if !control.is_empty() {
            frame.reserve_exact(field_len(control.len()));
            Writer::new(&mut frame).bytes(schema::RPC_CONTROL, &control);
        }
        frame
    }

    fn control(&mut self, kind: u32, write: impl FnOnce(&mut Writer<'_>)) -> &mut Self {
        nested(&mut self.control, kind, write);
        self
    }
}

impl PeerInfo<'_> {
    /// Appends the peer as a field of a PRUNE.
    pub(crate) fn encode_to(&self, out: &mut Vec<u8>) {
        nested(out, schema::PRUNE_PEER, |entry| {
            entry.bytes(schema::PEER_ID, self.id.as_bytes());
            if let Some(record) = self.record {
                entry.bytes(schema::PEER_RECORD, record);
            }
        });
    }
}

fn nested(out: &mut Vec<u8>, number: u32, write: impl FnOnce(&mut Writer<'_>)) {
    let mut entry = Vec::new();
    write(&mut Writer::new(&mut entry));
    Writer::new(out).bytes(number, &entry);
}

fn repeated(entry: &mut Writer<'_>, number: u32, ids: impl IntoIterator<Item: AsRef<[u8]>>) {
    for id in ids {
        entry.bytes(number, id.as_ref());
    }
}
