//! Opens incoming records in place, and handles those that carry no data.

use alloc::boxed::Box;
use core::mem;

use super::{
    Alert, Error,
    keys::{CipherSuite, TrafficKey, TrafficSecret},
    record::{
        ALERT, APPLICATION_DATA, HANDSHAKE, HEADER_LEN, KEY_UPDATE, MAX_PLAINTEXT, NEW_SESSION_TICKET, OVERHEAD,
        note_content_len, record_len,
    },
};
use crate::{Role, crypto::Provider, sync::Arc};

/// Most records in a row that carry no data: empty ones, session tickets and key updates. Stops a peer from keeping
/// this end busy with records that Yamux and its flood limits never see.
pub const MAX_RECORDS_WITHOUT_DATA: u8 = 32;

/// Type and 24-bit length of a handshake message.
const MESSAGE_HEADER_LEN: usize = 4;

/// What a record held. [`opened_content`](super::opened_content) returns its data.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum Content {
    /// Data, or something that needs no reaction.
    Ordinary,
    /// A KeyUpdate that asks this end to renew its sending key, too.
    UpdateRequest,
    /// `close_notify`, or any record after it. Those are ignored (RFC 8446, section 6.1).
    End,
}

/// Decrypts incoming records.
///
/// After an error or `close_notify` the key is wiped, and every call has the same result.
#[derive(Debug)]
pub(crate) struct Opener(Result<Open, Option<Box<Error>>>);

#[derive(Debug)]
struct Open {
    key: TrafficKey,
    role: Role,
    without_data: u8,
    message: Message,
}

/// Progress in a handshake message, which can span records. None is stored.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
enum Message {
    /// The first `len` bytes of its header, as a number.
    Header { len: u8, bytes: u32 },
    /// Bytes to skip. Sessions are never resumed.
    Ticket { left: u32 },
    /// The one byte of a KeyUpdate is next.
    KeyUpdate,
}

const NO_MESSAGE: Message = Message::Header { len: 0, bytes: 0 };

impl Opener {
    /// Creates the opener of the end that has `role`.
    pub(crate) fn new(provider: Arc<dyn Provider>, suite: CipherSuite, secret: TrafficSecret, role: Role) -> Self {
        Self(Ok(Open { key: TrafficKey::new(provider, suite, secret), role, without_data: 0, message: NO_MESSAGE }))
    }

    pub(crate) fn rest(&mut self) {
        if let Ok(open) = &mut self.0 {
            open.key.rest();
        }
    }

    /// Whether `start`, the beginning of a record, is worth buffering. If not, [`open`](Self::open) ends the input.
    pub(crate) fn awaits(&self, start: &[u8]) -> bool {
        self.0.is_ok() && is_plausible(start)
    }

    /// Opens one whole record in place.
    pub(crate) fn open(&mut self, record: &mut [u8]) -> Result<Content, Error> {
        let outcome = match &mut self.0 {
            Ok(open) => open.open(record),
            Err(None) => return Ok(Content::End),
            Err(Some(error)) => return Err(Error::clone(error)),
        };
        match &outcome {
            Ok(Content::End) => self.0 = Err(None),
            Err(error) => self.0 = Err(Some(Box::new(error.clone()))),
            Ok(_) => {}
        }
        outcome
    }
}

/// Whether the header is valid, as far as it has arrived. Both suites expand a record by exactly [`OVERHEAD`], and
/// padding counts as content (RFC 8446, section 5.4).
fn is_plausible(start: &[u8]) -> bool {
    start.first().is_none_or(|outer_type| *outer_type == APPLICATION_DATA)
        && record_len(start).is_none_or(|len| (OVERHEAD..=MAX_PLAINTEXT + OVERHEAD).contains(&len))
}

impl Open {
    fn open(&mut self, record: &mut [u8]) -> Result<Content, Error> {
        if !is_plausible(record) {
            return Err(Error::InvalidRecord);
        }
        let (header, body) = record.split_first_chunk_mut::<HEADER_LEN>().ok_or(Error::InvalidRecord)?;
        let (inner, tag) = body.split_last_chunk_mut().ok_or(Error::InvalidRecord)?;
        let (key, nonce) = self.key.next().ok_or(Error::Decrypt)?;
        key.open_in_place(&nonce, header, inner, tag).map_err(|_| Error::Decrypt)?;

        let len = inner.iter().rposition(|byte| *byte != 0).ok_or(Error::UnexpectedMessage)?;
        let Some((content, [content_type, ..])) = inner.split_at_checked(len) else {
            return Err(Error::UnexpectedMessage);
        };
        // Nothing can come between the parts of a handshake message (RFC 8446, section 5.1).
        if *content_type != HANDSHAKE && self.message != NO_MESSAGE {
            return Err(Error::UnexpectedMessage);
        }
        let data_len = if *content_type == APPLICATION_DATA { len } else { 0 };
        note_content_len(header, data_len);
        if data_len > 0 {
            self.without_data = 0;
            return Ok(Content::Ordinary);
        }
        self.without_data(*content_type, content)
    }

    #[cold]
    fn without_data(&mut self, content_type: u8, content: &[u8]) -> Result<Content, Error> {
        let found = match (content_type, content) {
            (APPLICATION_DATA, _) => Content::Ordinary,
            (HANDSHAKE, [_, ..]) => self.handshake_messages(content)?,
            // The level of an alert means nothing in TLS 1.3.
            (ALERT, &[_, description]) => match Alert(description) {
                Alert::CLOSE_NOTIFY => return Ok(Content::End),
                Alert::USER_CANCELED => Content::Ordinary,
                fatal => return Err(fatal.into()),
            },
            _ => return Err(Error::UnexpectedMessage),
        };
        self.without_data = self.without_data.saturating_add(1);
        if self.without_data > MAX_RECORDS_WITHOUT_DATA { Err(Error::Flood) } else { Ok(found) }
    }

    fn handshake_messages(&mut self, mut rest: &[u8]) -> Result<Content, Error> {
        while let Some((&first, others)) = rest.split_first() {
            (self.message, rest) = match mem::replace(&mut self.message, NO_MESSAGE) {
                Message::Header { len, bytes } => (self.after_header_byte(len, bytes << 8 | u32::from(first))?, others),
                Message::Ticket { left } => {
                    let skipped = u32::try_from(rest.len()).map_or(left, |len| len.min(left));
                    let behind = usize::try_from(skipped).ok().and_then(|skipped| rest.get(skipped..));
                    (ticket(left.saturating_sub(skipped)), behind.unwrap_or_default())
                }
                // Whatever followed in this record would be under the old key (RFC 8446, section 5.1).
                Message::KeyUpdate if first > 1 || !others.is_empty() => return Err(Error::UnexpectedMessage),
                Message::KeyUpdate => {
                    self.key.update();
                    return Ok(if first == 1 { Content::UpdateRequest } else { Content::Ordinary });
                }
            };
        }
        Ok(Content::Ordinary)
    }

    /// `bytes` holds the header so far, of which `known` bytes had arrived before the last one.
    fn after_header_byte(&self, known: u8, bytes: u32) -> Result<Message, Error> {
        let len = known.saturating_add(1);
        match (bytes.to_be_bytes(), bytes & 0x00ff_ffff) {
            _ if usize::from(len) < MESSAGE_HEADER_LEN => Ok(Message::Header { len, bytes }),
            ([KEY_UPDATE, ..], 1) => Ok(Message::KeyUpdate),
            ([NEW_SESSION_TICKET, ..], len) if self.role == Role::Dialer => Ok(ticket(len)),
            _ => Err(Error::UnexpectedMessage),
        }
    }
}

fn ticket(left: u32) -> Message {
    if left == 0 { NO_MESSAGE } else { Message::Ticket { left } }
}
