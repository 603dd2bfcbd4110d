//! The commands of topics.

use super::Instance;
use crate::topics::{MAX_TOPIC_LEN, MAX_TOPIC_MESSAGE_LEN, SubscriptionId, TopicError, TopicEvent};

impl Instance {
    /// Sends a message to the subscribers of a topic on all members, including this one. It arrives at most once.
    ///
    /// # Errors
    /// See [`TopicError`]. Nothing was sent.
    pub fn publish(&mut self, topic: &str, message: &[u8]) -> Result<(), TopicError> {
        self.check_topic(topic)?;
        if message.len() > MAX_TOPIC_MESSAGE_LEN {
            return Err(TopicError::MessageTooLong);
        }
        self.topics.publish(topic, message);
        Ok(())
    }

    /// Whether the links that keep up have room for a message. Wait for that in a burst, but not for ever.
    pub fn can_publish(&self) -> bool {
        self.topics.has_room()
    }

    /// Begins to queue the messages of a topic for [`poll_topic`](Self::poll_topic). Nothing is sent.
    ///
    /// # Errors
    /// See [`TopicError`].
    pub fn subscribe(&mut self, topic: &str) -> Result<SubscriptionId, TopicError> {
        self.check_topic(topic)?;
        Ok(self.topics.subscribers.insert(topic))
    }

    /// Ends a subscription, and drops its unread messages.
    pub fn unsubscribe(&mut self, id: SubscriptionId) {
        self.topics.subscribers.remove(id);
    }

    /// Returns the next event of a subscription. Up to 4 MiB of messages wait; further ones are missed.
    pub fn poll_topic(&mut self, id: SubscriptionId) -> Option<TopicEvent> {
        self.topics.subscribers.poll(id)
    }

    pub(crate) fn poll_readable(&mut self) -> Option<SubscriptionId> {
        self.topics.subscribers.poll_readable()
    }

    fn check_topic(&self, topic: &str) -> Result<(), TopicError> {
        if topic.len() > MAX_TOPIC_LEN {
            return Err(TopicError::NameTooLong);
        }
        if self.members.is_out() { Err(TopicError::Left) } else { Ok(()) }
    }
}
