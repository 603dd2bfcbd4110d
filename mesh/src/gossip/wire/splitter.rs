//! Reads an RPC of any length, one entry at a time.
//!
//! js-libp2p answers an IWANT with all messages in one RPC. Ids do not tell how long their messages are, so no request
//! is small enough to rule out a long response.

use alloc::vec::Vec;

use septa_core::{machine::Violation, varint};

use super::{field_len, schema};
use crate::gossip::MAX_TOPIC_LEN;

/// Holds at most the start of one entry of the RPC.
#[derive(Default)]
pub(crate) struct Splitter {
    /// The start of a field.
    partial: Vec<u8>,
    /// The number of coming bytes to discard.
    skipping: usize,
    /// The length of the remaining fields of a message that is too long. Only its topic is read.
    within_message: usize,
}

/// The entries that a part of an RPC has completed.
#[derive(Default)]
pub(crate) struct Entries {
    /// In protobuf, any sequence of whole fields is an RPC itself.
    pub(crate) rpc: Vec<u8>,
    /// The topics of the messages that were too long.
    pub(crate) too_long: Vec<Vec<u8>>,
}

impl Splitter {
    pub(crate) fn held(&self) -> usize {
        self.partial.len()
    }

    /// Whether the RPC can end here.
    pub(crate) fn is_between_entries(&self) -> bool {
        self.partial.is_empty() && self.skipping == 0 && self.within_message == 0
    }

    /// Takes the next bytes of the RPC. Entries of more than `max_len` bytes are skipped.
    pub(crate) fn push(&mut self, part: &[u8], max_len: usize) -> Result<Entries, Violation> {
        self.partial.extend_from_slice(part.get(self.skipping..).unwrap_or_default());
        self.skipping = self.skipping.saturating_sub(part.len());
        let mut entries = Entries::default();
        let mut used = 0_usize;
        while let Some(rest) = self.partial.get(used..)
            && let Some(Head { number, value_at, len }) = Head::decode(rest)?
        {
            let mut step = len;
            if self.within_message > 0 {
                if number == u64::from(schema::TOPIC) && len <= field_len(MAX_TOPIC_LEN) {
                    let Some(topic) = rest.get(value_at..len) else { break };
                    entries.too_long.push(topic.into());
                }
                self.within_message = self.within_message.checked_sub(len).ok_or(Violation)?;
            } else if len <= max_len {
                let Some(entry) = rest.get(..len) else { break };
                entries.rpc.extend_from_slice(entry);
            } else if number == u64::from(schema::RPC_MESSAGE) {
                self.within_message = len.saturating_sub(value_at);
                step = value_at;
            }
            used = used.saturating_add(step);
        }

        if used > 0 {
            self.skipping = used.saturating_sub(self.partial.len());
            // A copy gives back the room that a long entry has taken.
            self.partial = self.partial.get(used..).unwrap_or_default().into();
        }
        Ok(entries)
    }
}

/// The start of a protobuf field. Both positions count from its tag.
struct Head {
    number: u64,
    value_at: usize,
    len: usize,
}

impl Head {
    /// Returns `None` if more bytes are needed.
    fn decode(bytes: &[u8]) -> Result<Option<Self>, Violation> {
        let read = |at| varint::decode(bytes.get(at..).unwrap_or_default(), varint::MAX_VALUE).map_err(|_| Violation);
        let Some((tag, tag_len)) = read(0)? else { return Ok(None) };
        let (prefix_len, value_len) = match tag & 7 {
            1 => (0, 8),
            5 => (0, 4),
            wire_type @ (0 | 2) => match read(tag_len)? {
                None => return Ok(None),
                Some((_, len)) if wire_type == 0 => (0, len),
                Some((value, len)) => (len, usize::try_from(value).map_err(|_| Violation)?),
            },
            _ => return Err(Violation),
        };
        let value_at = tag_len.saturating_add(prefix_len);
        Ok(Some(Self { number: tag >> 3, value_at, len: value_at.checked_add(value_len).ok_or(Violation)? }))
    }
}
