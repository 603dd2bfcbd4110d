//! The application's handle to a joined topic.

use std::{
    fmt,
    sync::{Arc, atomic::Ordering::Relaxed},
};

use septa_core::PeerId;
use septa_mesh::gossip::TopicConfig;

use super::{
    diagnosis::{Diagnosis, Problem},
    error::{Closed, PublishError, RecvError, SubscribeError},
    handle::Mesh,
    message::Message,
    options::TopicOptions,
    shared::{Joined, Shared},
    validation::Validation,
};

impl Mesh {
    /// Joins a topic: this node receives its messages and forwards them.
    ///
    /// # Errors
    /// See [`SubscribeError`]. Nothing has changed.
    pub fn subscribe(&self, name: &str) -> Result<Topic, SubscribeError> {
        self.subscribe_with(name, TopicOptions::new())
    }

    /// Joins a topic with a validator or other settings.
    ///
    /// # Errors
    /// See [`SubscribeError`]. Nothing has changed.
    pub fn subscribe_with(&self, name: &str, options: TopicOptions) -> Result<Topic, SubscribeError> {
        let (shared, name) = (&self.0.shared, Arc::<str>::from(name));
        let (max_unjudged, timeout) =
            self.inspect(|gossip| (gossip.config().max_pending_messages, gossip.config().validation_timeout));
        let joined = Arc::new(Joined::new(&options, max_unjudged));
        let config =
            TopicConfig { validate: options.validator.is_some(), expected_interval: options.expected_interval };
        match &mut *shared.topics() {
            None => return Err(SubscribeError::Closed),
            Some(topics) if topics.contains_key(&name) => return Err(SubscribeError::AlreadySubscribed),
            Some(topics) => {
                shared.with(|gossip, now| gossip.subscribe_with(now, &name, config))?;
                topics.insert(name.clone(), joined.clone());
            }
        }
        if let Some(validator) = options.validator {
            let validation = Validation { shared: shared.clone(), topic: joined.clone(), validator, timeout };
            shared.node.spawn("validator", validation.run());
        }
        Ok(Topic(Arc::new(Membership { mesh: self.clone(), name, joined })))
    }
}

/// A joined topic. It keeps its [`Mesh`] running.
///
/// Clones share one queue, so each message goes to one of them. Dropping the last clone leaves the topic. Every method
/// is cancel safe.
#[derive(Clone)]
#[must_use = "dropping the topic leaves it"]
#[doc(alias = "IdentTopic")]
pub struct Topic(Arc<Membership>);

struct Membership {
    mesh: Mesh,
    name: Arc<str>,
    joined: Arc<Joined>,
}

impl Topic {
    /// The topic's name.
    pub fn name(&self) -> &str {
        &self.0.name
    }

    /// Publishes a message, and returns the number of connected peers for which it was queued. They pass it on.
    ///
    /// Waits while [subscribers' queues are full](septa_mesh::gossip::Gossip::can_publish). A future that is dropped
    /// has published nothing. With 0 peers, the message goes to those that subscribe within
    /// [`hold_time`](septa_mesh::gossip::Config::hold_time). This node does not receive it.
    ///
    /// # Errors
    /// See [`PublishError`]. Nothing was sent.
    pub async fn publish(&self, data: impl AsRef<[u8]>) -> Result<usize, PublishError> {
        self.0.mesh.publish(self.name(), data).await
    }

    /// Waits for the next message. `None` after a shutdown, once the queue is empty.
    ///
    /// Skips messages that were dropped from the [full queue](TopicOptions::capacity); [`recv`](Self::recv) reports
    /// them.
    pub async fn next(&self) -> Option<Message> {
        self.0.joined.messages.next().await
    }

    /// Waits for the next message, and reports a gap before it.
    ///
    /// # Errors
    /// See [`RecvError`]. After `Lagged`, the topic still works.
    pub async fn recv(&self) -> Result<Message, RecvError> {
        self.0.joined.messages.recv().await
    }

    /// Returns the next message if one is queued.
    ///
    /// # Errors
    /// The same as [`recv`](Self::recv).
    pub fn try_recv(&self) -> Result<Option<Message>, RecvError> {
        self.0.joined.messages.try_recv()
    }

    /// The connected peers that have joined the topic. Messages also reach subscribers beyond them.
    pub fn peers(&self) -> Vec<PeerId> {
        self.0.mesh.inspect(|gossip| gossip.peers(self.name()).collect())
    }

    /// Waits until the topic has at least `count` [peers](Self::peers), without a time limit.
    ///
    /// # Errors
    /// The mesh or its node was shut down.
    pub async fn wait_for_peers(&self, count: usize) -> Result<(), Closed> {
        let shared = self.0.shared();
        let has_enough =
            shared.machine.until(|gate| gate.inner().peers(self.name()).take(count).count() == count).await;
        if has_enough && !shared.is_closed() { Ok(()) } else { Err(Closed) }
    }

    /// Explains why messages may not arrive. Print the result.
    pub fn diagnose(&self) -> Diagnosis {
        let Membership { mesh, name, joined } = &*self.0;
        if self.0.shared().is_closed() {
            return Diagnosis { problems: vec![Problem::Closed] };
        }
        let mut problems: Vec<_> = self.0.shared().machine.with(|gate, _| {
            let strangers = gate.refused().map(|(peer, reason)| Problem::NotAMember(peer, reason));
            gate.inner().diagnose(name).into_iter().map(Problem::Gossip).chain(strangers).collect()
        });
        if self.peers().is_empty() {
            problems.extend(mesh.0.discovery.problems().into_iter().map(Problem::Discovery));
        }
        let if_any = |count: u64| (count > 0).then_some(count);
        problems.extend(if_any(joined.messages.dropped()).map(Problem::Lagged));
        problems.extend(if_any(joined.too_slow.load(Relaxed)).map(Problem::SlowValidator));
        problems.extend(if_any(joined.panics.load(Relaxed)).map(Problem::ValidatorPanicked));
        Diagnosis { problems }
    }
}

impl Membership {
    fn shared(&self) -> &Shared {
        &self.mesh.0.shared
    }
}

impl Drop for Membership {
    fn drop(&mut self) {
        // The mesh ends with its last handle. A PRUNE would keep a restarted node out of its peers' meshes.
        if Arc::strong_count(&self.mesh.0) == 1 {
            return;
        }
        if let Some(topics) = &mut *self.shared().topics() {
            topics.remove(&self.name);
            self.shared().with(|gossip, now| gossip.unsubscribe(now, &self.name));
        }
        self.joined.close();
    }
}

impl fmt::Debug for Topic {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Topic").field("name", &self.name()).finish_non_exhaustive()
    }
}
