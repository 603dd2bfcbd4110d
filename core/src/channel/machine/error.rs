//! Errors of channels, and what to do about them.

use core::time::Duration;

use crate::{
    FormatError, InvalidConfig, PeerId, ProtocolId,
    channel::{InvalidChannelName, message::TooLong},
    machine::AcceptError,
};

/// The channel was not opened.
#[derive(Clone, PartialEq, Eq, Debug, thiserror::Error)]
#[non_exhaustive]
pub enum ChannelError {
    /// The name is not valid.
    #[error(transparent)]
    Name(#[from] InvalidChannelName),
    /// The options are not valid.
    #[error("invalid channel options: {0}")]
    Config(#[from] InvalidConfig),
    /// This option is zero, which would let no message pass.
    #[error("invalid channel options: {name} must not be zero")]
    Zero {
        /// The field of the [`ChannelOptions`](super::ChannelOptions).
        name: &'static str,
    },
    /// The channel is open already, or the node was shut down.
    #[error(transparent)]
    Accept(#[from] AcceptError),
    /// Only named channels can be compressed: this one has a third-party protocol.
    #[cfg(feature = "zstd")]
    #[error("only named channels can be compressed")]
    ForeignCompression,
}

/// The message was not sent.
#[derive(Clone, PartialEq, Eq, Debug, thiserror::Error)]
#[non_exhaustive]
pub enum SendError {
    /// The message will never be accepted: split it, or open a separate stream for it.
    #[error("the message for {peer} on the channel {channel} is too long: {error}; {}", self.advice())]
    TooLong {
        /// The intended receiver.
        peer: PeerId,
        /// The channel.
        channel: ProtocolId,
        /// The length and the limit.
        error: TooLong,
    },
    /// Too many senders already wait for this peer; see
    /// [`Config::max_waiting`](crate::channel::Config::max_waiting).
    #[error("too many senders are waiting for room in the queue for {peer} on the channel {channel}")]
    TooManyWaiting {
        /// The intended receiver.
        peer: PeerId,
        /// The channel.
        channel: ProtocolId,
    },
    /// Messages are queued for too many peers; see [`ChannelOptions::max_peers`](super::ChannelOptions::max_peers).
    #[error("the limit of {max} peers with queued messages on the channel {channel} is reached")]
    TooManyPeers {
        /// The channel.
        channel: ProtocolId,
        /// The configured maximum.
        max: usize,
    },
    /// The peer was not connected for too long; see [`ChannelOptions::keep`](super::ChannelOptions::keep). The messages
    /// queued for it were dropped.
    #[error("{peer} was not connected for {kept:?}: the messages queued for it on the channel {channel} were dropped")]
    PeerGone {
        /// The intended receiver.
        peer: PeerId,
        /// The channel.
        channel: ProtocolId,
        /// How long messages are kept.
        kept: Duration,
    },
    /// The message is for this node itself, and a node is never connected to itself.
    #[error("a node cannot send to itself on the channel {channel}: {}", self.advice())]
    ToSelf {
        /// The channel.
        channel: ProtocolId,
    },
    /// The channel was closed, or its node has shut down.
    #[error("the channel {channel} is closed")]
    Closed {
        /// The channel.
        channel: ProtocolId,
    },
    /// The format of a typed channel cannot express the message.
    #[error("the message cannot be encoded as {0}")]
    Unencodable(FormatError),
}

crate::error_hints!(SendError {
    Self::TooLong { .. } => TooLong::ADVICE,
    Self::ToSelf { .. } => "pass the message on within the program",
});

/// The message was not queued.
#[derive(Clone, PartialEq, Eq, Debug, thiserror::Error)]
#[non_exhaustive]
pub enum TrySendError {
    /// The queue is full: wait until the peer has read some of it.
    #[error("the queue for {peer} on the channel {channel} is full; {}", self.advice())]
    Full {
        /// The intended receiver.
        peer: PeerId,
        /// The channel.
        channel: ProtocolId,
    },
    /// Waiting would not help.
    #[error(transparent)]
    Failed(#[from] SendError),
}

crate::error_hints!(TrySendError {
    Self::Full { .. } => "wait, or raise the high watermark",
    Self::Failed(error) => error.hint()?,
});

crate::error_codes!(SendError {
    Self::TooLong { .. } => ("too_long", false),
    Self::TooManyWaiting { .. } | Self::TooManyPeers { .. } => ("limit_reached", true),
    Self::PeerGone { .. } => ("not_connected", true),
    Self::ToSelf { .. } => ("to_self", false),
    Self::Closed { .. } => ("closed", false),
    Self::Unencodable(_) => ("unencodable", false),
});

crate::error_codes!(TrySendError {
    Self::Full { .. } => ("blocked", true),
    Self::Failed(error) => error.classify(),
});
