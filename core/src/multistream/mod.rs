//! multistream-select 1.0.0: two ends agree on the protocol that runs on a byte stream.
//!
//! The dialer sends a header and proposals. The listener sends a header and, for each proposal, the same name (agreed)
//! or `na` (refused). Both state machines take and return bytes. They know neither sockets nor time, so the caller
//! sets a deadline (10 seconds for a stream is usual).
//!
//! # Driving
//!
//! * [`Dialer`] has output at once; [`Listener`] only after it has received input. Take the output with
//!   `poll_transmit` until `wants_transmit` is false. Do so after every outcome: the last message of the negotiation
//!   must be sent before the first byte of the application.
//! * `handle_recv` reads all of `data` unless the negotiation ends within it. One call for each piece received is
//!   enough: there is never a need to call it again with the same bytes. It takes nothing past the last byte of the
//!   negotiation; the rest of `data` belongs to the negotiated protocol.
//! * The result is [`Progress::Agreed`], [`Progress::Unsupported`] or an [`Error`]. It is final: further calls take no
//!   bytes and return it again.
//!
//! # Resource limits
//!
//! At most one message of [`MAX_MESSAGE_LEN`] bytes is buffered, and only if it arrives in pieces. A negotiation has
//! at most [`MAX_PROPOSALS`] proposals and [`MAX_NEGOTIATION_LEN`] bytes. Refusals that are still to be sent are
//! counted, not stored.

mod dialer;
mod foreign;
mod listener;
mod message;
#[cfg(test)]
mod tests;

pub use dialer::{Dialer, InvalidProposals};
pub(crate) use foreign::FirstBytes;
pub use foreign::Foreign;
pub use listener::Listener;

use crate::{MAX_PROTOCOL_ID_LEN, ProtocolId};

/// Longest message that is accepted, in bytes, including its newline but not its length prefix.
///
/// Stops a peer from filling buffers. go-libp2p and js-libp2p have the same limit. Septa sends at most 256 bytes.
pub const MAX_MESSAGE_LEN: usize = 1024;

/// Maximum number of proposals in one negotiation, as dialer or listener.
///
/// Stops a dialer that proposes nonsense until the deadline. The 65th proposal is an error.
pub const MAX_PROPOSALS: usize = 64;

/// Maximum number of bytes that one negotiation can receive, including lengths and headers.
///
/// Stops a dialer that proposes long names, but has room for the header and [`MAX_PROPOSALS`] of the longest valid
/// names. A message that would exceed it is refused as soon as its length is known.
pub const MAX_NEGOTIATION_LEN: usize = 20 + MAX_PROPOSALS * (2 + MAX_PROTOCOL_ID_LEN + 1);

/// The progress of a negotiation.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum Progress {
    /// The negotiation continues; more input is needed.
    Pending,
    /// Both ends have agreed. Unread input belongs to this protocol.
    Agreed(ProtocolId),
    /// The ends have no protocol in common. This is not a violation, but the stream is unusable.
    Unsupported,
}

/// A violation of multistream-select by the remote.
///
/// The negotiation has failed, and every later input returns the same error. Earlier output can still be polled but
/// need not be sent.
#[derive(Clone, Copy, PartialEq, Eq, Debug, thiserror::Error)]
#[non_exhaustive]
pub enum Error {
    /// A message has length 0; even an empty text has its newline.
    #[error("a negotiation message has length zero")]
    EmptyMessage,
    /// A message is longer than [`MAX_MESSAGE_LEN`].
    #[error("a negotiation message is longer than 1024 bytes")]
    MessageTooLong,
    /// The length of a message is written in more than two bytes.
    #[error("the length of a negotiation message is written in more than two bytes")]
    LengthTooLong,
    /// The length of a message is written in two bytes where one is enough.
    #[error("the length of a negotiation message is not in its shortest form")]
    LengthNotMinimal,
    /// A message does not end with a newline.
    #[error("a negotiation message does not end with a newline")]
    MissingNewline,
    /// The text of a message is not UTF-8.
    #[error("a negotiation message is not UTF-8 text")]
    NotUtf8,
    /// The first message is not the multistream-select header.
    #[error("the remote does not begin with the multistream-select 1.0.0 header")]
    HeaderExpected,
    /// The remote sent the header a second time.
    #[error("the remote sent the multistream-select header twice")]
    HeaderRepeated,
    /// The answer is neither the proposed name nor `na`. A remote that also considers itself the dialer causes this
    /// error, unless it happens to make the same proposal.
    #[error("the remote sent an unexpected answer to a proposal")]
    UnexpectedMessage,
    /// The answer arrived before the proposal was sent.
    #[error("the remote answered a proposal before it was sent")]
    ReplyTooEarly,
    /// The dialer made more than [`MAX_PROPOSALS`] proposals.
    #[error("the remote proposed more than 64 protocols")]
    TooManyProposals,
    /// The negotiation would receive more than [`MAX_NEGOTIATION_LEN`] bytes.
    #[error("the negotiation takes more than {MAX_NEGOTIATION_LEN} bytes")]
    TooManyBytes,
    /// The dialer ended its half before it proposed anything.
    #[error("the remote ended the stream before proposing a protocol")]
    UnexpectedEof,
    /// The first bytes of a transport belong to another protocol. Only connections detect that.
    #[error("{0}")]
    NotLibp2p(Foreign),
}

crate::error_hints!(Error {
    Self::NotLibp2p(foreign) => foreign.hint()?,
});
