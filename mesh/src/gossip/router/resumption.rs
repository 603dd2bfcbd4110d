//! Sends a Septa node the messages again that a broken connection has lost.
//!
//! The greeting on the next connection has the number of messages that have arrived, as in XMPP's stream management
//! (XEP-0198). A restarted node names no number, so it does not get the messages of its earlier life again.
//!
//! Messages that a reset stream loses make the number too low. That repeats more messages, which the peer has seen.

use super::{Gossip, count};
use crate::gossip::{
    Loss,
    state::{keys::TopicKey, peer::PeerState, peer_set::Slot, queue::Queued},
};

impl Gossip {
    /// Keeps the session of a peer that is gone, with the messages in its queue.
    pub(super) fn suspend_session(&mut self, mut peer: PeerState) {
        if !peer.can_resume {
            return;
        }

        while let Some(message) = peer.traffic().queue.pop(usize::MAX) {
            peer.session.record(&self.config, message);
        }
        self.suspended.keep(self.now, peer.id, peer.session);
    }

    /// Gives a new peer its earlier session, if it has one.
    pub(super) fn restore_session(&mut self, slot: Slot) {
        if let Some(peer) = self.peers.get_mut(slot)
            && let Some(session) = self.suspended.take(&peer.id)
        {
            peer.session = session;
            peer.can_resume = true;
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
