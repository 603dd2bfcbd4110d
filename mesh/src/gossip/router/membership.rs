//! Who has joined which topic: this node, and peers that come and go.

use alloc::{sync::Arc, vec::Vec};

use septa_core::Instant;

use super::Gossip;
use crate::gossip::{
    Loss, MAX_TOPIC_LEN, SubscribeError, TopicConfig,
    score::{Conduct, Threshold},
    state::{
        control::{Announcement, MeshChange},
        keys::TopicKey,
        peer_set::{PeerSet, Slot},
        topic::Topic,
    },
    wire::{IdForm, Origin},
};

pub(super) fn is_valid_topic(name: &str) -> bool {
    (1..=MAX_TOPIC_LEN).contains(&name.len())
}

impl Gossip {
    /// Joins a topic with the default settings.
    ///
    /// # Errors
    /// See [`subscribe_with`](Self::subscribe_with).
    pub fn subscribe(&mut self, now: Instant, topic: &str) -> Result<bool, SubscribeError> {
        self.subscribe_with(now, topic, TopicConfig::default())
    }

    /// Joins a topic and grafts its mesh at once. If it is joined already, replaces its settings and returns false.
    ///
    /// # Errors
    /// The name is empty or too long, or too many topics are joined.
    pub fn subscribe_with(&mut self, now: Instant, topic: &str, config: TopicConfig) -> Result<bool, SubscribeError> {
        self.advance(now);
        if !is_valid_topic(topic) {
            return Err(SubscribeError::InvalidTopic);
        }
        let key = self.keys.topic(topic);
        if let Some(joined) = self.topics.get_mut(&key) {
            joined.audit.take_if(|_| joined.config.expected_interval != config.expected_interval);
            joined.config = config;
            return Ok(false);
        }
        if self.topics.len() >= self.config.max_topics {
            return Err(SubscribeError::TooManyTopics { limit: self.config.max_topics });
        }
        let name = Arc::from(topic);
        septa_core::log!(DEBUG, "subscribed", topic = topic);
        self.announce(&name, Announcement::Joined);
        self.left.retain(|(left, _)| *left != key);
        let subscribers = self.peers.iter_mut().filter_map(|(slot, peer)| peer.remove_topic(key).then_some(slot));
        self.topics.insert(key, Topic { name, config, subscribers: subscribers.collect(), ..Topic::default() });
        self.maintain_mesh(key);
        Ok(true)
    }

    /// Leaves a topic and prunes its mesh. Returns false if it was not joined.
    pub fn unsubscribe(&mut self, now: Instant, topic: &str) -> bool {
        self.advance(now);
        let key = self.keys.topic(topic);
        for slot in self.mesh_of(key).iter() {
            self.prune_with_peers(key, slot, self.config.unsubscribe_backoff);
        }

        let Some(topic) = self.topics.remove(&key) else { return false };
        self.announce(&topic.name, Announcement::Left);
        self.losses.remove(&topic.name);
        self.left.push_front((key, topic.name));
        self.left.truncate(self.config.max_topics);
        for slot in topic.subscribers.iter() {
            self.add_subscriber(key, slot);
        }
        true
    }

    fn announce(&mut self, name: &Arc<str>, announcement: Announcement) {
        for slot in self.peers.slots().iter() {
            self.peers.send(slot, |control| control.announce(name, announcement));
        }
    }

    /// The peers that have joined a topic, whether or not this node has.
    pub(super) fn subscribers(&self, key: TopicKey) -> PeerSet {
        match self.topics.get(&key) {
            Some(topic) => topic.subscribers.clone(),
            None => self.peers.iter().filter(|(_, peer)| peer.has_topic(key)).map(|(slot, _)| slot).collect(),
        }
    }

    pub(super) fn add_subscriber(&mut self, key: TopicKey, slot: Slot) {
        let Some(peer) = self.peers.get_mut(slot) else { return };
        let id = peer.id;
        let is_new = self.topics.get(&key).is_some_and(|topic| !topic.subscribers.contains(slot));
        match self.topics.get_mut(&key) {
            Some(topic) => topic.set_subscriber(slot, true),
            None => peer.add_topic(&self.config, key),
        }
        if is_new {
            self.feed_if_client(key, slot);
        }
        // A peer that returns within its backoff cannot graft, even if it has no other neighbour.
        if let Some(rest) = self.backoffs.remaining(self.now, &id, key) {
            self.feed(key, slot, rest);
        }
        if self.is_below(slot, Threshold::Publish) {
            return;
        }
        self.held.expire(self.now, &self.config);
        for message in self.held.release(self.now, key, slot) {
            self.enqueue(slot, &message);
        }
    }

    pub(super) fn remove_subscriber(&mut self, key: TopicKey, slot: Slot) {
        self.drop_from_mesh(key, slot);
        if let Some(topic) = self.topics.get_mut(&key) {
            topic.set_subscriber(slot, false);
        } else if let Some(peer) = self.peers.get_mut(slot) {
            peer.remove_topic(key);
        }
    }

    /// Queues the first RPC of a stream.
    pub(super) fn greet(&mut self, slot: Slot) {
        let Some(peer) = self.peers.get_mut(slot) else { return };
        peer.traffic().control.max_frame_len = Some(self.config.max_forwarded_len());
        peer.traffic().control.received = peer.can_resume.then_some(peer.session.received);
        for topic in self.topics.values() {
            peer.traffic().control.announce(&topic.name, Announcement::Repeated);
        }
        // Naming a message that never exists is harmless, and shows another Septa node which ids to send.
        if self.config.message_id.is_none() && !self.floodsub.contains(slot) {
            let id = IdForm::Go.id(&Origin { author: self.identity.peer_id(), seqno: 0 });
            if peer.reads_idontwant {
                peer.traffic().control.decline(&id);
            } else {
                peer.traffic().control.ask(&id);
            }
        }
    }

    /// go-libp2p forgets a peer's topics when its own stream fails, even one on an old connection, and then opens another.
    pub(super) fn repeat_subscriptions(&mut self, slot: Slot) {
        for topic in self.topics.values() {
            self.peers.send(slot, |control| control.announce(&topic.name, Announcement::Repeated));
            if topic.mesh.contains(slot) {
                self.peers.send(slot, |control| control.change(&topic.name, MeshChange::Graft));
            }
        }
    }

    /// Repeats all that a reset stream may have lost. Messages are repeated by offering them.
    pub(super) fn start_over(&mut self, slot: Slot) {
        let Some(id) = self.peers.get(slot).map(|peer| peer.id) else { return };
        self.cache.forget(slot);
        self.held.forget(slot);
        self.greet(slot);
        self.peers.send(slot, |control| {
            for (_, name) in &self.left {
                control.announce(name, Announcement::Left);
            }
        });

        let mut pruned = Vec::new();
        for (key, topic) in &mut self.topics {
            topic.warned.remove(slot);
            if topic.mesh.contains(slot) {
                self.peers.send(slot, |control| control.change(&topic.name, MeshChange::Graft));
            } else if let Some(rest) = self.backoffs.remaining(self.now, &id, *key) {
                pruned.push((*key, rest));
            }
        }

        for (key, rest) in pruned {
            self.prune(key, slot, rest);
        }
    }

    pub(super) fn remove_peer(&mut self, slot: Slot) {
        self.drop_backlog(slot, Loss::ConnectionLost);
        self.backlog.handle_progress(self.now, slot);
        let Some(peer) = self.peers.remove(slot) else { return };
        self.departed.keep(self.now, peer.id, peer.penalty);
        self.suspend_session(slot, peer);
        self.observe(slot, Conduct::Disconnected);
        if let Some(exchange) = &mut self.prune_exchange {
            exchange.remove(slot);
        }

        for topic in self.topics.values_mut() {
            topic.leave_mesh(slot);
            topic.set_subscriber(slot, false);
            topic.warned.remove(slot);
        }
        for peers in
            [&mut self.throttled, &mut self.yielding, &mut self.paused, &mut self.floodsub, &mut self.explicit.slots]
        {
            peers.remove(slot);
        }
        self.cache.forget(slot);
        self.held.forget(slot);
        self.pending.forget(slot);
        self.splitters.remove(&slot);
        self.held_up.remove(&slot);
        self.release_senders();
    }
}
