//! One error type for all calls: a kind that programs match on, and a cause that people read.

use std::{ffi::CStr, fmt};

use septa_core::{
    ProtocolId,
    channel::{SendError, TrySendError},
    connection::{OpenError, ReadError, RefuseReason, WriteError, codes},
    host::PingError,
    machine::AcceptError,
    node::{DialError, Undelivered, UndeliveredCause},
    opener::{Cause, OpenFailure},
    requests::{Refusal, RequestError, RespondError},
};
use septa_mesh::{
    gossip,
    topics::{PublishError, SubscribeError},
};

/// Replaces the core's advice for a long message, which is also about Rust's types.
const TOO_LONG_ADVICE: &str = "split it, or raise `max_message_len` at both ends";

/// The result of a call.
pub type Result<T> = std::result::Result<T, Error>;

/// The kind of an [`Error`]. The numbers are those of `septa.h`.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum ErrorKind {
    /// Not possible yet; wait for the event.
    Blocked = -1,
    /// An argument is invalid.
    Invalid = -2,
    /// No such socket, lookup, stream, setting or item.
    Unknown = -3,
    /// This node has finished or reset the stream.
    Ended = -4,
    /// The peer reset the stream.
    Reset = -5,
    /// The peer did not agree on the protocol.
    Refused = -6,
    /// The connection has closed, or the peer does not answer.
    Lost = -7,
    /// There is no open connection to the peer; connect first.
    NotConnected = -8,
    /// This node does not admit the connection.
    Denied = -9,
    /// Another thread is using the host.
    Busy = -10,
    /// A bug in Septa has disabled the host; create a new one.
    Broken = -11,
    /// The call is out of order.
    State = -12,
    /// The host was created before fork(); create a new one in the child.
    Forked = -13,
    /// A limit of this node is reached.
    Limit = -14,
    /// The operating system has refused, such as randomness or a port.
    System = -15,
}

impl ErrorKind {
    /// Every kind.
    pub const ALL: &[Self] = &[
        Self::Blocked,
        Self::Invalid,
        Self::Unknown,
        Self::Ended,
        Self::Reset,
        Self::Refused,
        Self::Lost,
        Self::NotConnected,
        Self::Denied,
        Self::Busy,
        Self::Broken,
        Self::State,
        Self::Forked,
        Self::Limit,
        Self::System,
    ];

    /// Describes the kind.
    pub fn text(self) -> &'static CStr {
        match self {
            Self::Blocked => c"not possible yet; wait for the event",
            Self::Invalid => c"an argument is invalid",
            Self::Unknown => c"no such socket, lookup, stream, setting or item",
            Self::Ended => c"this node has finished or reset the stream",
            Self::Reset => c"the peer reset the stream",
            Self::Refused => c"the peer did not agree on the protocol",
            Self::Lost => c"the connection has closed, or the peer does not answer",
            Self::NotConnected => c"there is no open connection to the peer; connect first",
            Self::Denied => c"this node does not admit the connection",
            Self::Busy => c"another thread is using the host",
            Self::Broken => c"a bug in Septa has disabled the host; create a new one",
            Self::State => c"the call is out of order",
            Self::Forked => c"the host was created before fork(); create a new one in the child",
            Self::Limit => c"a limit of this node is reached",
            Self::System => c"the operating system has refused",
        }
    }

    #[cold]
    pub(crate) fn because(self, cause: impl fmt::Display) -> Error {
        Error { cause: Some(cause.to_string().into()), ..self.into() }
    }
}

/// Why a call has failed. A blocked read or write allocates nothing.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Error {
    kind: ErrorKind,
    reset_code: Option<u32>,
    messages: Option<u64>,
    cause: Option<Box<str>>,
    protocol: Option<Box<ProtocolId>>,
    call: FailedCall,
}

/// What a binding needs to choose its exception for a request, or for a stream that was not opened.
#[derive(Clone, Copy, PartialEq, Eq, Default, Debug)]
#[non_exhaustive]
pub struct FailedCall {
    /// Whether the peer's application has certainly not seen the call.
    pub is_unhandled: bool,
    /// Whether the peer was not reached.
    pub is_of_dial: bool,
    /// Whether the call has waited until its deadline.
    pub is_at_deadline: bool,
}

impl Error {
    /// Returns the kind.
    #[inline]
    pub fn kind(&self) -> ErrorKind {
        self.kind
    }

    /// Returns the peer's code if it has reset the stream, before or after agreeing on the protocol.
    #[inline]
    pub fn reset_code(&self) -> Option<u32> {
        self.reset_code
    }

    /// Returns the number of messages if this reports undelivered data. It is 0 if they were not counted.
    pub fn messages(&self) -> Option<u64> {
        self.messages
    }

    /// Whether this reports messages that are still queued, and are sent once the cause has ended.
    pub fn is_queued(&self) -> bool {
        self.messages.is_some() && self.kind != ErrorKind::Lost
    }

    pub(crate) fn undelivered(report: &Undelivered) -> Self {
        let Undelivered { protocol, messages, cause, is_queued, .. } = report;
        let outcome = report.outcome();
        let kind = match (is_queued, cause) {
            (false, _) => ErrorKind::Lost,
            (true, UndeliveredCause::NotConnected) => ErrorKind::NotConnected,
            (true, _) => ErrorKind::Refused,
        };
        let error = match protocol {
            // Programs can take the count from the end of the text.
            Some(protocol) if *messages > 0 => {
                kind.because(format_args!("{cause}; messages on {protocol} that {outcome}: {messages}"))
            }
            _ => kind.because(report),
        };
        error.with_messages(*messages).with_protocol(protocol.clone())
    }

    /// Returns the protocol whose data is lost, if this reports such a loss.
    pub fn protocol(&self) -> Option<&str> {
        self.protocol.as_deref().map(ProtocolId::as_str)
    }

    pub(crate) fn with_protocol(self, protocol: Option<ProtocolId>) -> Self {
        Self { protocol: protocol.map(Box::new), ..self }
    }

    /// Returns the details of a failed call. All are false for any other error.
    pub fn call(&self) -> FailedCall {
        self.call
    }

    pub(crate) fn with_messages(self, messages: u64) -> Self {
        Self { messages: Some(messages), ..self }
    }

    /// Marks the error of a call that has not reached its peer.
    pub(crate) fn of_dial(self) -> Self {
        Self { call: FailedCall { is_unhandled: true, is_of_dial: true, is_at_deadline: false }, ..self }
    }

    fn with_code(self, code: u32) -> Self {
        Self { reset_code: Some(code), ..self }
    }
}

impl fmt::Display for Error {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match &self.cause {
            Some(cause) => f.write_str(cause),
            None => f.write_str(&self.kind.text().to_string_lossy()),
        }
    }
}

impl std::error::Error for Error {}

impl From<ErrorKind> for Error {
    #[inline]
    fn from(kind: ErrorKind) -> Self {
        Self { kind, reset_code: None, messages: None, protocol: None, cause: None, call: FailedCall::default() }
    }
}

impl From<RefuseReason> for Error {
    fn from(reason: RefuseReason) -> Self {
        match reason {
            RefuseReason::Reset(code) => ErrorKind::Refused.because(reason).with_code(code),
            RefuseReason::ResourceLimit => ErrorKind::Limit.because(reason),
            _ => ErrorKind::Refused.because(reason),
        }
    }
}

impl From<ReadError> for Error {
    #[inline]
    fn from(error: ReadError) -> Self {
        match error {
            ReadError::Blocked => ErrorKind::Blocked.into(),
            ReadError::Reset(code) => ErrorKind::Reset.because(error).with_code(code),
            ReadError::ResourceLimit => ErrorKind::Limit.because(error),
            ReadError::Refused(reason) => reason.into(),
            ReadError::Unknown => ErrorKind::Ended.because(error),
            _ => ErrorKind::Lost.because(error),
        }
    }
}

impl From<WriteError> for Error {
    #[inline]
    fn from(error: WriteError) -> Self {
        match error {
            WriteError::Blocked => ErrorKind::Blocked.into(),
            WriteError::Reset(code) => ErrorKind::Reset.because(error).with_code(code),
            WriteError::ResourceLimit => ErrorKind::Limit.because(error),
            WriteError::Refused(reason) => reason.into(),
            WriteError::Finished | WriteError::Unknown => ErrorKind::Ended.because(error),
            _ => ErrorKind::Lost.because(error),
        }
    }
}

impl From<OpenError> for Error {
    fn from(error: OpenError) -> Self {
        match error {
            OpenError::Blocked | OpenError::NotReady => ErrorKind::Blocked.into(),
            OpenError::NotOpen => ErrorKind::NotConnected.into(),
            OpenError::LimitedRelay => ErrorKind::NotConnected.because(error),
            OpenError::InvalidProposals(_) => ErrorKind::Invalid.because(error),
            OpenError::IdsExhausted => ErrorKind::Limit.because(error),
            _ => ErrorKind::Lost.because(error),
        }
    }
}

impl From<PingError> for Error {
    fn from(error: PingError) -> Self {
        match error {
            PingError::Open(error) => error.into(),
            PingError::Refused(_) => ErrorKind::Refused.because(error),
            _ => ErrorKind::Lost.because(error),
        }
    }
}

impl From<DialError> for Error {
    fn from(error: DialError) -> Self {
        match error {
            DialError::NoAddresses | DialError::SelfDial | DialError::OtherPeer { .. } => ErrorKind::Invalid,
            DialError::Full => ErrorKind::Limit,
            _ => ErrorKind::Denied,
        }
        .because(error)
    }
}

impl From<AcceptError> for Error {
    fn from(error: AcceptError) -> Self {
        ErrorKind::Invalid.because(error)
    }
}

impl From<TrySendError> for Error {
    fn from(error: TrySendError) -> Self {
        match error {
            TrySendError::Full { .. } => return ErrorKind::Blocked.into(),
            TrySendError::Failed(SendError::TooLong { peer, channel, error }) => {
                return ErrorKind::Invalid.because(format_args!(
                    "the message for {peer} on the channel {channel} is too long: {error}; {TOO_LONG_ADVICE}"
                ));
            }
            TrySendError::Failed(SendError::ToSelf { .. }) => ErrorKind::Invalid,
            TrySendError::Failed(SendError::Closed { .. }) => ErrorKind::Ended,
            TrySendError::Failed(SendError::PeerGone { .. }) => ErrorKind::Lost,
            _ => ErrorKind::Limit,
        }
        .because(error)
    }
}

impl From<RequestError> for Error {
    fn from(error: RequestError) -> Self {
        let call = FailedCall {
            is_unhandled: error.is_unhandled(),
            is_of_dial: matches!(
                error,
                RequestError::Unreachable { .. }
                    | RequestError::PeerShuttingDown { .. }
                    | RequestError::CannotConnect { is_in_doubt: false, .. }
            ),
            is_at_deadline: error.is_at_deadline(),
        };
        let kind = match error {
            RequestError::Refused { why: Refusal::Reason(reason), .. } => {
                return Self { call, ..ErrorKind::Refused.because(reason.replace(char::is_control, "\u{fffd}")) };
            }
            RequestError::Unsupported { .. } => {
                return Self { call, ..ErrorKind::Refused.because(error).with_code(codes::stream::NEGOTIATION_FAILED) };
            }
            RequestError::Refused { .. } => ErrorKind::Refused,
            RequestError::TooLong { peer, error } => {
                let cause = format!("the request to {peer} is too long: {error}; {TOO_LONG_ADVICE}");
                return Self { call, ..ErrorKind::Invalid.because(cause) };
            }
            RequestError::ToSelf { .. } => ErrorKind::Invalid,
            RequestError::TooManyWaiting { .. } | RequestError::TooManyPeers { .. } => ErrorKind::Limit,
            // Not `Lost`, which means that the peer may have acted.
            RequestError::CircuitOpen { .. } | RequestError::LimitReached { .. } => ErrorKind::Limit,
            RequestError::NotConnected { .. } | RequestError::PeerShuttingDown { .. } => ErrorKind::NotConnected,
            _ if call.is_of_dial => ErrorKind::NotConnected,
            RequestError::Closed { .. } => ErrorKind::Ended,
            _ => ErrorKind::Lost,
        };
        Self { call, ..kind.because(error) }
    }
}

impl From<OpenFailure> for Error {
    fn from(failure: OpenFailure) -> Self {
        match failure.cause {
            Cause::Refused(reason @ RefuseReason::Reset(codes::stream::NOT_HANDLED)) => {
                Self { call: FailedCall { is_unhandled: true, ..FailedCall::default() }, ..reason.into() }
            }
            Cause::Refused(reason) => reason.into(),
            Cause::Lost(_) => ErrorKind::Lost.because(failure),
            Cause::Closed => ErrorKind::Ended.because(failure),
            Cause::Unreached(_) | Cause::NotDialed => ErrorKind::NotConnected.because(failure).of_dial(),
        }
    }
}

impl From<RespondError> for Error {
    fn from(error: RespondError) -> Self {
        if let RespondError::TooLong(_) = error { ErrorKind::Limit } else { ErrorKind::Lost }.because(error)
    }
}

impl From<SubscribeError> for Error {
    fn from(error: SubscribeError) -> Self {
        match error {
            SubscribeError::Refused(gossip::SubscribeError::TooManyTopics { limit }) => {
                ErrorKind::Limit.because(format_args!("a node can join at most {limit} topics; leave one first"))
            }
            SubscribeError::Closed => ErrorKind::Denied.because(error),
            _ => ErrorKind::Invalid.because(error),
        }
    }
}

impl From<PublishError> for Error {
    fn from(error: PublishError) -> Self {
        match error {
            PublishError::Refused(gossip::PublishError::QueuesFull) => ErrorKind::Blocked.into(),
            // The error names Rust's `max_message_len`. The setting of that name here does not apply to topics.
            PublishError::Refused(gossip::PublishError::TooLong { len, limit }) => {
                let cause = format!("the message has {len} bytes, and a topic takes at most {limit}; split it");
                ErrorKind::Invalid.because(cause)
            }
            PublishError::Closed => ErrorKind::Ended.because(error),
            _ => ErrorKind::Invalid.because(error),
        }
    }
}
