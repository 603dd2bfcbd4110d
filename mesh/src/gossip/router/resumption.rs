//! Sends a Septa node the messages again that a broken connection has lost.
//!
//! The greeting on the next connection has the number of messages that have arrived, as in XMPP's stream management
//! (XEP-0198). A restarted node names no number, so it does not get the messages of its earlier life again.
//!
//! Messages that a reset stream loses make the number too low. That repeats more messages, which the peer has seen.
//!
//! go and js write to a dead connection until their keep-alive ends it, and only then name their topics on the new one.
//! Until then, they are presumed to have the same topics as before.

use alloc::{collections::BTreeSet, sync::Arc};
use core::{mem, time::Duration};

use septa_core::PeerId;

use super::Gossip;
use crate::gossip::{
    Loss,
    state::{
        implementation::Implementation,
        peer::PeerState,
        peer_set::Slot,
        queue::{PROMISE, Queued},
        session::{RESUME_TIME, Session},
    },
};

/// For how long the topics of a go or js peer are kept. After a longer absence, it may have restarted without any.
const REPLACEMENT_TIME: Duration = Duration::from_secs(3);

impl Gossip {
    /// Keeps the session of a peer that is gone, with the messages in its queue.
    pub(super) fn suspend_session(&mut self, slot: Slot, mut peer: PeerState) {
        // The messages of the last moments are not reported, or every peer that leaves a busy topic would be.
        let queued = peer.traffic.iter().flat_map(|traffic| traffic.queue.iter());
        let stuck = queued.filter(|message| message.since.saturating_add(PROMISE) <= self.now);
        let stuck: BTreeSet<_> =
            stuck.map(|message| &message.envelope.name).chain(&peer.session.stuck_topics).cloned().collect();
        peer.session.stuck_topics = stuck.into_iter().collect();

        if peer.can_resume {
            while let Some(message) = peer.traffic().queue.pop(usize::MAX) {
                peer.session.record(&self.config, message);
            }
            return self.keep_session(RESUME_TIME, peer.id, peer.session);
        }

        self.report_stuck(peer.id, &mem::take(&mut peer.session.stuck_topics));
        if matches!(peer.implementation, Implementation::Go | Implementation::Js) {
            let shared = self.topics.iter().filter(|(_, topic)| topic.subscribers.contains(slot));
            peer.session.former_topics = shared.map(|(key, _)| *key).chain(peer.topics).collect();
            if !peer.session.former_topics.is_empty() {
                self.keep_session(REPLACEMENT_TIME, peer.id, peer.session);
            }
        }
    }

    fn keep_session(&mut self, time: Duration, peer: PeerId, session: Session) {
        if let Some((peer, displaced)) = self.suspended.keep(self.after(time), peer, session) {
            self.report_stuck(peer, &displaced.stuck_topics);
        }
    }

    /// Runs at each heartbeat.
    pub(super) fn expire_sessions(&mut self) {
        for (peer, session) in self.suspended.expire(self.now, &self.config) {
            self.report_stuck(peer, &session.stuck_topics);
        }
    }

    fn report_stuck(&mut self, peer: PeerId, topics: &[Arc<str>]) {
        for topic in topics {
            self.report_missed(topic, peer, Loss::ConnectionLost);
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

        let id = peer.id;
        let stuck_topics = mem::take(&mut peer.session.stuck_topics);
        match received {
            None => {
                peer.session.rewind(0);
                self.report_stuck(id, &stuck_topics);
            }
            Some(received) if is_first => self.resend(slot, received),
            // The number lacks the messages in flight. This also stops a peer from asking for copies again and again.
            Some(_) => {}
        }
    }

    fn resend(&mut self, slot: Slot, received: u64) {
        let Some(peer) = self.peers.get_mut(slot) else { return };
        let id = peer.id;
        let missed = peer.session.rewind(received);
        for topic in missed.lost_topics {
            self.report_missed(&topic, id, Loss::ConnectionLost);
        }

        for message in missed.messages {
            if message.is_reference() && self.cache.get(message.serial).is_none() {
                self.report_missed(&message.envelope.name, id, Loss::ConnectionLost);
            } else {
                self.enqueue(slot, &Queued { since: self.now, ..message });
            }
        }
    }
}
