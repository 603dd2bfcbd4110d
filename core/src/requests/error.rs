//! Errors of requests, and what to do about them.

use alloc::{boxed::Box, format, string::String};
use core::{fmt, time::Duration};

use super::fault::{UNDECODABLE_EXCHANGE, UNDECODABLE_REASON, UNSENDABLE_REASON};
use crate::{
    FormatError, InvalidConfig, PeerId, ProtocolId,
    channel::{
        InvalidChannelName,
        message::{self, TooLong},
    },
    connection::{
        ReadError,
        codes::stream::{DISCARDED, NO_ERROR, PROTOCOL_VIOLATION, RESOURCE_LIMIT, UNDECODABLE, UNSENDABLE},
    },
    machine::{AcceptError, Excess},
    node::DialFailure,
    requests::rpc,
};

/// The protocol cannot be served.
#[derive(Clone, PartialEq, Eq, Debug, thiserror::Error)]
#[non_exhaustive]
pub enum RequestsError {
    /// The name is not valid.
    #[error(transparent)]
    Name(#[from] InvalidChannelName),
    /// The options are not valid.
    #[error("invalid request options: {0}")]
    Config(#[from] InvalidConfig),
    /// The protocol is invalid or already served, or the node was shut down.
    #[error(transparent)]
    Accept(#[from] AcceptError),
}

/// There is no response. [`is_unhandled`](Self::is_unhandled) tells whether it is safe to repeat the request.
#[derive(Clone, PartialEq, Eq, Debug, thiserror::Error)]
#[non_exhaustive]
#[doc(alias = "OutboundFailure")]
pub enum RequestError {
    /// The request was not sent, and never will be.
    #[error("the request to {peer} is too long: {error}; {}", self.advice())]
    TooLong {
        /// The peer.
        peer: PeerId,
        /// The length and the limit.
        error: TooLong,
    },
    /// Too many callers already wait for this peer; see [`Config::max_waiting`](rpc::Config::max_waiting). Nothing
    /// was sent.
    #[error("too many callers are waiting for their turn to send {peer} a request; {}", self.advice())]
    TooManyWaiting {
        /// The peer.
        peer: PeerId,
    },
    /// There are requests to too many peers; see [`RequestOptions::max_peers`](super::RequestOptions::max_peers).
    /// Nothing was sent.
    #[error("the limit of {max} peers with requests in flight is reached")]
    TooManyPeers {
        /// The configured maximum.
        max: usize,
    },
    /// The request is for this node itself, and a node is never connected to itself. Nothing was sent.
    #[error("a node cannot ask itself over {protocol}: {}", self.advice())]
    ToSelf {
        /// The protocol.
        protocol: ProtocolId,
    },
    /// The peer has not connected while the request waited, or has no address, or was disconnected by the application.
    /// Nothing was sent.
    #[error("{peer} is not connected")]
    NotConnected {
        /// The peer.
        peer: PeerId,
    },
    /// The response did not arrive before the deadline. The peer may or may not have acted on the request.
    ///
    /// If this node did not run at the deadline, it has waited up to 0.5 s longer, to read what had arrived.
    #[error("{peer} did not answer in time")]
    TimedOut {
        /// The peer.
        peer: PeerId,
    },
    /// The connection or the stream ended before the response. The peer may or may not have acted on the request.
    #[error("the stream to {peer} was lost before the answer")]
    Lost {
        /// The peer.
        peer: PeerId,
    },
    /// The peer refused the request. Its reason may tell whether it acted on the request. A reset does not, and can
    /// also mean that the peer has no room.
    #[error("{peer} {} the request: {why}", why.verb())]
    Refused {
        /// The peer.
        peer: PeerId,
        /// How the peer refused.
        why: Refusal,
    },
    /// The peer does not support this protocol. It may start to later.
    #[error("{peer} does not serve requests of this protocol; check the name, and that the peer calls serve")]
    Unsupported {
        /// The peer.
        peer: PeerId,
    },
    /// The peer violated the protocol, or its response is too long for this node. Its stream was reset, and it may or
    /// may not have acted on the request.
    #[error("{peer} {}", error.describe())]
    Violation {
        /// The peer.
        peer: PeerId,
        /// The rule that it broke.
        error: Violation,
    },
    /// The requests were closed, or their node has shut down.
    #[error("requests of {protocol} are closed")]
    Closed {
        /// The protocol.
        protocol: ProtocolId,
    },
    /// The latest requests to the peer have timed out, and its [`CircuitBreaker`](super::CircuitBreaker) is open.
    /// Nothing was sent.
    #[error("{peer} has not answered the latest requests; {}", self.advice())]
    CircuitOpen {
        /// The peer.
        peer: PeerId,
        /// Time until a request is sent again.
        retry_in: Duration,
    },
    /// The format cannot express a typed request. Nothing was sent.
    #[error("the request cannot be encoded as {0}")]
    Unencodable(FormatError),
    /// The response does not have the expected type. The peer has acted on the request.
    #[error("the response of {peer} cannot be decoded from {error}")]
    Undecodable {
        /// The peer.
        peer: PeerId,
        /// The cause, such as a missing field.
        error: FormatError,
    },
    /// The request has dialed the peer in vain, or could not dial it. Nothing was sent.
    #[error("{cause}")]
    Unreachable {
        /// The peer.
        peer: PeerId,
        /// Why the dial has failed.
        cause: String,
    },
    /// The peer cannot be connected, for a cause that waiting does not end, such as a denial or a wrong key.
    #[error("cannot connect to {peer}: {cause}")]
    #[non_exhaustive]
    CannotConnect {
        /// The peer.
        peer: PeerId,
        /// The cause, which also decides the [code](Self::code).
        cause: Box<DialFailure>,
        /// Whether the request was already on its way, and the peer has not said that it left it alone.
        is_in_doubt: bool,
    },
    /// The deadline has passed while the request waited at a limit. The peer has not handled it.
    #[error("the request to {peer} was not handled: it has waited at {limit} until its deadline")]
    #[non_exhaustive]
    LimitReached {
        /// The peer.
        peer: PeerId,
        /// The limit, such as "this node's max_pending".
        limit: &'static str,
    },
    /// The peer was still shutting down when the request stopped waiting. It has not handled the request.
    #[error("{peer} is shutting down, and has not handled the request")]
    #[non_exhaustive]
    PeerShuttingDown {
        /// The peer.
        peer: PeerId,
    },
}

impl RequestError {
    /// Whether it is certain that the peer's application has not seen the request, so that it can go to another peer.
    ///
    /// If this is false, the peer may have acted on it.
    pub fn is_unhandled(&self) -> bool {
        match self {
            Self::TooLong { .. }
            | Self::TooManyWaiting { .. }
            | Self::TooManyPeers { .. }
            | Self::ToSelf { .. }
            | Self::NotConnected { .. }
            | Self::Unsupported { .. }
            | Self::CircuitOpen { .. }
            | Self::Unencodable(_)
            | Self::Unreachable { .. }
            | Self::LimitReached { .. }
            | Self::PeerShuttingDown { .. } => true,
            Self::CannotConnect { is_in_doubt, .. } => !is_in_doubt,
            Self::Refused { why: Refusal::Reason(reason), .. } => **reason == *UNDECODABLE_EXCHANGE,
            Self::Refused { why, .. } => why.is_for(Excess::Rate) || why.is_for(Excess::Load),
            Self::TimedOut { .. }
            | Self::Lost { .. }
            | Self::Violation { .. }
            | Self::Closed { .. }
            | Self::Undecodable { .. } => false,
        }
    }

    /// Whether the request has ended because its time was up.
    #[doc(hidden)]
    pub fn is_at_deadline(&self) -> bool {
        matches!(
            self,
            Self::TimedOut { .. }
                | Self::NotConnected { .. }
                | Self::Unreachable { .. }
                | Self::LimitReached { .. }
                | Self::PeerShuttingDown { .. }
        )
    }
}

crate::error_hints!(RequestError {
    Self::TooLong { .. } => TooLong::ADVICE,
    Self::TooManyWaiting { .. } => "send fewer at once: by default, 4096 can wait (`max_waiting` in Rust)",
    Self::ToSelf { .. } => "answer within the program",
    Self::CannotConnect { cause, .. } => cause.hint()?,
    Self::CircuitOpen { retry_in, .. } => format_args!("try again in {retry_in:?}"),
});

crate::error_codes!(RequestError {
    Self::TooLong { .. } => ("too_long", false),
    Self::TooManyWaiting { .. } | Self::TooManyPeers { .. } | Self::LimitReached { .. } => ("limit_reached", true),
    Self::ToSelf { .. } => ("to_self", false),
    Self::NotConnected { .. } | Self::Unreachable { .. } | Self::PeerShuttingDown { .. } => ("not_connected", true),
    Self::CannotConnect { cause, .. } => cause.classify(),
    Self::TimedOut { .. } => ("timed_out", true),
    Self::Lost { .. } | Self::Refused { why: Refusal::Reset(DISCARDED), .. } => ("lost", true),
    Self::Refused { why, .. } if why.is_for(Excess::Rate) => ("rate_limited", true),
    Self::Refused { why, .. } if why.is_for(Excess::Load) => ("overloaded", true),
    Self::Refused { why, .. } if why.is_undecodable() => ("undecodable", false),
    Self::Refused { .. } => ("refused", false),
    Self::Unsupported { .. } => ("unsupported", false),
    Self::Violation { .. } => ("protocol_violation", false),
    Self::Closed { .. } => ("closed", false),
    Self::CircuitOpen { .. } => ("circuit_open", true),
    Self::Unencodable(_) => ("unencodable", false),
    Self::Undecodable { .. } => ("undecodable", false),
});

/// How a peer refused a request.
#[derive(Clone, PartialEq, Eq, Debug)]
#[non_exhaustive]
pub enum Refusal {
    /// With a reason: untrusted text of at most [`MAX_REASON_LEN`](rpc::MAX_REASON_LEN) bytes.
    Reason(Box<str>),
    /// By resetting the request's own stream with this code, which is the only way with
    /// [`exchanges`](super::Requests::exchanges).
    Reset(u32),
}

impl Refusal {
    /// Reads the reset of an exchange. The codes of typed requests stand for reasons.
    pub(super) fn from_reset(code: u32) -> Self {
        match code {
            UNDECODABLE => Self::Reason(UNDECODABLE_EXCHANGE.into()),
            UNSENDABLE => Self::Reason(UNSENDABLE_REASON.into()),
            _ => Self::Reset(code),
        }
    }

    /// Reads the reason that a handler has given.
    ///
    /// It can be that of another server, which the handler has called after acting. So it must differ from the reason
    /// that proves a request unhandled.
    pub(super) fn from_reason(reason: Box<str>) -> Self {
        if *reason == *UNDECODABLE_EXCHANGE {
            return Self::Reason(format!("{reason} (passed on)").into());
        }
        Self::Reason(reason)
    }

    /// Says what the peer has done with the request.
    fn verb(&self) -> &'static str {
        if *self == Self::Reset(DISCARDED) { "has handled" } else { "refused" }
    }

    fn is_undecodable(&self) -> bool {
        matches!(self, Self::Reason(reason) if reason.starts_with(UNDECODABLE_REASON))
    }

    fn is_for(&self, excess: Excess) -> bool {
        match self {
            Self::Reason(reason) => **reason == *excess.reason(),
            Self::Reset(code) => *code == excess.code(),
        }
    }
}

impl fmt::Display for Refusal {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            // Quoted, because the text is untrusted.
            Self::Reason(reason) => write!(f, "{reason:?}"),
            Self::Reset(NO_ERROR) => write!(
                f,
                "{}, as after a refusal, a panic or a shutdown, and may have acted on the request",
                ReadError::Reset(NO_ERROR)
            ),
            Self::Reset(RESOURCE_LIMIT) => write!(
                f,
                "overloaded (code {RESOURCE_LIMIT:#x}): it is at a limit of its handlers, request rate, lag, streams or \
                 memory; try again later"
            ),
            // The only rule that a request of this node can break.
            Self::Reset(PROTOCOL_VIOLATION) => write!(
                f,
                "it is too long for the peer, or has another framing (code {PROTOCOL_VIOLATION:#x}); {}",
                TooLong::ADVICE
            ),
            Self::Reset(code) => ReadError::Reset(*code).fmt(f),
        }
    }
}

/// The rule that a peer broke when answering.
#[derive(Clone, Copy, PartialEq, Eq, Debug, thiserror::Error)]
#[non_exhaustive]
pub enum Violation {
    /// On the stream that all requests share.
    #[error(transparent)]
    Stream(#[from] rpc::Error),
    /// On the request's own stream.
    #[error(transparent)]
    Exchange(#[from] rpc::exchange::Error),
}

impl Violation {
    /// Says what the peer has done. A higher limit of length is a setting of the peer, and no fault.
    fn describe(self) -> String {
        match self {
            Self::Stream(rpc::Error::Message(message::Error::TooLong { max }))
            | Self::Exchange(rpc::exchange::Error::Message(message::Error::TooLong { max })) => {
                format!("has sent a response that is longer than {max} bytes; {}", TooLong::ADVICE)
            }
            _ => format!("broke the protocol: {self}"),
        }
    }
}

/// The response was not sent. The peer is told that there is none.
#[derive(Clone, Copy, PartialEq, Eq, Debug, thiserror::Error)]
#[non_exhaustive]
pub enum RespondError {
    /// The response or reason is too long.
    ///
    /// The limit is [`Config::max_message_len`](rpc::Config::max_message_len) for a response, and
    /// [`MAX_REASON_LEN`](rpc::MAX_REASON_LEN) for a reason.
    #[error(transparent)]
    TooLong(#[from] TooLong),
    /// The response is no longer awaited. The peer has cancelled the request or disconnected, or this end was closed.
    #[error("the peer has cancelled the request or is disconnected")]
    Cancelled,
    /// The format cannot express a typed response.
    #[error("the response cannot be encoded")]
    Unencodable,
}
