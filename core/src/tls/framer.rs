//! Lays out outgoing records, and decides when the sending key is renewed.

use super::{
    Alert, MAX_RECORDS_PER_KEY,
    record::{ALERT, APPLICATION_DATA, HANDSHAKE, HEADER_LEN, KEY_UPDATE, lay_out},
};

/// A KeyUpdate of one byte, `update_not_requested`: each end renews its own key (RFC 8446, section 4.6.3).
const OUR_KEY_UPDATE: [u8; 5] = [KEY_UPDATE, 0, 0, 1, 0];
/// The level that peers expect with `close_notify`.
const WARNING: u8 = 1;

/// The connection's half of sending. The [`Sealer`](super::Sealer) changes its key when it seals a KeyUpdate.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Framer {
    /// Records of data that the current key can still seal.
    records_left: u32,
    has_closed: bool,
}

impl Framer {
    pub(crate) fn new(records_per_key: u32) -> Self {
        Self { records_left: records_per_key.clamp(1, MAX_RECORDS_PER_KEY), has_closed: false }
    }

    /// Handles the peer's request for a KeyUpdate. It is answered before the next data, so that many requests cost one
    /// answer.
    pub(crate) fn request_update(&mut self) {
        self.records_left = 0;
    }

    /// Whether a [KeyUpdate](Self::key_update) must precede the next data.
    pub(crate) fn is_update_due(self) -> bool {
        self.records_left == 0
    }

    /// Whether [`close_notify`](Self::close_notify) was framed.
    pub(crate) fn has_closed(self) -> bool {
        self.has_closed
    }

    /// Completes a record around the `len` bytes that follow the header in `out`, and returns its length.
    pub(crate) fn data(&mut self, out: &mut [u8], len: usize) -> usize {
        self.records_left = self.records_left.saturating_sub(1);
        lay_out(out, APPLICATION_DATA, len)
    }

    /// Lays out a KeyUpdate and returns its length; 0 if it does not fit.
    pub(crate) fn key_update(&mut self, out: &mut [u8], records_per_key: u32) -> usize {
        let len = message(out, HANDSHAKE, &OUR_KEY_UPDATE);
        if len > 0 {
            *self = Self::new(records_per_key);
        }
        len
    }

    /// Lays out the last record and returns its length; 0 if it does not fit.
    pub(crate) fn close_notify(&mut self, out: &mut [u8]) -> usize {
        let len = message(out, ALERT, &[WARNING, Alert::CLOSE_NOTIFY.0]);
        self.has_closed = len > 0;
        len
    }
}

fn message(out: &mut [u8], content_type: u8, content: &[u8]) -> usize {
    let Some(room) = out.get_mut(HEADER_LEN..HEADER_LEN.saturating_add(content.len())) else { return 0 };
    room.copy_from_slice(content);
    lay_out(out, content_type, content.len())
}
