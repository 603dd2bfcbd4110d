//! The control messages that carry ids: IHAVE, IWANT and IDONTWANT.
//!
//! Each implementation writes default ids in its own form. A peer that is offered an id in another form requests it,
//! does not recognise the answer, and penalises this node for a broken promise. So a peer whose form is unknown is
//! offered one id, once. It then has a message to offer in turn, which shows its form.
//!
//! The form of that one id is guessed from identify. The fallback is that of rust-libp2p, where one foreign id makes a
//! score negative. The peer's offer can be late: rust-libp2p sends its first IHAVE 5 s after its start. py-libp2p has a
//! default heartbeat of two minutes, and sends no IHAVE to a peer in backoff.

use alloc::{collections::BTreeMap, sync::Arc, vec::Vec};
use core::cmp::Reverse;

use super::{Gossip, count, wrap};
use crate::gossip::{
    MAX_ID_LEN,
    score::Threshold,
    state::{
        cache::{Cached, Envelope},
        implementation::Implementation,
        keys::{IdKey, TopicKey},
        peer::{Dialect, PeerState},
        peer_set::{PeerSet, Slot},
        queue::{PROMISE, Purpose, Queued, REFERENCE_LEN},
        seen::Outcome,
    },
    wire::{IdForm, Origin},
};

/// Heartbeats for which an IDONTWANT holds.
const UNWANTED_HEARTBEATS: u32 = 3;

/// An offer of fewer ids says too little about a peer that requests all of them.
const MIN_TELLING_OFFER: usize = 4;

/// Which messages a peer is offered.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Scope {
    /// All recent messages, if the form of the peer's ids is known.
    Recent,
    /// All recent messages, or one of them if the form of the peer's ids is a guess.
    Probe,
    /// Works like `Probe`, for the messages in their last heartbeat of gossip that the peer was never offered.
    LastChance,
}

impl Gossip {
    /// Reads an id that the peer has written itself, and learns its form. Returns `None` for a foreign id.
    fn read_id(&mut self, slot: Slot, id: &[u8]) -> Option<(IdKey, Option<Origin>)> {
        let parsed = IdForm::parse(id);
        if self.config.message_id.is_some() {
            let key = self.keys.id(id);
            // A default id is foreign, unless the function makes the same.
            let is_ours = |origin| self.identify("", Some(origin), &[]).is_some_and(|(ours, _)| ours == key);
            let is_foreign = parsed.is_some_and(|(_, origin)| self.seen.get(key).is_none() && !is_ours(origin));
            self.peers.get_mut(slot)?.dialect = if is_foreign { Dialect::Foreign } else { Dialect::Custom };
            return (!is_foreign).then_some((key, None));
        }
        let dialect = &mut self.peers.get_mut(slot)?.dialect;
        let was_probed = matches!(dialect, Dialect::Probed(_));
        if !matches!(dialect, Dialect::Known(_)) {
            *dialect = parsed.map_or(Dialect::Foreign, |(form, _)| Dialect::Known(form));
        }
        // The messages that the probe left out may be too old by the next heartbeat.
        if was_probed {
            for (key, name) in self.cache.topics() {
                if self.subscribers(key).contains(slot) && !self.is_below(slot, Threshold::Gossip) {
                    self.offer(key, &name, slot, Scope::Recent);
                }
            }
        }
        parsed.map(|(_, origin)| (self.keys.origin(&origin), Some(origin)))
    }

    /// Requests an unseen message from every peer that offers it, so a peer that never answers suppresses nothing.
    ///
    /// Returns the key of the requested message, unless its id is foreign.
    pub(super) fn handle_ihave(&mut self, topic: TopicKey, slot: Slot, id: &[u8]) -> Option<IdKey> {
        count(&mut self.stats.offers_received, 1);
        let read = self.read_id(slot, id);
        if let Some((key, origin)) = read {
            self.note_offer(topic, slot, key, origin);
        }
        let is_wanted = match read.map(|(key, origin)| (self.seen.get(key), origin)) {
            Some((Some(copy), _)) => {
                if let Outcome::Accepted(serial) = copy.outcome
                    && let Some(cached) = self.cache.get(serial)
                {
                    cached.known_by.insert(slot);
                }
                false
            }
            Some((None, Some(origin))) => {
                origin.author != self.identity.peer_id()
                    && !self.is_replay(&origin)
                    && !self.exceeds_rate(topic, &origin.author)
            }
            Some((None, None)) => true,
            // It may name a seen message, so it is requested only once.
            None => self.foreign_ids.get(&self.keys.id(id)).is_none(),
        };

        let peer = self.peers.get_mut(slot).filter(|_| is_wanted && self.topics.contains_key(&topic))?;
        let is_js = peer.implementation == Implementation::Js;
        let traffic = peer.traffic();
        if traffic.asked >= self.config.max_asked_ids || !traffic.control.ask(id) {
            return None;
        }

        if is_js {
            traffic.control.spread_requests();
        }
        traffic.asked = traffic.asked.saturating_add(1);
        count(&mut self.stats.asked, 1);
        self.peers.wake(slot);
        if read.is_none() {
            self.foreign_ids.touch(self.keys.id(id));
        }
        read.map(|(key, _)| key)
    }

    /// Notes that the peer has a message, and whether it has it from another source.
    fn note_offer(&mut self, topic: TopicKey, slot: Slot, key: IdKey, origin: Option<Origin>) {
        self.backlog.cancel(slot, key);
        let is_author = origin.zip(self.peers.get(slot)).is_some_and(|(origin, peer)| origin.author == peer.id);
        // Stock peers also offer a message to the node from which they have it.
        if !is_author && self.cached(key).is_some_and(|cached| !cached.served.contains(slot)) {
            self.note_other_source(topic, slot);
        }
    }

    fn cached(&mut self, key: IdKey) -> Option<&mut Cached> {
        let Outcome::Accepted(serial) = self.seen.get(key)?.outcome else { return None };
        self.cache.get(serial)
    }

    /// Answers a request, even after an IDONTWANT. The id is an echo of ours, so it does not show the peer's form.
    pub(super) fn handle_iwant(&mut self, slot: Slot, id: &[u8]) {
        count(&mut self.stats.requests_received, 1);
        let key = match self.config.message_id {
            Some(_) => self.keys.id(id),
            None => {
                let Some((_, origin)) = IdForm::parse(id) else { return };
                // An author is not offered its own message, so this is no echo but the greeting of version 1.1.
                if self.peers.get(slot).is_some_and(|peer| peer.id == origin.author) {
                    self.read_id(slot, id);
                }
                self.keys.origin(&origin)
            }
        };
        let Some(Outcome::Accepted(serial)) = self.seen.get(key).map(|copy| copy.outcome) else { return };
        let Some(cached) = self.cache.get(serial) else { return };
        if cached.count_answer(slot, self.config.max_answers_per_id) {
            let answer =
                Queued { envelope: cached.envelope.clone(), serial, purpose: Purpose::Answer, since: self.now };
            let is_queued = self.enqueue(slot, &answer);
            count(&mut self.stats.answered, is_queued.into());
            if is_queued {
                self.held.handle_served(serial);
            }
            self.infer_subscription(answer.envelope.topic, slot);

            let Some(traffic) = self.peers.get_mut(slot).map(PeerState::traffic) else { return };
            traffic.unrequested = traffic.unrequested.and_then(|count| count.checked_sub(1));
            let has_requested_all = traffic.unrequested == Some(0);
            self.feed_if_starved(slot, &answer, has_requested_all);
        }
    }

    pub(super) fn handle_idontwant(&mut self, slot: Slot, id: &[u8]) {
        let expiry = self.after(self.config.heartbeats(UNWANTED_HEARTBEATS));
        let (Some((key, origin)), Some(peer)) = (self.read_id(slot, id), self.peers.get_mut(slot)) else { return };
        // An author is never sent its own message.
        let is_author = origin.is_some_and(|origin| origin.author == peer.id);
        if is_author {
            return;
        }
        if peer.traffic().unwanted.len() < self.config.max_unwanted_ids {
            peer.traffic().unwanted.insert(key, expiry);
        }

        if let Some(message) = self.backlog.cancel(slot, key) {
            count(&mut self.stats.held_back, 1);
            self.offer_later(slot, &message);
        }
        if let Some(topic) = self.cached(key).map(|cached| cached.envelope.topic) {
            self.note_other_source(topic, slot);
            self.stop_feeding(topic, slot);
        }
    }

    /// Sends the mesh IDONTWANT for a message with `len` bytes of data that came from `source`.
    pub(super) fn decline(&mut self, source: Slot, envelope: &Envelope, len: usize) {
        if len < self.config.idontwant_len {
            return;
        }
        for slot in self.mesh_of(envelope.topic).iter().filter(|slot| *slot != source) {
            let peer = self.peers.get(slot).filter(|peer| peer.reads_idontwant && !envelope.is_by(&peer.id));
            if let Some(form) = peer.and_then(|peer| peer.dialect.form()) {
                self.peers.send(slot, |control| control.decline(&envelope.id(form)));
            }
        }
    }

    pub(super) fn gets_gossip(&self, slot: Slot) -> bool {
        !self.floodsub.contains(slot) && !self.is_below(slot, Threshold::Gossip)
    }

    /// Offers recent messages to the mesh, to peers that have missed one, and to some other subscribers.
    ///
    /// The remaining subscribers are offered a message in its last heartbeat. By then any mesh has delivered it, so
    /// that offer causes no duplicate.
    pub(super) fn emit_gossip(&mut self) {
        let mut missed = BTreeMap::<TopicKey, PeerSet>::new();
        for (slot, peer) in self.peers.iter_mut() {
            for topic in peer.heartbeat(self.now, &self.config, self.backlog.len(slot) > 0).into_iter().flatten() {
                missed.entry(topic).or_default().insert(slot);
            }
        }

        // Topics take turns in going first, because they share the room in a peer's queue.
        let mut topics = self.cache.topics();
        let first = wrap(self.heartbeat_count, topics.len()).unwrap_or(0);
        topics.rotate_left(first);

        for (key, name) in topics {
            let mesh = self.mesh_of(key);
            let forwarded_to = self.forwarded_to(key);
            let missed = missed.remove(&key).unwrap_or_default();
            let subscribers = self.subscribers(key).iter().filter(|slot| self.gets_gossip(*slot));
            let (due, others): (Vec<_>, Vec<_>) =
                subscribers.partition(|slot| forwarded_to.contains(*slot) || missed.contains(*slot));
            let is_in_doubt = self.topics.get(&key).is_some_and(|topic| topic.is_in_doubt());
            let share = if is_in_doubt {
                others.len()
            } else {
                self.config.gossip_peers.min(others.len()).max(others.len() / 4)
            };

            // Taking turns reaches more peers in a message's three heartbeats than drawing lots.
            let start = wrap(self.heartbeat_count.wrapping_mul(share as u64), others.len()).unwrap_or(0);
            for slot in due.iter().chain(others.iter().cycle().skip(start).take(share)) {
                // A mesh peer would not offer the message in turn, so the probe would be wasted.
                self.offer(key, &name, *slot, if mesh.contains(*slot) { Scope::Recent } else { Scope::Probe });
            }
            for slot in others.iter().cycle().skip(start).take(others.len()).skip(share) {
                self.offer(key, &name, *slot, Scope::LastChance);
            }
            for slot in others {
                self.send_unofferable(key, slot);
            }
        }
    }

    /// Offers the peer the messages that it may lack, as far as they could leave in time, and pins them until then.
    pub(super) fn offer(&mut self, topic: TopicKey, name: &Arc<str>, slot: Slot, scope: Scope) {
        // The offer itself can wait for a heartbeat.
        let pinned_until = self.after(PROMISE.saturating_add(self.config.heartbeat));
        let Some(peer) = self.peers.get_mut(slot) else { return };
        let (form, is_probe) = match (peer.dialect, peer.dialect.form()) {
            (Dialect::Known(_) | Dialect::Custom, Some(form)) => (form, false),
            (Dialect::Guessed(form), _) if scope != Scope::Recent => (form, true),
            _ => return,
        };

        let min_age = if scope == Scope::LastChance { self.history_gossip.saturating_sub(1) } else { 0 };
        let repeated =
            self.cache.unrequested(topic, slot).take(if scope == Scope::LastChance { 0 } else { usize::MAX });
        let mut candidates: Vec<_> = self.cache.unoffered(topic, slot, min_age).chain(repeated).collect();
        // The newest message stays in the peer's cache longest, so the peer can offer it in turn.
        if is_probe {
            candidates.sort_unstable_by_key(|serial| Reverse(*serial));
        }

        let mut ids = BTreeMap::new();
        for serial in candidates {
            let Some(cached) = self.cache.get(Some(serial)) else { continue };
            let id = cached.envelope.id(form);
            let is_unfit = peer.obstacle(&self.config, &cached.envelope).is_some();
            if is_unfit || cached.envelope.is_by(&peer.id) || id.len() > MAX_ID_LEN {
                continue;
            }
            let len = Some(cached.envelope.frame.len()).filter(|len| *len <= self.config.max_common_len());
            let traffic = peer.traffic();
            if !traffic.queue.promise(&self.config, len.unwrap_or(REFERENCE_LEN).max(id.len())) {
                if ids.len() >= MIN_TELLING_OFFER {
                    traffic.unrequested = Some(ids.len());
                }
                break;
            }
            cached.pinned_until = pinned_until;
            cached.offered.insert(slot);
            ids.insert(serial, id);
            if is_probe {
                break;
            }
        }

        if ids.is_empty() {
            return;
        }
        if is_probe {
            peer.dialect = Dialect::Probed(form);
        }
        count(&mut self.stats.offered, ids.len());
        self.peers.send(slot, |control| control.offer(name, ids.into_values().collect()));
    }
}
