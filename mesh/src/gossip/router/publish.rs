//! This node's own messages.

use alloc::{sync::Arc, vec::Vec};

use septa_core::Instant;

use super::{Gossip, count, membership::is_valid_topic};
use crate::gossip::{
    PublishError, Signing,
    score::Threshold,
    state::{
        cache::Envelope,
        keys::TopicKey,
        peer_set::{PeerSet, Slot},
        queue::{PROMISE, Purpose, Queue, Queued},
        seen::{FirstCopy, Outcome},
    },
    wire::{self, Origin, RpcBuilder},
};

/// An own message's frame is at most this much longer than its topic and data.
const MAX_OVERHEAD: usize = 136;

impl Gossip {
    /// Publishes a message, and returns the number of peers for which it was queued. The topic need not be joined.
    ///
    /// If no peer has subscribed, the message is kept for [`hold_time`](crate::gossip::Config::hold_time) and sent to
    /// each that does. For a peer whose queue is full, it waits in the
    /// [backlog](crate::gossip::Config::max_backlog_bytes). This node gets no event for it.
    ///
    /// # Errors
    /// The topic or the data is too long, the id is not new, every queue is full, or the topic's
    /// [rate for authors](Self::set_rates) is used up.
    pub fn publish(&mut self, now: Instant, topic: &str, data: &[u8]) -> Result<usize, PublishError> {
        self.advance(now);
        if !is_valid_topic(topic) {
            return Err(PublishError::InvalidTopic);
        }
        if data.len() > self.config.max_message_len {
            return Err(PublishError::TooLong { len: data.len(), limit: self.config.max_message_len });
        }

        let topic_key = self.keys.topic(topic);
        if self.own_pause(topic_key).is_some() {
            return Err(PublishError::QueuesFull);
        }
        let recipients = self.recipients(topic_key);
        if !recipients.is_empty() && recipients.iter().all(|slot| self.is_full(*slot, topic, data.len())) {
            return Err(PublishError::QueuesFull);
        }

        let message = self.seal(topic, data).ok_or(PublishError::Duplicate)?;
        self.charge_own(topic_key);
        count(&mut self.stats.published, 1);
        if let Some(topic) = self.topics.get_mut(&topic_key) {
            count(&mut topic.published, 1);
        }
        if recipients.is_empty()
            && self.subscribers(topic_key).iter().all(|slot| self.is_below(slot, Threshold::Publish))
        {
            let displaced = self.held.push(&self.config, message, self.cache.first());
            count(&mut self.stats.dropped, displaced);
            return Ok(0);
        }

        let mut queued = 0_usize;
        for slot in recipients {
            if self.enqueue(slot, &message) {
                queued = queued.saturating_add(1);
            }
        }
        Ok(queued)
    }

    /// Whether a message of `len` bytes would be queued for every peer that keeps up. Wait for it, to lose nothing.
    ///
    /// Unless no peer has room, a peer does not count if a message has waited 2 seconds for it, or if most of its queue
    /// answers its IWANT. So a slow subscriber can limit a caller that waits to one queue in about 2 seconds. False while
    /// most peers are far behind in the [backlog](crate::gossip::Config::max_backlog_bytes). Also true
    /// if [`publish`](Self::publish) would fail for a reason that waiting does not change. False while the topic's
    /// [rate for authors](Self::set_rates) is used up.
    pub fn can_publish(&self, topic: &str, len: usize) -> bool {
        let key = self.keys.topic(topic);
        if len <= self.config.max_message_len && self.own_pause(key).is_some() {
            return false;
        }
        let recipients = self.recipients(key);
        let full = || recipients.iter().filter(|slot| self.is_full(**slot, topic, len));
        len > self.config.max_message_len
            || recipients.is_empty()
            || (full().count() < recipients.len()
                && full().all(|slot| self.is_lagging(*slot))
                && !self.is_congested(key, recipients.iter().copied()))
    }

    /// Whether no own message is queued for a peer. Messages that wait for a first subscriber do not count.
    pub fn is_flushed(&self) -> bool {
        self.peers.slots().iter().all(|slot| self.owed_to(slot) == 0)
    }

    fn queue(&self, slot: Slot) -> Option<&Queue> {
        Some(&self.peers.get(slot)?.traffic.as_ref()?.queue)
    }

    /// Whether an own message with `len` bytes of data would find no room in the peer's queue.
    fn is_full(&self, slot: Slot, topic: &str, len: usize) -> bool {
        let len = len.saturating_add(topic.len()).saturating_add(MAX_OVERHEAD);
        self.backlog.own(slot) > 0 || self.queue(slot).is_some_and(|queue| !queue.admits(&self.config, len))
    }

    fn is_lagging(&self, slot: Slot) -> bool {
        self.queue(slot).is_some_and(|queue| queue.is_lagging(self.now))
            || self.backlog.peek(slot).is_some_and(|oldest| oldest.since.saturating_add(PROMISE) <= self.now)
    }

    fn recipients(&self, key: TopicKey) -> Vec<Slot> {
        // Backoffs can keep a mesh empty for a minute.
        let uses_mesh = !self.config.flood_publish && self.topics.get(&key).is_some_and(|topic| !topic.mesh.is_empty());
        let peers = if uses_mesh { self.forwarded_to(key) } else { self.subscribers(key) };
        let mut slots: Vec<Slot> = peers.iter().filter(|slot| !self.is_below(*slot, Threshold::Publish)).collect();
        if !self.config.flood_publish && !uses_mesh {
            // A secret order gives a stable fanout without any state.
            slots.sort_by_cached_key(|slot| self.peers.get(*slot).map(|peer| self.keys.hash(peer.id.as_bytes())));
            let mut places = 0..self.config.mesh_size;
            slots.retain(|slot| self.is_flooded(*slot) || places.next().is_some());
        }
        slots
    }

    /// Signs a message and records it. Returns `None` if its id has been seen.
    fn seal(&mut self, topic: &str, data: &[u8]) -> Option<Queued> {
        let author = self.identity.peer_id();
        let seqno = self.next_seqno;
        let is_signed = self.config.signing == Signing::Signed;
        let anonymous = if is_signed { None } else { self.identify(topic, None, data) };
        let anonymous = anonymous.filter(|(_, id)| id.as_ref().is_some_and(|id| !id.is_empty()));
        let origin = anonymous.is_none().then_some(Origin { author, seqno });
        let id = anonymous.or_else(|| self.identify(topic, origin, data));
        let (key, custom_id) = id.filter(|(key, _)| self.seen.get(*key).is_none())?;
        self.next_seqno = seqno.wrapping_add(1);

        let encoded = match origin {
            Some(_) if is_signed => wire::signed(&self.identity, &*self.provider, seqno, topic.as_bytes(), data),
            Some(origin) => wire::attributed(&origin, topic.as_bytes(), data),
            None => wire::unsigned(topic.as_bytes(), data),
        };
        let frame = RpcBuilder::new().message(&encoded).finish().into();
        let topic_key = self.keys.topic(topic);
        let name = self.topics.get(&topic_key).map_or_else(|| topic.into(), |joined| joined.name.clone());
        let envelope = Arc::new(Envelope { frame, topic: topic_key, name, key, origin, custom_id });

        // A flood that fills the table must not silence this node. The message then only misses repairs.
        let own = self.keys.hash(author.as_bytes());
        let mut serial = None;
        if self.seen.has_room(&self.config, own, self.peers.slots().len()) {
            serial = self.cache.insert(self.now, &self.config, envelope.clone(), PeerSet::default());
            let copy = FirstCopy { fingerprint: self.keys.hash(&encoded), outcome: Outcome::Accepted(serial) };
            self.seen.insert(self.after(self.config.seen_time), key, own, copy);
        }
        Some(Queued { envelope, serial, purpose: Purpose::Publish, since: self.now })
    }
}
