//! The layout of a record (RFC 8446, section 5.2), and sealing it in place.
//!
//! ```text
//! 23 | 3 3 | length | content | content type | zeros | tag
//! ```
//!
//! The first five bytes are the header. The rest before the tag is encrypted. This end never pads with zeros.

use super::keys::{CipherSuite, TrafficKey, TrafficSecret};
use crate::{
    crypto::{Provider, TAG_LEN},
    sync::Arc,
};

pub(crate) const HEADER_LEN: usize = 5;
/// Bytes that a record adds to its content: header, content type and tag.
pub(crate) const OVERHEAD: usize = HEADER_LEN + 1 + TAG_LEN;
/// Maximum length of a record's content.
pub(crate) const MAX_PLAINTEXT: usize = 1 << 14;

// Content types.
pub(super) const CHANGE_CIPHER_SPEC: u8 = 20;
pub(super) const ALERT: u8 = 21;
pub(super) const HANDSHAKE: u8 = 22;
pub(super) const APPLICATION_DATA: u8 = 23;

// Types of the handshake messages that can follow the handshake.
pub(super) const NEW_SESSION_TICKET: u8 = 4;
pub(super) const KEY_UPDATE: u8 = 24;

/// Length of the first record of `data` including its header, if the header is complete.
pub(crate) fn record_len(data: &[u8]) -> Option<usize> {
    let [_, _, _, high, low] = *data.first_chunk()?;
    Some(usize::from(u16::from_be_bytes([high, low])).saturating_add(HEADER_LEN))
}

/// Completes a record around the `len` bytes of content in `out`, and returns its length; 0 if it does not fit.
pub(super) fn lay_out(out: &mut [u8], content_type: u8, len: usize) -> usize {
    let total = len.saturating_add(OVERHEAD);
    let Some((header, body)) = out.get_mut(..total).and_then(<[u8]>::split_first_chunk_mut) else { return 0 };
    let (Ok(body_len), Some(after_content)) = (u16::try_from(body.len()), body.get_mut(len)) else { return 0 };
    *after_content = content_type;
    let [high, low] = body_len.to_be_bytes();
    *header = [APPLICATION_DATA, 3, 3, high, low];
    total
}

/// Notes in the header of an opened record how many bytes of application data it holds. The version has no other use.
pub(super) fn note_content_len(header: &mut [u8; HEADER_LEN], len: usize) {
    [header[1], header[2]] = u16::try_from(len).unwrap_or(0).to_be_bytes();
}

/// The application data of a record that was opened in place. Empty if the record holds something else.
pub(crate) fn opened_content(record: &[u8]) -> Option<&[u8]> {
    let (&[_, high, low, _, _], body) = record.split_first_chunk()?;
    body.get(..usize::from(u16::from_be_bytes([high, low])))
}

/// Encrypts the records that a [`Framer`](super::Framer) has laid out. Shares no state with it or with the opener.
#[derive(Debug)]
pub(crate) struct Sealer(TrafficKey);

impl Sealer {
    pub(crate) fn new(provider: Arc<dyn Provider>, suite: CipherSuite, secret: TrafficSecret) -> Self {
        Self(TrafficKey::new(provider, suite, secret))
    }

    pub(crate) fn rest(&mut self) {
        self.0.rest();
    }

    /// Seals one record in place. `None` if the key has no nonce left, or `record` is shorter than any record.
    pub(crate) fn seal(&mut self, record: &mut [u8]) -> Option<()> {
        let (header, body) = record.split_first_chunk_mut::<HEADER_LEN>()?;
        let (inner, tag) = body.split_last_chunk_mut()?;
        // The only handshake message that this end frames is a KeyUpdate.
        let is_last_of_key = inner.last() == Some(&HANDSHAKE);
        let (key, nonce) = self.0.next()?;
        *tag = key.seal_in_place(&nonce, header, inner);
        if is_last_of_key {
            self.0.update();
        }
        Some(())
    }
}
