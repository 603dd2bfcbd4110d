//! Why a command has failed. A failed command changes nothing.

use super::MAX_TOPIC_LEN;
use septa_core::{InvalidConfig, validation};

/// Returns the error for settings that break `rule`.
pub(super) fn invalid(rule: &str) -> InvalidConfig {
    validation::invalid(format_args!("invalid gossip settings: {rule}"))
}

/// Why a topic was not joined.
#[derive(Clone, Copy, PartialEq, Eq, Debug, thiserror::Error)]
#[non_exhaustive]
pub enum SubscribeError {
    /// The name is empty or longer than [`MAX_TOPIC_LEN`].
    #[error("a topic's name must have 1 to {MAX_TOPIC_LEN} bytes")]
    InvalidTopic,
    /// The node has joined [`Config::max_topics`](super::Config::max_topics) topics.
    #[error("the limit of {limit} topics is reached (`max_topics`); {}", self.advice())]
    TooManyTopics {
        /// The configured maximum.
        limit: usize,
    },
}

septa_core::error_hints!(SubscribeError {
    Self::TooManyTopics { .. } => "leave a topic first",
});

septa_core::error_codes!(SubscribeError {
    Self::InvalidTopic => ("invalid_argument", false),
    Self::TooManyTopics { .. } => ("limit_reached", false),
});

/// Why a message was not published.
#[derive(Clone, Copy, PartialEq, Eq, Debug, thiserror::Error)]
#[non_exhaustive]
pub enum PublishError {
    /// The topic's name is empty or longer than [`MAX_TOPIC_LEN`].
    #[error("a topic's name must have 1 to {MAX_TOPIC_LEN} bytes")]
    InvalidTopic,
    /// The data is longer than [`Config::max_message_len`](super::Config::max_message_len).
    #[error("the message has {len} bytes, and the limit is {limit} (`max_message_len`)")]
    TooLong {
        /// The length of the data.
        len: usize,
        /// The configured maximum.
        limit: usize,
    },
    /// A recent message has the same id, so peers would drop this one. Only happens with ids made from the content.
    #[error("a message with the same id was seen within `seen_time`; {}", self.advice())]
    Duplicate,
    /// No subscriber's queue has room, or the topic's rate for authors is used up; see
    /// [`Gossip::can_publish`](super::Gossip::can_publish).
    #[error(
        "every subscriber's queue is full (`max_queue_messages`, `max_queue_bytes`), or the `author_rate` is used up; \
         {}",
        self.advice()
    )]
    QueuesFull,
}

septa_core::error_hints!(PublishError {
    Self::Duplicate => "make the data differ, for example by a counter",
    Self::QueuesFull => "try again later",
});

septa_core::error_codes!(PublishError {
    Self::InvalidTopic => ("invalid_argument", false),
    Self::TooLong { .. } => ("too_long", false),
    Self::Duplicate => ("duplicate", true),
    Self::QueuesFull => ("blocked", true),
});
