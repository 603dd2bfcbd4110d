//! Incoming RPCs, and the checks that a message passes before the application sees it.
//!
//! Duplicates are dropped before the signature is checked, so a message costs one verification. Its id counts as seen,
//! and IDONTWANT is sent, only after the check. Ids can be predicted, so a forged copy could otherwise suppress it.

use alloc::sync::Arc;

use bytes::Bytes;

use super::{Gossip, count};
use crate::gossip::{
    IdInput, Loss, Message, Signing,
    score::{Conduct, Threshold},
    state::{
        cache::Envelope,
        keys::{IdKey, TopicKey},
        peer_set::{PeerSet, Slot},
        penalty,
        pending::Verified,
        seen::{FirstCopy, Outcome},
    },
    wire::{self, Control, Flaw, MessageId, Origin, Rpc, RpcBuilder, Validity, field_len},
};

/// Maximum number of messages, of subscriptions and of control entries read from one RPC. The rest is skipped without
/// a penalty. Stops one frame of tiny entries from holding up the node or causing a mass of events.
const MAX_ENTRIES: usize = 5000;
/// After this many verifications that yield no new message, the other messages of an RPC are skipped. Stops copies
/// that cannot be penalised, such as disputed ones, from holding up the node.
const MAX_FRUITLESS: i128 = 16;

impl Gossip {
    pub(super) fn handle_rpc(&mut self, slot: Slot, rpc: &Rpc<'_>) {
        self.forget_former_topics(slot);
        if let Some(len) = rpc.max_frame_len {
            self.handle_greeting(slot, len, rpc.received);
        }

        // Even an ignored peer's subscriptions and PRUNEs count: it does not repeat them when its penalty has decayed.
        for subscription in rpc.subscriptions().take(MAX_ENTRIES.max(self.config.max_topics_per_peer)) {
            let key = self.keys.topic(subscription.topic);
            if subscription.subscribe {
                self.add_subscriber(key, slot);
                self.graft_if_needed(key, slot);
            } else {
                self.remove_subscriber(key, slot);
            }
        }

        let Some(peer) = self.peers.get_mut(slot) else { return };
        peer.topics.shrink_to_fit();
        peer.heartbeats_without_greeting
            .take_if(|_| rpc.max_frame_len.is_some() || rpc.subscriptions().next().is_some());

        let fruitless_before = self.fruitless_verifications();
        for message in rpc.messages().take(MAX_ENTRIES) {
            if let Some(peer) = self.peers.get_mut(slot) {
                count(&mut peer.session.received, 1);
            }

            let key = self.keys.topic(message.topic);
            if self.is_ignored(slot) || self.fruitless_verifications().saturating_sub(fruitless_before) >= MAX_FRUITLESS
            {
                count(&mut self.stats.refused, 1);
            } else if let Err(cause) = self.receive(key, slot, &message) {
                count(&mut self.stats.refused, 1);
                if cause != Loss::Invalid {
                    self.release_promise(slot, &message);
                }
                match message.origin().filter(|_| cause == Loss::AuthorRate) {
                    Some(origin) => self.report_loss(key, origin.author, cause),
                    None => self.report_loss_at(key, slot, cause),
                }
            }
        }

        if !self.floodsub.contains(slot) {
            self.handle_controls(slot, rpc);
        }
    }

    fn handle_controls(&mut self, slot: Slot, rpc: &Rpc<'_>) {
        let mut promise = None;
        let mut accepts_peers = false;
        let [mut offers, mut requests, mut declines] = [(); 3].map(|()| 0..self.config.max_asked_ids);
        for control in rpc.controls().take(MAX_ENTRIES) {
            match control {
                Control::Graft { topic } => self.handle_graft(topic, slot),
                Control::Prune { topic, backoff } => {
                    // Leaving the mesh takes away the score for the time in it.
                    accepts_peers = accepts_peers || self.accepts_peers_from(slot);
                    self.handle_prune(self.keys.topic(topic), slot, backoff);
                }
                Control::IHave { .. } | Control::IWant { .. } if self.is_below(slot, Threshold::Gossip) => {}
                Control::IHave { topic, ids } => {
                    let key = self.keys.topic(topic);
                    for (id, _) in ids.zip(&mut offers) {
                        let requested = self.handle_ihave(key, slot, id);
                        // One request of an RPC is followed up. The keys are secret, so the peer cannot tell which.
                        promise = promise.max(requested.map(|id| (id, key)));
                    }
                }
                Control::IWant { ids } => {
                    for (id, _) in ids.zip(&mut requests) {
                        self.handle_iwant(slot, id);
                    }
                }
                Control::IDontWant { ids } => {
                    for (id, _) in ids.zip(&mut declines) {
                        self.handle_idontwant(slot, id);
                    }
                }
            }
        }

        if let Some((id, topic)) = promise {
            self.observe(slot, Conduct::Promised(topic, id));
        }
        if accepts_peers && let Some(exchange) = &self.prune_exchange {
            (exchange.dial_listed)(self, slot, rpc);
        }
    }

    /// Within an RPC, grows with each verification that adds no seen id.
    fn fruitless_verifications(&self) -> i128 {
        i128::from(self.stats.verifications).saturating_sub(self.seen.len() as i128)
    }

    /// Returns a message's key in the tables, and the result of the id function if there is one.
    pub(super) fn identify(
        &self,
        topic: &str,
        origin: Option<Origin>,
        data: &[u8],
    ) -> Option<(IdKey, Option<MessageId>)> {
        let Some(function) = &self.config.message_id else { return Some((self.keys.origin(&origin?), None)) };
        let (author, seqno) = origin.map(|origin| (origin.author, origin.seqno)).unzip();
        let id = function.call(&IdInput { topic, author, seqno, data });
        Some((self.keys.id(&id), Some(id)))
    }

    pub(super) fn is_replay(&self, origin: &Origin) -> bool {
        self.replays.is_replay(self.now, self.keys.hash(origin.author.as_bytes()), origin.seqno)
    }

    fn receive(&mut self, topic: TopicKey, slot: Slot, message: &wire::Message<'_>) -> Result<(), Loss> {
        let (Some(joined), Some(peer)) = (self.topics.get(&topic), self.peers.get(slot)) else { return Ok(()) };
        let name = joined.name.clone();
        let validate = joined.config.validate;
        let via = peer.id;
        let len = field_len(message.encoded.len());
        if len > self.config.max_delivered_len() {
            return Err(Loss::TooLong);
        }

        let is_signed = self.config.signing == Signing::Signed;
        let origin = message.origin();
        // Without a signature, anyone can claim an origin.
        let proved = origin.filter(|_| is_signed);
        if !is_signed && let Some(peer) = self.peers.get_mut(slot) {
            peer.sends_authors = peer.sends_authors.max(Some(origin.is_some()));
        }

        let id = (origin.is_some() || !is_signed).then(|| self.identify(&name, origin, message.data)).flatten();
        let Some((key, custom_id)) = id else { return self.verify(topic, slot, message) };

        let fingerprint = self.keys.hash(message.encoded);
        let forwarder = self.keys.hash(via.as_bytes());

        let first = self.seen.get(key);
        if let Some(first) = first {
            if !self.receive_duplicate(topic, slot, key, first, fingerprint) {
                return Ok(());
            }
            if let Outcome::Accepted(_) = first.outcome {
                self.verify(topic, slot, message)?;
                self.note_sender(topic, slot, first.outcome);
                return Ok(());
            }
        } else if proved.is_some_and(|origin| self.is_replay(&origin)) {
            return Err(Loss::Replayed);
        } else if !self.seen.has_room(&self.config, forwarder, self.peers.slots().len()) {
            return Err(Loss::SeenFull);
        }

        if origin.is_some_and(|origin| self.exceeds_rate(topic, &origin.author)) {
            return Err(Loss::AuthorRate);
        }
        if validate && !self.pending.admits(&self.config, len) {
            return Err(Loss::SlowValidator);
        }

        let expiry = self.after(self.config.seen_time);
        self.verify(topic, slot, message)?;
        match origin {
            // From before a restart.
            Some(origin) if origin.author == self.identity.peer_id() => return Ok(()),
            Some(origin) if is_signed && self.config.replay_window => {
                self.replays.record(self.now, self.keys.hash(origin.author.as_bytes()), origin.seqno);
            }
            _ => {}
        }

        if let Some(origin) = &proved {
            self.charge_author(topic, &origin.author);
        }

        let (frame, data) = copy_out(message);
        let envelope = Arc::new(Envelope { frame, topic, name: name.clone(), key, origin, custom_id });
        self.decline(slot, &envelope, data.len());
        let (author, seqno) = proved.map(|origin| (origin.author, origin.seqno)).unzip();
        let custom_id = envelope.custom_id.as_deref().map(Arc::from);
        let message = Message { topic: name, author, seqno, via, data, custom_id };
        let verified = Verified { envelope, message, fingerprint, senders: PeerSet::from_iter([slot]) };
        let outcome = if validate { self.request_verdict(slot, verified) } else { self.accept(verified) };
        self.seen.insert(expiry, key, forwarder, FirstCopy { fingerprint, outcome });

        // If an earlier copy was not accepted, this one takes its place.
        if let (Some(_), Outcome::Accepted(_)) = (first, outcome) {
            self.revise(key, FirstCopy { fingerprint, outcome });
        }
        Ok(())
    }

    /// Handles a copy under a seen id. True if it has other bytes and must be checked: once for each forwarder.
    fn receive_duplicate(
        &mut self,
        topic: TopicKey,
        slot: Slot,
        key: IdKey,
        first: FirstCopy,
        fingerprint: u64,
    ) -> bool {
        count(&mut self.stats.duplicates, 1);
        if first.fingerprint == fingerprint {
            self.backlog.cancel(slot, key);
            self.note_sender(topic, slot, first.outcome);
            return false;
        }
        self.peers.get_mut(slot).is_some_and(|peer| peer.recheck(key))
    }

    /// Whether an unsigned message was delivered before with its author, or without it.
    ///
    /// js-libp2p forwards it without the author, which can change its id. Both forms are forwarded,
    /// because a peer may accept only one of them.
    pub(super) fn has_delivered_other_form(&mut self, envelope: &Envelope, message: &Message) -> bool {
        if self.config.signing == Signing::Signed {
            return false;
        }
        if envelope.origin.is_none() {
            return self.seen.get(envelope.key.with_author()).is_some();
        }
        let Some((anonymous, Some(id))) = self.identify(&message.topic, None, &message.data) else { return false };
        // The copy without an author stands for one message. Further ones with the same data are new.
        if id.is_empty() || anonymous == envelope.key || self.seen.get(anonymous.with_author()).is_some() {
            return false;
        }
        let forwarder = self.keys.hash(message.via.as_bytes());
        // One place must remain for the message's own id.
        if self.seen.len().saturating_add(1) < self.config.max_seen {
            let mark = FirstCopy { fingerprint: 0, outcome: Outcome::Accepted(None) };
            self.seen.insert(self.after(self.config.seen_time), anonymous.with_author(), forwarder, mark);
        }
        self.seen.get(anonymous).is_some_and(|first| matches!(first.outcome, Outcome::Accepted(_)))
    }

    /// Notes that the peer, too, has sent a known message.
    fn note_sender(&mut self, topic: TopicKey, slot: Slot, outcome: Outcome) {
        match outcome {
            Outcome::Unaccepted(ticket) => {
                self.pending.add_sender(ticket, slot);
                self.note_other_source(topic, slot);
            }
            Outcome::Rejected => self.penalise_message(topic, slot, penalty::REJECTED),
            Outcome::Accepted(serial) => {
                let Some(cached) = self.cache.get(serial) else { return };
                if !cached.known_by.insert(slot) {
                    return;
                }
                if let Some(scorer) = &mut self.scorer
                    && !cached.is_own
                    && cached.envelope.topic == topic
                {
                    scorer.credit(self.now, slot, topic, Some(cached.since));
                }
                if let Some(topic) = self.topics.get_mut(&topic) {
                    topic.credit(slot);
                }

                let envelope = cached.envelope.clone();
                if self.peers.get(slot).is_some_and(|peer| !envelope.is_by(&peer.id)) {
                    self.note_other_source(topic, slot);
                    self.decline_feeding(slot, &envelope);
                }
            }
        }
    }

    /// Checks a message against the forwarder's rate and the signing policy. Penalises the peer if every implementation
    /// refuses the message.
    fn verify(&mut self, topic: TopicKey, slot: Slot, message: &wire::Message<'_>) -> Result<(), Loss> {
        self.charge_forwarder(topic, slot, message)?;
        let validity = match self.config.signing {
            Signing::Signed => {
                count(&mut self.stats.verifications, message.signature.is_some().into());
                message.check_signed(&mut self.author_keys)
            }
            Signing::Unsigned => message.check_unsigned(),
        };
        if let Validity::Invalid(_) = validity {
            self.penalise_message(topic, slot, penalty::INVALID);
        }
        match validity {
            Validity::Valid | Validity::Disputed(Flaw::Attributed | Flaw::NoPayload) => Ok(()),
            Validity::Disputed(Flaw::Signed | Flaw::Unsigned) | Validity::Invalid(Flaw::Signed | Flaw::Unsigned) => {
                Err(Loss::SigningDiffers)
            }
            Validity::Disputed(_) => Err(Loss::Disputed),
            Validity::Invalid(_) => Err(Loss::Invalid),
        }
    }
}

/// Returns an RPC with only this message, and the data within it.
///
/// This is the only copy. A slice would keep the peer's whole buffer alive, which no limit counts.
fn copy_out(message: &wire::Message<'_>) -> (Bytes, Bytes) {
    let encoded = message.encoded;
    let frame = Bytes::from(RpcBuilder::new().message(encoded).finish());
    let copy = frame.get(frame.len().saturating_sub(encoded.len())..).and_then(|copy| wire::Message::decode(copy).ok());
    let data = copy.map(|copy| frame.slice_ref(copy.data)).unwrap_or_default();
    (frame, data)
}
