//! A message as the application receives it.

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
}

impl From<gossip::Message> for Message {
    fn from(gossip::Message { author, via, seqno, data, .. }: gossip::Message) -> Self {
        Self { from: author.unwrap_or(via), via, seqno, data }
    }
}
