//! The settings of a subscription.

use core::time::Duration;

use septa_core::node::Rate;

use super::{Message, Queue};

/// The settings for [`Mesh::subscribe_with`](super::Mesh::subscribe_with).
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
#[must_use]
pub struct TopicOptions {
    capacity: usize,
    capacity_bytes: usize,
    pub(super) expected_interval: Option<Duration>,
    pub(super) forwarder_rate: Option<Rate>,
    pub(super) author_rate: Option<Rate>,
    /// The maximum number of messages that the validator has at once.
    pub(super) validate: usize,
}

impl TopicOptions {
    /// Returns the defaults.
    pub fn new() -> Self {
        Self {
            capacity: 1024,
            capacity_bytes: 8 << 20,
            expected_interval: None,
            forwarder_rate: None,
            author_rate: None,
            validate: 0,
        }
    }

    /// Sets the maximum number of unread messages; one always fits.
    ///
    /// A further one displaces the oldest of the author that takes the most room.
    ///
    /// Stops peers from filling memory while the application does not read. Default: 1024.
    pub fn capacity(self, capacity: usize) -> Self {
        Self { capacity, ..self }
    }

    /// Sets the maximum size of the data of unread messages. It applies as [`capacity`](Self::capacity) does.
    ///
    /// Stops long messages from filling memory while the application does not read. Default: 8 MiB.
    pub fn capacity_bytes(self, capacity_bytes: usize) -> Self {
        Self { capacity_bytes, ..self }
    }

    /// Sets the average time between two messages, so that peers which forward nothing are replaced.
    ///
    /// See [`TopicConfig::expected_interval`](crate::gossip::TopicConfig::expected_interval). Default: none.
    pub fn expected_interval(self, interval: Duration) -> Self {
        Self { expected_interval: Some(interval), ..self }
    }

    /// Sets the rate of the new messages of each connected peer, which applies before their signatures are checked.
    ///
    /// Stops a peer that invents authors. Allow several times the traffic of the whole topic. See
    /// [`Gossip::set_rates`](crate::gossip::Gossip::set_rates). Default: none.
    pub fn forwarder_rate(self, rate: Rate) -> Self {
        Self { forwarder_rate: Some(rate), ..self }
    }

    /// Sets the rate of the messages of each author. `publish` keeps to it, with half the burst.
    ///
    /// Stops one member from flooding the topic. See [`Gossip::set_rates`](crate::gossip::Gossip::set_rates). Default: none.
    pub fn author_rate(self, rate: Rate) -> Self {
        Self { author_rate: Some(rate), ..self }
    }

    /// Asks for a verdict on each message before it is delivered or forwarded, for at most `max_calls` at once.
    ///
    /// The others wait in order, and a burst holds back the peers that send it. Once a message has waited 1 s, all but
    /// 64 are ignored, so that the other topics of those peers go on. The authors with the most lose their newest.
    /// With 0, no verdict is asked for. Default: 0.
    #[doc(alias("validator", "RegisterTopicValidator", "validate_messages"))]
    pub fn validate(self, max_calls: usize) -> Self {
        Self { validate: max_calls, ..self }
    }

    /// Creates a queue with these capacities.
    #[doc(hidden)]
    pub fn queue(&self) -> Queue<Message> {
        Queue::new(self.capacity, self.capacity_bytes)
    }
}

impl Default for TopicOptions {
    fn default() -> Self {
        Self::new()
    }
}
