//! The limits of requests on one stream.

use crate::{
    InvalidConfig,
    buf::BLOCK_LEN,
    channel::{Watermarks, check_limits, encoded_queue::EncodedQueue},
};

/// The limits of a [`Client`](super::Client) and of a [`Server`](super::Server). Check with
/// [`validate`](Self::validate).
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Config {
    /// Longest body of a request or response in bytes, at most [`MAX_MESSAGE_LEN`](crate::channel::MAX_MESSAGE_LEN). A
    /// longer one is refused by its length prefix. Default: 1 MiB.
    pub max_message_len: usize,
    /// The queue levels at which callers wait, and at which the server stops taking requests.
    /// Default: [`Watermarks::default`].
    pub watermarks: Watermarks,
    /// Maximum number of unanswered outbound requests, per stream. At the limit, callers wait. Stops a peer that never
    /// responds from filling memory. Default: 1000.
    pub max_pending: usize,
    /// Maximum number of requests being answered, per stream. Further ones are held. Stops a peer that sends requests
    /// faster than the application answers them. Keep it below a connection's `max_streams`. Default: 224.
    #[doc(alias = "max_inbound_requests")]
    pub max_answering: usize,
    /// Maximum number of requests held until others are answered, per stream. Stops a fast peer from filling memory.
    /// Further requests stay in the stream's window, as do cancellations sent after them. If this is at least the
    /// peer's `max_pending`, the peer can cancel all its requests. Default: 1000.
    pub max_held: usize,
    /// Maximum number of bytes in held requests, per stream. The request that reaches the limit is still accepted.
    /// Default: 1 MiB.
    pub max_held_bytes: usize,
    /// Maximum number of callers that wait to send a request. Stops a peer that does not read from blocking an
    /// unbounded number of tasks.
    ///
    /// Pending requests that must be sent again wait in addition. Default: 4096.
    pub max_waiting: usize,
}

impl Default for Config {
    fn default() -> Self {
        Self {
            max_message_len: 1024 * 1024,
            watermarks: Watermarks::default(),
            max_pending: 1000,
            max_answering: 224,
            max_held: 1000,
            max_held_bytes: 1024 * 1024,
            max_waiting: 4096,
        }
    }
}

impl Config {
    /// Creates the queue of a stream. One that holds less than a full block uses small blocks.
    pub(super) fn queue(&self) -> EncodedQueue {
        EncodedQueue::small_if(self.has_small_queue())
    }

    /// The most heap that the queue of a stream takes for this many bytes.
    pub(crate) fn queue_cost(&self, bytes: usize) -> usize {
        let messages = self.watermarks.high_messages.saturating_add(self.max_answering);
        let blocks = if self.has_small_queue() { 0 } else { 2 * BLOCK_LEN };
        EncodedQueue::small_cost(bytes, messages).saturating_add(blocks)
    }

    fn has_small_queue(&self) -> bool {
        self.watermarks.high_bytes < BLOCK_LEN
    }

    /// Checks every value and reports all errors at once.
    pub fn validate(&self) -> Result<(), InvalidConfig> {
        let limits = [
            ("max_message_len", self.max_message_len),
            ("max_pending", self.max_pending),
            ("max_answering", self.max_answering),
            ("max_held", self.max_held),
            ("max_held_bytes", self.max_held_bytes),
            ("max_waiting", self.max_waiting),
        ];
        check_limits(limits, self.max_message_len, self.watermarks)
    }
}
