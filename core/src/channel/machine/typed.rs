//! Sends and receives messages that are serde types.

use serde::{
    Serialize,
    de::{DeserializeOwned, IgnoredAny},
};

use super::{Channel, Malformed, SendError, TrySendError, frames::UNDECLARED};
use crate::{
    ConnectionId, Format, FormatError, PeerId,
    channel::{
        Pushed,
        inboxes::{Delivery, InboxKey},
    },
};

/// Number of undecodable messages between two rounds after which each connection gets only one report. Stops a peer
/// that sends only such messages from filling memory with errors.
const MAX_PENDING_REPORTS: usize = 64;

impl Channel {
    /// Works like [`try_send`](Self::try_send), and encodes the message.
    ///
    /// # Errors
    /// See [`TrySendError`]. Nothing was sent.
    pub fn try_send_as(
        &mut self,
        format: Format,
        peer: PeerId,
        message: &(impl Serialize + ?Sized),
    ) -> Result<Pushed, TrySendError> {
        let body = format.encode(message).map_err(SendError::Unencodable)?;
        self.declare_format(format);
        self.try_send(peer, body)
    }

    /// Works like [`recv`](Self::recv), and decodes the message.
    ///
    /// A message that is not a `T`, or was sent in another format, is skipped. This node reports
    /// [`Undecodable`](crate::node::Event::Undecodable). The sender's node reports
    /// [`Undelivered`](crate::node::Event::Undelivered), and [hands the message back](Self::take_returned). A sender
    /// with an older release also gets back the other messages that it has in flight. In a protocol without
    /// acknowledgements, the format is not checked and the sender is not told.
    ///
    /// It skips [`Received::Lost`](super::Received::Lost), because `Undelivered` reports each loss.
    pub fn recv_as<T: DeserializeOwned>(&mut self, format: Format) -> Option<(PeerId, T)> {
        self.recv_with(format, Format::decode)
    }

    /// Works like [`recv_as`](Self::recv_as), for a scheduler that catches a panic of `decode`.
    #[doc(hidden)]
    pub fn recv_with<T>(
        &mut self,
        format: Format,
        decode: impl Fn(Format, &[u8]) -> Result<T, FormatError>,
    ) -> Option<(PeerId, T)> {
        loop {
            let Delivery::Message { key, connection, message } = self.recv_encoded()? else { continue };
            let body = match self.codec.decode(message.body) {
                Ok(body) => body,
                Err(malformed) => {
                    self.reject(&key, connection, &malformed);
                    continue;
                }
            };

            let mut taken = Taken { channel: self, key, connection, format, is_decoded: false, error: None };
            let declared = taken.channel.streams.declared_format(&key);
            let decoded = if can_have_format(&body, format, declared) {
                decode(format, &body)
            } else {
                Err(format.error("the peer sends in another format; open the channel with the same at both ends"))
            };
            taken.is_decoded = decoded.is_ok();
            match decoded {
                Ok(value) => return Some((key.peer(), value)),
                Err(error) => taken.error = Some(error),
            }
        }
    }

    /// Tells the receivers the format, unless the application sends in several.
    #[doc(hidden)]
    pub fn declare_format(&mut self, format: Format) {
        let is_only_one = self.setup.format.is_none_or(|known| known == format.code());
        self.setup.format = Some(if is_only_one { format.code() } else { UNDECLARED });
    }

    fn reject_undecodable(&mut self, key: &InboxKey, connection: ConnectionId, error: FormatError) {
        if !self.streams.reject_last(key) {
            self.reject(key, connection, &Malformed { is_too_long: false });
        }

        let number = if self.setup.is_bounded { 0 } else { self.undecodable.len().min(MAX_PENDING_REPORTS) };
        self.undecodable.insert((number, key.peer(), connection), error);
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

/// A message that is being decoded. Its drop rejects it, so that not even a panic lets it be acknowledged.
struct Taken<'a> {
    channel: &'a mut Channel,
    key: InboxKey,
    connection: ConnectionId,
    format: Format,
    is_decoded: bool,
    error: Option<FormatError>,
}

impl Drop for Taken<'_> {
    fn drop(&mut self) {
        if !self.is_decoded {
            let error = self.error.take().unwrap_or_else(|| self.format.error_of_panic());
            self.channel.reject_undecodable(&self.key, self.connection, error);
        }
    }
}
