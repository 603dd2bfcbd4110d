//! Splits the information about a peer into as many messages as it needs.

use alloc::vec::Vec;

use super::{
    EncodeError, Info, MAX_MESSAGE_LEN, MAX_SENT_MESSAGE_LEN, MAX_SENT_MESSAGES,
    message::{LISTEN_ADDRS, PROTOCOLS, SIGNED_PEER_RECORD},
};
use crate::{protobuf, varint};

/// The parts of an [`Info`] that were left out, because peers would not read them.
#[derive(Clone, Copy, PartialEq, Eq, Default, Debug)]
#[non_exhaustive]
pub struct Omitted {
    /// Protocols that were left out.
    pub protocols: usize,
    /// Addresses that were left out.
    pub listen_addrs: usize,
    /// Whether the signed peer record was left out because it is longer than a message.
    pub signed_peer_record: bool,
}

impl Omitted {
    /// Whether nothing was left out.
    pub fn is_empty(&self) -> bool {
        *self == Self::default()
    }
}

/// Encodes messages into one buffer, each after its length.
struct Messages {
    out: Vec<u8>,
    current: Vec<u8>,
    max_len: usize,
    written: usize,
}

impl Messages {
    /// Adds `field` to the current message, or to the next one if it does not fit. Returns false if no further message
    /// is possible.
    fn push(&mut self, field: &[u8]) -> bool {
        if !self.has_room(field.len()) {
            if field.len() > MAX_MESSAGE_LEN || self.written.saturating_add(1) >= MAX_SENT_MESSAGES {
                return false;
            }
            self.end_message();
        }
        self.current.extend_from_slice(field);
        true
    }

    fn has_room(&self, len: usize) -> bool {
        self.current.len().saturating_add(len) <= self.max_len
    }

    fn end_message(&mut self) {
        varint::encode_to(u64::try_from(self.current.len()).unwrap_or(u64::MAX), &mut self.out);
        self.out.append(&mut self.current);
        self.written = self.written.saturating_add(1);
        self.max_len = MAX_MESSAGE_LEN;
    }
}

/// Encodes `info` as one message if it is short enough for every peer, otherwise as several.
///
/// rust-libp2p and js-libp2p read only the first. It therefore contains what they need most: the key, the observed
/// address, the versions, and as many addresses and protocols as fit, where neither displaces the other. go-libp2p and
/// Septa join all messages.
pub(super) fn encode(info: &Info) -> Result<(Vec<u8>, Omitted), EncodeError> {
    match info.encode() {
        Ok(message) => return Ok((message, Omitted::default())),
        Err(EncodeError::TooLong { .. }) => {}
        Err(error) => return Err(error),
    }

    let fixed = Info { listen_addrs: Vec::new(), protocols: Vec::new(), signed_peer_record: None, ..info.clone() };
    let fixed = fixed.message()?;
    let len = fixed.len();
    if len > MAX_SENT_MESSAGE_LEN {
        return Err(EncodeError::TooLong { len });
    }

    let mut messages = Messages { out: Vec::new(), current: fixed, max_len: MAX_SENT_MESSAGE_LEN, written: 0 };
    let mut addrs = info.listen_addrs.iter().map(|addr| field(LISTEN_ADDRS, addr.as_bytes())).peekable();
    let mut protocols = info.protocols.iter().map(|name| field(PROTOCOLS, name.as_str().as_bytes())).peekable();

    // Addresses take up at most half of the first message, and more only if the protocols leave room.
    let half = len.midpoint(MAX_SENT_MESSAGE_LEN);
    while let Some(addr) = addrs.next_if(|addr| messages.current.len().saturating_add(addr.len()) <= half) {
        messages.current.extend_from_slice(&addr);
    }
    while let Some(protocol) = protocols.next_if(|protocol| messages.has_room(protocol.len())) {
        messages.current.extend_from_slice(&protocol);
    }
    while let Some(addr) = addrs.next_if(|addr| messages.has_room(addr.len())) {
        messages.current.extend_from_slice(&addr);
    }

    let mut omitted = Omitted::default();
    if let Some(record) = &info.signed_peer_record {
        omitted.signed_peer_record = !messages.push(&field(SIGNED_PEER_RECORD, record));
    }
    for protocol in protocols {
        if !messages.push(&protocol) {
            omitted.protocols = omitted.protocols.saturating_add(1);
        }
    }

    for addr in addrs {
        if !messages.push(&addr) {
            omitted.listen_addrs = omitted.listen_addrs.saturating_add(1);
        }
    }
    messages.end_message();
    Ok((messages.out, omitted))
}

fn field(number: u32, value: &[u8]) -> Vec<u8> {
    let mut field = Vec::new();
    protobuf::Writer::new(&mut field).bytes(number, value);
    field
}
