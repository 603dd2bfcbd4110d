//! Sends a Septa node the messages again that a broken connection has lost.
//!
//! The greeting on the next connection has the number of messages that have arrived, as in XMPP's stream management
//! (XEP-0198). A restarted node names no number, so it does not get the messages of its earlier life again.
//!
//! Messages that a reset stream loses make the number too low. That repeats more messages, which the peer has seen.
//!
//! go and js write to a dead connection until their keep-alive ends it, and only then name their topics on the new one.
//! Until then, they are presumed to have the same topics as before.

use core::{mem, time::Duration};

use super::{Gossip, count};
use crate::gossip::{
    Loss,
    state::{
        implementation::Implementation, keys::TopicKey, peer::PeerState, peer_set::Slot, queue::Queued,
        session::RESUME_TIME,
    },
};

/// For how long the topics of a go or js peer are kept. After a longer absence, it may have restarted without any.
const REPLACEMENT_TIME: Duration = Duration::from_secs(3);

impl Gossip {
    /// Keeps the session of a peer that is gone, with the messages in its queue.
    pub(super) fn suspend_session(&mut self, slot: Slot, mut peer: PeerState) {
        if peer.can_resume {
            while let Some(message) = peer.traffic().queue.pop(usize::MAX) {
                peer.session.record(&self.config, message);
            }
            self.suspended.keep(self.after(RESUME_TIME), peer.id, peer.session);
        } else if matches!(peer.implementation, Implementation::Go | Implementation::Js) {
            let shared = self.topics.iter().filter(|(_, topic)| topic.subscribers.contains(slot));
            peer.session.former_topics = shared.map(|(key, _)| *key).chain(peer.topics).collect();
            if !peer.session.former_topics.is_empty() {
                self.suspended.keep(self.after(REPLACEMENT_TIME), peer.id, peer.session);
            }
        }
    }

    /// Gives a new peer its earlier session, if it has one.
    pub(super) fn restore_session(&mut self, slot: Slot) {
        if let Some(peer) = self.peers.get_mut(slot)
            && let Some(session) = self.suspended.take(&peer.id)
        {
            peer.can_resume = session.former_topics.is_empty();
            peer.session = session;
        }
    }

    /// Takes a peer whose greeting is overdue for a subscriber of its former topics.
    pub(super) fn presume_topics(&mut self, slot: Slot) {
        let Some(peer) = self.peers.get(slot) else { return };
        for key in peer.session.former_topics.clone() {
            self.add_subscriber(key, slot);
        }
    }

    /// Precedes each RPC, since the first one names all topics of the peer.
    pub(super) fn forget_former_topics(&mut self, slot: Slot) {
        let Some(peer) = self.peers.get_mut(slot) else { return };
        for key in mem::take(&mut peer.session.former_topics) {
            self.remove_subscriber(key, slot);
        }
    }

    /// Handles the first RPC on a stream of a Septa node.
    pub(super) fn handle_greeting(&mut self, slot: Slot, max_frame_len: u64, received: Option<u64>) {
        let Some(peer) = self.peers.get_mut(slot) else { return };
        let is_first = peer.max_frame_len.is_none();
        peer.max_frame_len = Some(max_frame_len.try_into().unwrap_or(u32::MAX));
        peer.can_resume = true;

        match received {
            None => _ = peer.session.rewind(0),
            Some(received) if is_first => self.resend(slot, received),
            // The number lacks the messages in flight. This also stops a peer from asking for copies again and again.
            Some(_) => {}
        }
    }

    fn resend(&mut self, slot: Slot, received: u64) {
        let Some(peer) = self.peers.get_mut(slot) else { return };
        let missed = peer.session.rewind(received);
        for topic in missed.lost_topics {
            self.report_lost(topic, slot);
        }

        for message in missed.messages {
            if message.is_reference() && self.cache.get(message.serial).is_none() {
                self.report_lost(message.envelope.topic, slot);
            } else {
                self.enqueue(slot, &Queued { since: self.now, ..message });
            }
        }
    }

    fn report_lost(&mut self, topic: TopicKey, slot: Slot) {
        count(&mut self.stats.dropped, 1);
        self.report_loss_at(topic, slot, Loss::ConnectionLost);
    }
}
