//! Recent messages, and which peers have them.

use alloc::{
    collections::{BTreeMap, VecDeque},
    sync::Arc,
    vec::Vec,
};

use bytes::Bytes;
use septa_core::{Instant, PeerId};

use super::{
    keys::{IdKey, TopicKey},
    peer_set::{PeerSet, Slot},
};
use crate::gossip::{
    Config,
    wire::{IdForm, Message, MessageId, Origin, Rpc},
};

/// Counted for each message besides its bytes, so that tiny messages cannot exceed the limit many times over.
const OVERHEAD: usize = 384;

/// A message's place in the cache. Never reused.
pub(crate) type Serial = u64;

/// A message that is ready to send, shared by the cache and all queues.
#[derive(Clone)]
pub(crate) struct Envelope {
    /// An RPC that holds only this message.
    pub(crate) frame: Bytes,
    pub(crate) topic: TopicKey,
    /// The topic's name, which this node may not know otherwise.
    pub(crate) name: Arc<str>,
    pub(crate) key: IdKey,
    pub(crate) origin: Option<Origin>,
    /// The result of the id function, if there is one.
    pub(crate) custom_id: Option<MessageId>,
}

impl Envelope {
    pub(crate) fn is_by(&self, peer: &PeerId) -> bool {
        self.origin.is_some_and(|origin| origin.author == *peer)
    }

    pub(crate) fn id(&self, form: IdForm) -> MessageId {
        let (None, Some(origin)) = (&self.custom_id, &self.origin) else {
            return self.custom_id.clone().unwrap_or_default();
        };
        let key = || only_message(&self.frame)?.key;
        form.id_with_key(origin, (form == IdForm::Js).then(key).flatten())
    }

    fn size(&self) -> usize {
        self.frame.len().saturating_add(self.custom_id.as_ref().map_or(0, Vec::len)).saturating_add(OVERHEAD)
    }
}

/// Returns the message in the frame of an [`Envelope`].
pub(crate) fn only_message(frame: &[u8]) -> Option<Message<'_>> {
    Rpc::decode(frame).ok()?.messages().next()
}

pub(crate) struct Cached {
    pub(crate) envelope: Arc<Envelope>,
    /// Peers that have sent or offered the message.
    pub(crate) known_by: PeerSet,
    /// Peers for which it was queued and not dropped.
    pub(crate) served: PeerSet,
    /// Peers to which it was offered.
    pub(crate) offered: PeerSet,
    /// It was offered, so it stays until then.
    pub(crate) pinned_until: Instant,
    /// When it was accepted or published.
    pub(crate) since: Instant,
    /// Whether this node has published it. Its echoes then earn no score.
    pub(crate) is_own: bool,
    /// The peers whose IWANT was answered once, twice, and so on.
    answers: Vec<PeerSet>,
    heartbeat: u64,
}

impl Cached {
    fn may_be_missed_by(&self, slot: Slot) -> bool {
        !self.known_by.contains(slot) && !self.served.contains(slot)
    }

    /// Counts an answer to the peer. False if it has had `max`.
    pub(crate) fn count_answer(&mut self, slot: Slot, max: usize) -> bool {
        if self.answers.len() < max && self.answers.iter().all(|peers| peers.contains(slot)) {
            self.answers.reserve_exact(1);
            self.answers.push(PeerSet::default());
        }
        self.answers.iter_mut().any(|peers| peers.insert(slot))
    }
}

#[derive(Default)]
pub(crate) struct Cache {
    entries: VecDeque<Cached>,
    /// The serial of the first entry.
    first: Serial,
    /// The name of each topic that has messages to offer, and these messages in order.
    fresh: BTreeMap<TopicKey, (Arc<str>, VecDeque<Serial>)>,
    size: usize,
    heartbeat: u64,
}

impl Cache {
    pub(crate) fn size(&self) -> usize {
        self.size
    }

    pub(crate) fn first(&self) -> Serial {
        self.first
    }

    pub(crate) fn get(&mut self, serial: Option<Serial>) -> Option<&mut Cached> {
        self.entries.get_mut(position(self.first, serial?)?)
    }

    /// Adds a message, and drops the oldest to make room. Returns `None` if they are pinned.
    pub(crate) fn insert(
        &mut self,
        now: Instant,
        config: &Config,
        envelope: Arc<Envelope>,
        known_by: PeerSet,
    ) -> Option<Serial> {
        while self.size > config.max_cache_bytes.checked_sub(envelope.size())? {
            self.evict(now, 0)?;
        }

        let serial = self.first.saturating_add(self.entries.len() as u64);
        self.size = self.size.saturating_add(envelope.size());
        self.fresh
            .entry(envelope.topic)
            .or_insert_with(|| (envelope.name.clone(), VecDeque::new()))
            .1
            .push_back(serial);
        self.entries.push_back(Cached {
            envelope,
            since: now,
            is_own: true,
            offered: PeerSet::default(),
            known_by,
            served: PeerSet::default(),
            pinned_until: now,
            answers: Vec::new(),
            heartbeat: self.heartbeat,
        });
        Some(serial)
    }

    /// Drops the oldest message, if it has lasted `heartbeats` heartbeats and is not pinned.
    fn evict(&mut self, now: Instant, heartbeats: u64) -> Option<()> {
        self.entries
            .front()
            .filter(|entry| entry.pinned_until <= now && entry.heartbeat.abs_diff(self.heartbeat) >= heartbeats)?;

        let envelope = self.entries.pop_front()?.envelope;
        if let Some((_, serials)) = self.fresh.get_mut(&envelope.topic)
            && serials.front() == Some(&self.first)
        {
            serials.pop_front();
        }

        self.first = self.first.saturating_add(1);
        self.size = self.size.saturating_sub(envelope.size());
        Some(())
    }

    /// The topics that have messages to offer.
    pub(crate) fn topics(&self) -> Vec<(TopicKey, Arc<str>)> {
        self.fresh.iter().map(|(key, (name, _))| (*key, name.clone())).collect()
    }

    /// Returns the messages to offer that the peer may lack and was not offered, the oldest first.
    ///
    /// Leaves out those that have lasted less than `min_age` heartbeats.
    pub(crate) fn unoffered(&self, topic: TopicKey, slot: Slot, min_age: u64) -> impl Iterator<Item = Serial> {
        let old = self.fresh(topic).take_while(move |(_, entry)| entry.heartbeat.abs_diff(self.heartbeat) >= min_age);
        old.filter(move |(_, entry)| entry.may_be_missed_by(slot) && !entry.offered.contains(slot))
            .map(|(serial, _)| serial)
    }

    /// Returns the messages to offer that the peer may lack although it was offered them, the newest first.
    pub(crate) fn unrequested(&self, topic: TopicKey, slot: Slot) -> impl Iterator<Item = Serial> {
        let entries = self.fresh(topic).rev();
        entries
            .filter(move |(_, entry)| entry.may_be_missed_by(slot) && entry.offered.contains(slot))
            .map(|(serial, _)| serial)
    }

    fn fresh(&self, topic: TopicKey) -> impl DoubleEndedIterator<Item = (Serial, &Cached)> {
        let serials = self.fresh.get(&topic).into_iter().flat_map(|(_, serials)| serials);
        serials.filter_map(|serial| Some((*serial, self.entries.get(position(self.first, *serial)?)?)))
    }

    /// Returns all of a topic's messages from `since` on of which the peer may know nothing, the oldest first.
    pub(crate) fn unannounced(&self, topic: TopicKey, slot: Slot, since: Instant) -> Vec<(Serial, Arc<Envelope>)> {
        let entries = (self.first..).zip(&self.entries);
        entries
            .filter(|(_, entry)| entry.envelope.topic == topic && since <= entry.since)
            .filter(|(_, entry)| entry.may_be_missed_by(slot) && !entry.offered.contains(slot))
            .map(|(serial, entry)| (serial, entry.envelope.clone()))
            .collect()
    }

    pub(crate) fn forget(&mut self, slot: Slot) {
        for Cached { known_by, served, offered, answers, .. } in &mut self.entries {
            for peers in answers.iter_mut().chain([known_by, served, offered]) {
                peers.remove(slot);
            }
        }
    }

    /// Ages the messages by a heartbeat. Each is kept for `kept` heartbeats, and offered in `offered`.
    pub(crate) fn shift(&mut self, now: Instant, kept: u64, offered: u64) {
        self.heartbeat = self.heartbeat.saturating_add(1);
        while self.evict(now, kept).is_some() {}
        let stale = self.entries.partition_point(|entry| entry.heartbeat.abs_diff(self.heartbeat) >= offered);
        let first_fresh = self.first.saturating_add(stale as u64);
        self.fresh.retain(|_, (_, serials)| {
            serials.drain(..serials.partition_point(|serial| *serial < first_fresh));
            !serials.is_empty()
        });
        self.entries.shrink_to(self.entries.len().saturating_mul(4));
    }
}

fn position(first: Serial, serial: Serial) -> Option<usize> {
    usize::try_from(serial.checked_sub(first)?).ok()
}
