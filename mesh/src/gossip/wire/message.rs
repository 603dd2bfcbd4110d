//! Decodes, encodes and signs published messages.

use alloc::vec::Vec;

use septa_core::{
    Identity, PeerId,
    crypto::Provider,
    protobuf::{Error, Reader, Writer},
};

use super::{Origin, field_len, schema};

/// Precedes the signed fields (libp2p pubsub spec, "Message Signing").
const SIGNING_PREFIX: &[u8] = b"libp2p-pubsub:";
/// Room for all but topic and data in a message signed with an own key, the signing prefix included.
const OVERHEAD: usize = SIGNING_PREFIX.len() + field_len(39) + field_len(8) + field_len(72);

/// A published message, borrowed from its frame. Nothing in it has been verified.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Message<'a> {
    /// The whole message as it arrived, which is what gets forwarded.
    pub encoded: &'a [u8],
    /// The binary peer id of the author.
    pub from: Option<&'a [u8]>,
    /// The payload.
    pub data: &'a [u8],
    /// The author's counter, usually 8 bytes in big-endian order.
    pub seqno: Option<&'a [u8]>,
    /// The name of the topic.
    pub topic: &'a [u8],
    /// The author's signature.
    pub signature: Option<&'a [u8]>,
    /// The author's public key. Required only if the peer id does not contain it.
    pub key: Option<&'a [u8]>,
    /// An empty payload and an absent one are signed differently.
    pub(super) has_data: bool,
    /// No field is unknown, repeated or padded.
    pub(super) is_minimal: bool,
}

impl<'a> Message<'a> {
    /// Decodes a message without allocating. The last occurrence of a field wins.
    ///
    /// # Errors
    /// The bytes are not valid protobuf, or a known field has the wrong type.
    pub fn decode(encoded: &'a [u8]) -> Result<Self, Error> {
        let [mut from, mut data, mut seqno, mut topic, mut signature, mut key] = [None; 6];
        for field in Reader::new(encoded) {
            let (number, value) = field?;
            let slot = match number {
                schema::FROM => &mut from,
                schema::DATA => &mut data,
                schema::SEQNO => &mut seqno,
                schema::TOPIC => &mut topic,
                schema::SIGNATURE => &mut signature,
                schema::KEY => &mut key,
                _ => continue,
            };
            *slot = Some(value.bytes()?);
        }

        let present = [from, data, seqno, topic, signature, key].into_iter().flatten();
        let is_minimal = present.map(|field| field_len(field.len())).sum::<usize>() == encoded.len();
        let has_data = data.is_some();
        let data = data.unwrap_or_default();
        let topic = topic.unwrap_or_default();
        Ok(Self { encoded, from, data, seqno, topic, signature, key, has_data, is_minimal })
    }

    pub(crate) fn is_signed_without_payload(&self) -> bool {
        self.signature.is_some() && !self.has_data
    }

    /// Returns the claimed author and sequence number, if they are a peer id and 8 bytes.
    pub fn origin(&self) -> Option<Origin> {
        let seqno = u64::from_be_bytes(self.seqno?.try_into().ok()?);
        Some(Origin { author: PeerId::from_bytes(self.from?).ok()?, seqno })
    }
}

/// Encodes a message and signs it. The key is left out, because the peer id of an own key contains it.
pub fn signed(author: &Identity, provider: &dyn Provider, seqno: u64, topic: &[u8], data: &[u8]) -> Vec<u8> {
    let mut out = bytes_to_sign(&Origin { author: author.peer_id(), seqno }, topic, Some(data));
    let signature = author.signature(provider, &out);
    out.drain(..SIGNING_PREFIX.len());
    Writer::new(&mut out).bytes(schema::SIGNATURE, &signature);
    out
}

/// Encodes a message without author, sequence number or signature.
pub fn unsigned(topic: &[u8], data: &[u8]) -> Vec<u8> {
    let mut out = Vec::with_capacity(content_len(topic, data));
    Writer::new(&mut out).bytes(schema::DATA, data).bytes(schema::TOPIC, topic);
    out
}

/// Encodes a message with an author and a sequence number, but no signature.
pub(crate) fn attributed(origin: &Origin, topic: &[u8], data: &[u8]) -> Vec<u8> {
    bytes_to_sign(origin, topic, Some(data)).split_off(SIGNING_PREFIX.len())
}

/// Returns what a signature covers. Every implementation encodes the fields again in this order before it verifies.
pub(super) fn bytes_to_sign(origin: &Origin, topic: &[u8], data: Option<&[u8]>) -> Vec<u8> {
    let mut out = Vec::with_capacity(content_len(topic, data.unwrap_or_default()).saturating_add(OVERHEAD));
    out.extend_from_slice(SIGNING_PREFIX);
    let mut fields = Writer::new(&mut out);
    fields.bytes(schema::FROM, origin.author.as_bytes());
    if let Some(data) = data {
        fields.bytes(schema::DATA, data);
    }
    fields.bytes(schema::SEQNO, &origin.seqno.to_be_bytes()).bytes(schema::TOPIC, topic);
    out
}

fn content_len(topic: &[u8], data: &[u8]) -> usize {
    field_len(topic.len()).saturating_add(field_len(data.len()))
}
