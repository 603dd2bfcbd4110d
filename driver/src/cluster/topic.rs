//! The application's handles to a topic.

use std::{fmt, future::poll_fn, sync::Arc, task::Poll, time::Duration};

use septa_cluster::{Encode, Error, SubscriptionId, Tag, TopicEvent};

use super::shared::Shared;
use crate::{
    budget::Budget,
    time::{after, within},
};

/// Longest time for which a slow member holds up a publisher. After that it misses messages until it has caught up.
const MAX_WAIT: Duration = Duration::from_secs(1);

/// Messages from one member to all: at most once, and in the order of their sender. Cheap to clone.
///
/// Every member receives every message, whether it subscribes or not.
#[derive(Clone)]
#[doc(alias("pubsub", "broadcast"))]
pub struct Topic {
    pub(super) shared: Arc<Shared>,
    pub(super) name: Arc<str>,
}

impl Topic {
    /// Queues a value of up to 64 KiB for the subscribers on all members, including this one. Nothing confirms it.
    ///
    /// In a burst it waits for room on the links, for at most a second.
    ///
    /// # Errors
    /// See [`Error`]. Nothing was sent.
    pub async fn publish<V: Encode + ?Sized>(&self, value: &V) -> Result<(), Error> {
        let message = Tag::attach(value)?;
        let runtime = &**self.shared.node.runtime();
        let deadline = after(runtime, MAX_WAIT);
        let _work = self.shared.node.begin_work();
        self.shared.take_turn().await;

        loop {
            let sent = self.shared.write(|cluster, now| {
                let instance = cluster.instance_mut();
                (instance.can_publish() || deadline <= now).then(|| instance.publish(&self.name, &message))
            })?;
            if let Some(result) = sent {
                return Ok(result?);
            }
            let room = self.shared.machine.until_room("messages", |cluster| cluster.instance().can_publish());
            within(runtime, deadline, room).await;
        }
    }

    /// Returns a reader of the messages that arrive from now on.
    ///
    /// # Errors
    /// The name has more than 255 bytes, or the instance has stopped.
    pub fn subscribe(&self) -> Result<Subscription, Error> {
        let id = self.shared.write(|cluster, _| cluster.instance_mut().subscribe(&self.name))??;
        Ok(Subscription { topic: self.clone(), id, budget: Budget::default() })
    }
}

/// A reader of a [`Topic`]. Up to 4 MiB of messages wait for it; it misses further ones, and delays nobody.
#[derive(Debug)]
pub struct Subscription {
    topic: Topic,
    id: SubscriptionId,
    budget: Budget,
}

impl Subscription {
    /// Waits for the next message or gap. `None` once the instance has stopped and all were read. Cancel safe.
    pub async fn next(&mut self) -> Option<TopicEvent> {
        let shared = &self.topic.shared;
        let event = poll_fn(|cx| {
            shared.machine.without_waking(|cluster, _| {
                let event = cluster.instance_mut().poll_topic(self.id);
                let mut output = shared.output.lock();
                if event.is_some() || output.is_closed {
                    return Poll::Ready(event);
                }
                output.subscribers.insert(self.id, cx.waker().clone());
                Poll::Pending
            })
        });
        self.budget.run(&**shared.node.runtime(), event).await
    }
}

impl Drop for Subscription {
    fn drop(&mut self) {
        self.topic.shared.output.lock().subscribers.remove(&self.id);
        self.topic.shared.machine.without_waking(|cluster, _| cluster.instance_mut().unsubscribe(self.id));
    }
}

impl fmt::Debug for Topic {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_tuple("Topic").field(&self.name).finish()
    }
}
