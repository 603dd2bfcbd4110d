//! Sends and receives messages that are serde types.

use core::mem;

use serde::{Serialize, de::DeserializeOwned};

use super::{
    Channel, Malformed, SendError, TrySendError,
    frames::UNDECLARED,
    loan::{Loan, Verdict},
};
use crate::{
    Format, PeerId,
    channel::{Pushed, inboxes::Delivery},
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
    /// [`Undelivered`](crate::node::Event::Undelivered), and [hands the message back](Self::take_returned). In a protocol
    /// without acknowledgements, the format is not checked and the sender is not told.
    ///
    /// It skips [`Received::Lost`](super::Received::Lost), because `Undelivered` reports each loss.
    pub fn recv_as<T: DeserializeOwned>(&mut self, format: Format) -> Option<(PeerId, T)> {
        loop {
            let mut taken = Taken { loan: self.take_next(format)?, channel: self };
            if let Some(decoded) = taken.loan.decode(Some(&mut taken.channel.codec), Format::decode) {
                return Some(decoded);
            }
        }
    }

    /// Tells the receivers the format, unless the application sends in several.
    #[doc(hidden)]
    pub fn declare_format(&mut self, format: Format) {
        let is_only_one = self.setup.format.is_none_or(|known| known == format.code());
        self.setup.format = Some(if is_only_one { format.code() } else { UNDECLARED });
    }

    fn take_next(&mut self, format: Format) -> Option<Loan> {
        loop {
            if let Delivery::Message { key, connection, message } = self.recv_encoded()? {
                let declared = self.streams.declared_format(&key);
                return Some(Loan { key, connection, body: message.body, format, declared, verdict: Verdict::None });
            }
        }
    }

    fn reject_unless_decoded(&mut self, loan: &mut Loan) {
        let Loan { key, connection, .. } = *loan;
        let error = match mem::replace(&mut loan.verdict, Verdict::None) {
            Verdict::Decoded => return,
            Verdict::Malformed(malformed) => return self.reject(&key, connection, &malformed),
            Verdict::Undecodable(error) => error,
            Verdict::None => loan.format.error_of_panic(),
        };
        if !self.streams.reject_last(&key) {
            self.reject(&key, connection, &Malformed { is_too_long: false });
        }

        let number = if self.setup.is_bounded { 0 } else { self.undecodable.len().min(MAX_PENDING_REPORTS) };
        self.undecodable.insert((number, key.peer(), connection), error);
    }
}

/// For a scheduler that decodes without holding a lock.
#[doc(hidden)]
impl Channel {
    /// Takes the next message without acknowledging it. Until the loan ends, only other peers' messages can be taken.
    pub fn lend(&mut self, format: Format) -> Option<Loan> {
        let loan = self.take_next(format)?;
        self.streams.inboxes.lend(loan.key);
        Some(loan)
    }

    /// Acknowledges a message that was decoded, and rejects any other.
    pub fn end_loan(&mut self, mut loan: Loan) {
        self.streams.inboxes.end_loan(&loan.key, &mut self.streams.readers);
        self.reject_unless_decoded(&mut loan);
    }
}

/// A message that is being decoded. Its drop rejects it, so that not even a panic lets it be acknowledged.
struct Taken<'a> {
    loan: Loan,
    channel: &'a mut Channel,
}

impl Drop for Taken<'_> {
    fn drop(&mut self) {
        self.channel.reject_unless_decoded(&mut self.loan);
    }
}
