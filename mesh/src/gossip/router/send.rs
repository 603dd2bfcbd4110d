//! Queues messages for peers, and writes them when a stream has room.

use alloc::vec::Vec;
use core::{mem, time::Duration};

use bytes::Bytes;
use septa_core::machine::Out;

use super::{Gossip, count};
use crate::gossip::{
    Loss, Signing,
    state::{
        cache::only_message,
        implementation::Implementation,
        keys::IdKey,
        peer::PeerState,
        peer_set::Slot,
        queue::{Purpose, Queued},
    },
    wire::{self, Flaw, RpcBuilder, Validity},
};

/// Messages up to this length share an RPC. For longer ones, the copy would cost more than it saves.
const MAX_BATCHED_LEN: usize = 512;
/// Maximum number of messages in an RPC. go-libp2p drops those that find its queue of 32 for validation full.
const MAX_BATCH: usize = 16;

impl Gossip {
    /// Queues a message for the peer. False if it is not meant for the peer or has no room.
    pub(super) fn enqueue(&mut self, slot: Slot, message: &Queued) -> bool {
        // Stock peers penalise the sender of their own message.
        let peer = self.peers.get(slot).filter(|peer| !message.envelope.is_by(&peer.id));
        if self.is_ignored(slot) || peer.is_none_or(|peer| peer.obstacle(&self.config, &message.envelope).is_some()) {
            return false;
        }
        let is_long = message.len() > self.config.max_common_len() && self.cache.get(message.serial).is_some();
        let reference = is_long.then(|| message.to_reference());
        let message = reference.as_ref().unwrap_or(message);
        if !self.push(slot, message) {
            return false;
        }
        if let Some(cached) = self.cache.get(message.serial) {
            cached.served.insert(slot);
        }
        self.peers.wake(slot);
        true
    }

    /// Puts a message into the peer's queue or the backlog. False if it was dropped.
    ///
    /// A peer that depends on this node gets its messages in order. Any other peer gets the newest first, because it
    /// probably has the older ones by the time that they could leave.
    fn push(&mut self, slot: Slot, message: &Queued) -> bool {
        let depends = self.depends(message.envelope.topic, slot);
        let Some(traffic) = self.peers.get_mut(slot).map(PeerState::traffic) else { return false };
        let has_room = traffic.queue.load().admits(&self.config, message.len());
        traffic.is_relied_on |= depends || !has_room;

        let must_wait = match message.purpose {
            Purpose::Publish => self.backlog.own(slot) > 0,
            Purpose::Forward => depends && (!has_room || self.backlog.len(slot) > 0),
            Purpose::Answer => false,
        };
        if (must_wait && self.backlog.admits(&self.config, slot, message.len()))
            || !traffic.queue.admits(&self.config, message.len())
        {
            return self.overflow(slot, message);
        }

        while let Some(queue) = self.peers.get_mut(slot).map(|peer| &mut peer.traffic().queue) {
            let Some(oldest) = queue.displace(&self.config, message.len()) else {
                queue.push(message.clone());
                break;
            };
            self.overflow(slot, &oldest);
        }
        true
    }

    /// Has the next heartbeat offer the peer a message that it was not sent.
    pub(super) fn offer_later(&mut self, slot: Slot, message: &Queued) {
        if let (Some(cached), Some(peer)) = (self.cache.get(message.serial), self.peers.get_mut(slot)) {
            cached.served.remove(slot);
            peer.traffic().missed.insert(message.envelope.topic);
        }
    }

    pub(super) fn next_control(&mut self, slot: Slot) -> Option<Vec<u8>> {
        let peer = self.peers.get_mut(slot)?;
        let id = peer.id;
        // Both are taken out, because choosing the peers for a PRUNE needs the whole router.
        let mut traffic = peer.traffic.take_if(|traffic| !traffic.control.is_empty())?;
        let mut pacer = mem::take(&mut peer.pacer);

        let rpc = traffic.control.next_rpc(self.now, &mut pacer, |topic, seconds, lists_peers| {
            let key = self.keys.topic(topic);
            // The peer counts a backoff from the PRUNE's arrival, however long it has waited here.
            self.backoffs.extend(id, key, self.now.saturating_add(Duration::from_secs(seconds)));
            match &self.prune_exchange {
                Some(exchange) if lists_peers => (exchange.list_peers)(self, key, slot),
                _ => Vec::new(),
            }
        });
        if rpc.is_none() && traffic.control.has_essential() {
            self.throttled.insert(slot);
            self.throttled_until = self.throttled_until.min(pacer.next_allowed());
        }

        let peer = self.peers.get_mut(slot)?;
        peer.traffic = Some(traffic);
        peer.pacer = pacer;
        rpc
    }

    /// Writes one RPC of messages, if any are queued.
    pub(super) fn write_messages(&mut self, slot: Slot, out: &mut Out) {
        let Some(first) = self.next_frame(slot, usize::MAX) else { return };
        let second = if first.len() <= MAX_BATCHED_LEN { self.next_frame(slot, MAX_BATCHED_LEN) } else { None };
        let Some(second) = second else { return out.share(first) };
        // In protobuf, RPCs that follow each other read as one.
        self.batch.clear();
        self.batch.extend_from_slice(&first);
        self.batch.extend_from_slice(&second);
        for _ in 2..MAX_BATCH {
            let Some(frame) = self.next_frame(slot, MAX_BATCHED_LEN) else { break };
            self.batch.extend_from_slice(&frame);
        }
        out.write(&self.batch);
    }

    /// Takes the next message that the peer still needs, unless it is longer than `max_len`.
    fn next_frame(&mut self, slot: Slot, max_len: usize) -> Option<Bytes> {
        loop {
            let queue = &mut self.peers.get_mut(slot)?.traffic.as_mut()?.queue;
            let message =
                if queue.load().messages > 0 { queue.pop(max_len)? } else { self.pop_backlog(slot, max_len)? };
            self.backlog.handle_progress(self.now, slot);
            if message.purpose != Purpose::Answer {
                if self.cache.get(message.serial).is_some_and(|cached| cached.known_by.contains(slot)) {
                    continue;
                }
                // go-libp2p sends IDONTWANT for forged copies, too, so the peer may still lack the message.
                if self.peers.get_mut(slot)?.traffic().unwanted.contains_key(&message.envelope.key) {
                    count(&mut self.stats.held_back, 1);
                    self.offer_later(slot, &message);
                    continue;
                }
            }
            let frame = if !message.is_reference() {
                message.envelope.frame.clone()
            } else if let Some(cached) = self.cache.get(message.serial) {
                cached.envelope.frame.clone()
            } else {
                self.drop_for(slot, &message, Loss::QueueFull);
                continue;
            };
            count(&mut self.stats.sent, 1);
            self.note_written(slot, &message);

            let frame = self.without_author(slot, message.envelope.key, &frame).unwrap_or(frame);
            if let Some(peer) = self.peers.get_mut(slot).filter(|peer| peer.can_resume) {
                peer.session.record(&self.config, message);
            }
            return Some(frame);
        }
    }

    /// Returns an unsigned message without its author, if the peer would refuse it otherwise and penalise this node.
    ///
    /// js-libp2p always does. With the others it is a setting, which a peer is taken to have if it sends only messages
    /// without an author, and the id does not need one.
    fn without_author(&self, slot: Slot, key: IdKey, frame: &[u8]) -> Option<Bytes> {
        let peer = self.peers.get(slot).filter(|_| self.config.signing == Signing::Unsigned)?;
        let is_js = peer.implementation == Implementation::Js;
        let message = (is_js || peer.sends_authors == Some(false)).then(|| only_message(frame))??;
        let keeps_id = || Some(self.identify(str::from_utf8(message.topic).ok()?, None, message.data)?.0 == key);
        (message.check_unsigned() == Validity::Disputed(Flaw::Attributed) && (is_js || keeps_id()?))
            .then(|| RpcBuilder::new().message(&wire::unsigned(message.topic, message.data)).finish().into())
    }
}
