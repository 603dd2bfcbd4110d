//! The settings of a subscription.

use std::{fmt, sync::Arc, time::Duration};

use septa_core::node::Rate;
use septa_mesh::topics::{self, Message, Verdict};

use crate::runtime::BoxFuture;

/// Maximum number of concurrent calls of an async validator.
const MAX_CALLS: usize = 32;

/// The settings for [`Mesh::subscribe_with`](super::Mesh::subscribe_with).
#[derive(Clone, Debug)]
#[must_use]
pub struct TopicOptions {
    pub(super) pure: topics::TopicOptions,
    pub(super) validator: Option<Validator>,
}

#[derive(Clone)]
pub(super) enum Validator {
    Blocking(Arc<dyn Fn(&Message) -> Verdict + Send + Sync>),
    Async(Arc<dyn Fn(Message) -> BoxFuture<'static, Verdict> + Send + Sync>),
}

impl TopicOptions {
    /// Returns the defaults.
    pub fn new() -> Self {
        Self { pure: topics::TopicOptions::new(), validator: None }
    }

    /// Sets the maximum number of unread messages; one always fits.
    ///
    /// A further one displaces the oldest of the author that takes the most room.
    ///
    /// Stops peers from filling memory while the application does not read. Default: 1024.
    pub fn capacity(self, capacity: usize) -> Self {
        Self { pure: self.pure.capacity(capacity), ..self }
    }

    /// Sets the maximum size of the data of unread messages. It applies as [`capacity`](Self::capacity) does.
    ///
    /// Stops long messages from filling memory while the application does not read. Default: 8 MiB.
    pub fn capacity_bytes(self, capacity_bytes: usize) -> Self {
        Self { pure: self.pure.capacity_bytes(capacity_bytes), ..self }
    }

    /// Sets the average time between two messages, so that peers which forward nothing are replaced.
    ///
    /// See [`TopicConfig::expected_interval`](septa_mesh::gossip::TopicConfig::expected_interval). Default: none.
    pub fn expected_interval(self, interval: Duration) -> Self {
        Self { pure: self.pure.expected_interval(interval), ..self }
    }

    /// Sets the rate of the new messages of each connected peer, which applies before their signatures are checked.
    ///
    /// Stops a peer that invents authors. Allow several times the traffic of the whole topic. See
    /// [`Gossip::set_rates`](septa_mesh::gossip::Gossip::set_rates).
    ///
    /// Against a flooder that rotates among many known keys, use a validator or a closed group.
    ///
    /// Default: none.
    pub fn forwarder_rate(self, rate: Rate) -> Self {
        Self { pure: self.pure.forwarder_rate(rate), ..self }
    }

    /// Sets the rate of the messages of each author. `publish` keeps to it, with half the burst.
    ///
    /// Stops one member from flooding the topic. See [`Gossip::set_rates`](septa_mesh::gossip::Gossip::set_rates). Default: none.
    pub fn author_rate(self, rate: Rate) -> Self {
        Self { pure: self.pure.author_rate(rate), ..self }
    }

    /// Sets a function that judges each message of other nodes before it is delivered or forwarded.
    ///
    /// It gets one message at a time, in order, after the signature was checked. It runs on the runtime's threads for
    /// blocking work and under no lock, so it can block and use the mesh.
    ///
    /// A message is ignored if the function panics, or if the verdict takes longer than
    /// [`validation_timeout`](septa_mesh::gossip::Config::validation_timeout). A burst holds back the peers that send
    /// it. Once a message has waited 1 s for its turn, all but 64 are ignored, so that the other topics of those peers
    /// go on. The authors with the most lose their newest. Default: none.
    #[doc(alias("RegisterTopicValidator", "validate_messages"))]
    pub fn validator(self, validator: impl Fn(&Message) -> Verdict + Send + Sync + 'static) -> Self {
        Self { validator: Some(Validator::Blocking(Arc::new(validator))), pure: self.pure.validate(1) }
    }

    /// Sets the [validator](Self::validator) to an async function, which must not block.
    ///
    /// Up to 32 calls run at once, so messages can overtake each other. A call is dropped at the timeout.
    pub fn async_validator<F>(self, validator: impl Fn(Message) -> F + Send + Sync + 'static) -> Self
    where
        F: Future<Output = Verdict> + Send + 'static,
    {
        let validator = Validator::Async(Arc::new(move |message| Box::pin(validator(message))));
        Self { validator: Some(validator), pure: self.pure.validate(MAX_CALLS) }
    }
}

impl Default for TopicOptions {
    fn default() -> Self {
        Self::new()
    }
}

impl fmt::Debug for Validator {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_tuple("Validator").finish_non_exhaustive()
    }
}
