//! A message as the application receives it.

use alloc::{sync::Arc, vec::Vec};

use bytes::Bytes;
use septa_core::PeerId;

use crate::gossip;

/// A message that another node has published. Cheap to clone.
#[derive(Clone, PartialEq, Eq, Debug)]
#[non_exhaustive]
pub struct Message {
    /// The author, proved by its signature. With [`Unsigned`](gossip::Signing::Unsigned) messages it equals `via`.
    pub from: PeerId,
    /// The connected peer that delivered the message first.
    #[doc(alias("propagation_source", "ReceivedFrom"))]
    pub via: PeerId,
    /// The author's sequence number; `None` if messages are unsigned.
    pub seqno: Option<u64>,
    /// The payload.
    pub data: Bytes,
    custom_id: Option<Arc<[u8]>>,
}

impl Message {
    /// Returns the result of the [id function](gossip::Config::message_id), or else the id of the specification.
    ///
    /// That is the author's binary peer id and 8 bytes of sequence number, as in go-libp2p.
    #[doc(alias("message_id", "MessageId"))]
    pub fn id(&self) -> Vec<u8> {
        gossip::message_id(self.custom_id.as_deref(), Some(self.from), self.seqno)
    }
}

impl From<gossip::Message> for Message {
    fn from(gossip::Message { author, via, seqno, data, custom_id, .. }: gossip::Message) -> Self {
        Self { from: author.unwrap_or(via), via, seqno, data, custom_id }
    }
}
