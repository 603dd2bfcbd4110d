//! The application's handle to a joined topic.

use std::{fmt, sync::Arc};

use septa_core::PeerId;
use septa_mesh::topics::{Closed, Diagnosis, Message, PeerChange, PublishError, Queue, RecvError, SubscribeError};

use super::{handle::Mesh, inbox::Inbox, mailboxes::Joined, options::TopicOptions, validation::Validation};
use crate::budget::Budget;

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
        let owner = &self.0;
        let name = Arc::<str>::from(name);
        let messages = Inbox::new(owner.node.runtime(), options.pure.queue());
        let calls = Inbox::new(owner.node.runtime(), Queue::new(usize::MAX, 0));
        let joined = Arc::new(Joined { messages, calls });

        owner.machine.with(|mesh, now| {
            // The mailbox has the limits. The machine's queue is emptied into it after each turn.
            let subscribed =
                mesh.subscribe_with(now, &name, options.pure.capacity(usize::MAX).capacity_bytes(usize::MAX));
            if subscribed.is_ok() {
                owner.mailboxes.topics().insert(name.clone(), joined.clone());
            }
            subscribed
        })?;

        if let Some(validator) = options.validator {
            let runtime = owner.node.runtime().clone();
            let machine = owner.machine.clone();
            owner.node.spawn("validator", Validation { runtime, machine, validator }.run(joined.clone()));
        }
        Ok(Topic(Arc::new(Membership { mesh: self.clone(), name, joined, budget: Budget::default() })))
    }
}

/// A joined topic. It keeps its [`Mesh`] running.
///
/// Clones share one queue, so each message goes to one of them. Dropping the last clone leaves the topic. Every method
/// is cancel safe.
///
/// After leaving, the node stays out of its former peers' meshes for 10 s. A shutdown sets no such backoff, so before a
/// restart, shut down while the topics still exist.
#[derive(Clone)]
#[must_use = "dropping the topic leaves it"]
#[doc(alias = "IdentTopic")]
pub struct Topic(Arc<Membership>);

struct Membership {
    mesh: Mesh,
    name: Arc<str>,
    joined: Arc<Joined>,
    budget: Budget,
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

    /// Waits for the next message, and reports a gap before it.
    ///
    /// A gap arises when the [queue](TopicOptions::capacity) is full. After a shutdown, the queued messages still follow.
    ///
    /// # Errors
    /// See [`RecvError`]. After `Lagged`, the topic still works.
    #[doc(alias = "next")]
    pub async fn recv(&self) -> Result<Message, RecvError> {
        self.0.budget.run(&**self.0.mesh.0.node.runtime(), self.0.joined.messages.recv()).await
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
        let machine = &self.0.mesh.0.machine;
        let mut result = Ok(false);
        machine
            .until(|mesh| {
                result = mesh.has_peers(self.name(), count);
                result != Ok(false)
            })
            .await;
        if result? { Ok(()) } else { Err(Closed) }
    }

    /// Waits until one of the topic's [peers](Self::peers) joins or leaves. `None` after a shutdown.
    ///
    /// The first calls report the peers that are there already. One that comes and goes between two calls is left out.
    /// Each change goes to one clone.
    pub async fn next_peer_change(&self) -> Option<PeerChange> {
        let machine = &self.0.mesh.0.machine;
        while machine.until(|mesh| mesh.may_have_peer_change(self.name())).await {
            if let Some(change) = machine.without_waking(|mesh, _| mesh.next_peer_change(self.name())).ok()? {
                return Some(change);
            }
        }
        None
    }

    /// Explains why messages may not arrive. Print the result.
    pub fn diagnose(&self) -> Diagnosis {
        let Membership { mesh, name, joined, .. } = &*self.0;
        let discovery = mesh.0.discovery.problems();
        let lagged = joined.messages.dropped();
        mesh.0.machine.without_waking(|mesh, _| mesh.diagnose_with(name, discovery, lagged))
    }
}

impl Drop for Membership {
    fn drop(&mut self) {
        // The mesh ends with its last handle. A PRUNE would keep a restarted node out of its peers' meshes.
        if Arc::strong_count(&self.mesh.0) == 1 {
            return;
        }
        self.mesh.0.machine.with(|mesh, now| {
            self.mesh.0.mailboxes.topics().remove(&self.name);
            mesh.unsubscribe(now, &self.name);
        });
        self.joined.calls.close();
    }
}

impl fmt::Debug for Topic {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Topic").field("name", &self.name()).finish_non_exhaustive()
    }
}
