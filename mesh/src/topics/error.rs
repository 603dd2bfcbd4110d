//! The errors of a mesh and its topics.

use septa_core::{InvalidConfig, InvalidProtocolId, machine::AcceptError};

use crate::gossip;

/// The mesh or its node was shut down.
#[derive(Clone, Copy, PartialEq, Eq, Debug, thiserror::Error)]
#[error("the mesh or its node was shut down")]
pub struct Closed;

septa_core::error_codes!(Closed {
    _ => ("closed", false),
});

/// Why a mesh was not started.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum StartError {
    /// The settings contradict each other.
    #[error(transparent)]
    Config(#[from] InvalidConfig),
    /// A configured protocol id is too long for a closed group, which adds a prefix.
    #[error(transparent)]
    Protocol(#[from] InvalidProtocolId),
    /// The host already has a mesh, is bare, or has another identity.
    #[error(transparent)]
    Host(#[from] AcceptError),
}

septa_core::error_codes!(StartError {
    Self::Host(AcceptError::Taken { .. }) => ("already_exists", false),
    Self::Host(AcceptError::ShutDown) => ("closed", false),
    Self::Config(_) | Self::Protocol(_) | Self::Host(_) => ("invalid_argument", false),
});

/// Why a topic was not joined.
#[derive(Clone, PartialEq, Eq, Debug, thiserror::Error)]
#[non_exhaustive]
pub enum SubscribeError {
    /// The topic is already joined.
    #[error("already subscribed to this topic; {}", self.advice())]
    AlreadySubscribed,
    /// The name is invalid, or the limit of topics is reached.
    #[error(transparent)]
    Refused(#[from] gossip::SubscribeError),
    /// The mesh or its node was shut down.
    #[error("{}", Closed)]
    Closed,
}

septa_core::error_hints!(SubscribeError {
    Self::AlreadySubscribed => "clone its handle, or drop it first",
    Self::Refused(error) => error.hint()?,
});

septa_core::error_codes!(SubscribeError {
    Self::AlreadySubscribed => ("already_exists", false),
    Self::Refused(error) => error.classify(),
    Self::Closed => ("closed", false),
});

/// Why a message was not published.
#[derive(Clone, PartialEq, Eq, Debug, thiserror::Error)]
#[non_exhaustive]
pub enum PublishError {
    /// The message is too long or a duplicate, or the topic's name is invalid. On a host, queues can be full.
    #[error(transparent)]
    Refused(#[from] gossip::PublishError),
    /// The mesh or its node was shut down.
    #[error("{}", Closed)]
    Closed,
    /// The value of a typed topic cannot be encoded.
    #[error("the message cannot be encoded as {0}")]
    Unencodable(septa_core::FormatError),
}

septa_core::error_hints!(PublishError {
    Self::Refused(error) => error.hint()?,
});

septa_core::error_codes!(PublishError {
    Self::Unencodable(_) => ("unencodable", false),
    Self::Refused(error) => error.classify(),
    Self::Closed => ("closed", false),
});

/// Why no message was returned.
#[derive(Clone, Copy, PartialEq, Eq, Debug, thiserror::Error)]
pub enum RecvError {
    /// This many messages were dropped from the full queue. The next call returns the oldest one that is left.
    #[error("messages dropped because they were not read in time: {0}")]
    Lagged(u64),
    /// The mesh or its node was shut down, and the queue is empty.
    #[error("{}", Closed)]
    Closed,
}

septa_core::error_codes!(RecvError {
    Self::Lagged(_) => ("lagged", true),
    Self::Closed => ("closed", false),
});
