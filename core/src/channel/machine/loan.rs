//! A received message while it is being decoded.

use core::mem;

use bytes::Bytes;
use serde::de::IgnoredAny;

use super::{Codec, Malformed, frames::UNDECLARED};
use crate::{ConnectionId, Format, FormatError, PeerId, channel::inboxes::InboxKey};

/// A message of [`Channel::lend`](super::Channel::lend).
#[derive(Debug)]
#[must_use = "pass it to `end_loan`, or its peer's later messages wait for ever"]
pub struct Loan {
    pub(super) key: InboxKey,
    pub(super) connection: ConnectionId,
    pub(super) body: Bytes,
    pub(super) format: Format,
    /// The code of the format that the sender has named.
    pub(super) declared: u8,
    pub(super) verdict: Verdict,
}

#[derive(Debug)]
pub(super) enum Verdict {
    /// The decoder has not returned.
    None,
    Decoded,
    Malformed(Malformed),
    Undecodable(FormatError),
}

impl Loan {
    /// Returns the sender and the value, or `None` if the message is to be rejected. A plain channel needs no `codec`.
    pub fn decode<T>(
        &mut self,
        codec: Option<&mut Codec>,
        decode: impl Fn(Format, &[u8]) -> Result<T, FormatError>,
    ) -> Option<(PeerId, T)> {
        match self.try_decode(codec, decode) {
            Ok(value) => {
                self.verdict = Verdict::Decoded;
                Some((self.key.peer(), value))
            }
            Err(verdict) => {
                self.verdict = verdict;
                None
            }
        }
    }

    fn try_decode<T>(
        &mut self,
        codec: Option<&mut Codec>,
        decode: impl Fn(Format, &[u8]) -> Result<T, FormatError>,
    ) -> Result<T, Verdict> {
        let mut body = mem::take(&mut self.body);
        if let Some(codec) = codec {
            body = codec.decode(body).map_err(Verdict::Malformed)?;
        }
        if !can_have_format(&body, self.format, self.declared) {
            let advice = "the peer sends in another format; open the channel with the same at both ends";
            return Err(Verdict::Undecodable(self.format.error(advice)));
        }
        decode(self.format, &body).map_err(Verdict::Undecodable)
    }
}

/// Whether a message can be in `format`, although its sender has named the format with the code `declared`.
fn can_have_format(body: &[u8], format: Format, declared: u8) -> bool {
    if declared == UNDECLARED || declared == format.code() {
        return true;
    }
    // Beside its typed messages, a sender can send bytes that it has encoded itself.
    let other = [Format::Cbor, Format::Json].into_iter().find(|other| other.code() == declared);
    other.is_some_and(|other| other.decode::<IgnoredAny>(body).is_err())
}
