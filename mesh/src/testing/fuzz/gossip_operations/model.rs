//! What a gossip node must do, in sets. The node chooses its mesh, and the model checks that the choice is allowed.

use alloc::{
    collections::{BTreeMap, BTreeSet},
    vec::Vec,
};
use core::{mem, time::Duration};

use septa_core::{Instant, PeerId, testing::identity};
use sha2::{Digest, Sha256};

use crate::{
    gossip::{
        Config, Event, Signing, Ticket,
        wire::{self, IdForm, MessageId, Origin},
    },
    testing::fuzz::scripted_gossip::{OWN, SECOND, Script, Sent, UNIX_NANOS},
};

type Topic = &'static str;

pub(super) const TOPICS: [Topic; 3] = ["a", "b", "c"];

/// A message. Its payload spells out all three fields.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub(super) struct Note {
    pub(super) topic: Topic,
    pub(super) author: u8,
    number: u8,
}

impl Note {
    /// One of few messages, so that operations often meet on the same.
    pub(super) fn remote(choice: u8) -> Self {
        let number = choice % 24;
        Self { topic: TOPICS[usize::from(number) % TOPICS.len()], author: number % 5, number }
    }

    pub(super) fn own(topic: Topic, number: u8) -> Self {
        Self { topic, author: OWN, number }
    }

    pub(super) fn seqno(self) -> u64 {
        UNIX_NANOS + u64::from(self.number)
    }

    pub(super) fn data(self) -> [u8; 3] {
        [self.topic.as_bytes()[0], self.author, self.number]
    }

    fn from_data(data: &[u8]) -> Self {
        Self { topic: known_topic(&data[..1]), author: data[1], number: data[2] }
    }
}

fn known_topic(name: impl AsRef<[u8]>) -> Topic {
    TOPICS.into_iter().find(|topic| topic.as_bytes() == name.as_ref()).unwrap()
}

/// What a connected peer has said and heard.
pub(super) struct ModelLink {
    pub(super) id: PeerId,
    pub(super) form: IdForm,
    /// Whether it has sent any subscription.
    pub(super) has_announced: bool,
    /// The topics that it has joined.
    pub(super) topics: BTreeSet<Topic>,
    /// The topics that it takes the node to have joined.
    pub(super) told: BTreeSet<Topic>,
    /// The topics in whose mesh it takes itself to be.
    pub(super) mesh: BTreeSet<Topic>,
    /// The topics for which it has sent GRAFT since the last PRUNE reached it.
    pub(super) grafted: BTreeSet<Topic>,
    /// The ids that it offered while the node lacked them.
    pub(super) offered: BTreeSet<MessageId>,
    pub(super) declined: BTreeMap<Note, Instant>,
    pub(super) requests: Vec<Note>,
    /// One entry for each copy of another author's message that it can be sent.
    pub(super) allowed: Vec<Note>,
    /// The messages that it was sent outside the mesh and without a request, on its current stream.
    pub(super) fed: BTreeSet<Note>,
}

impl ModelLink {
    pub(super) fn new(id: PeerId, form: IdForm) -> Self {
        Self {
            id,
            form,
            has_announced: false,
            topics: BTreeSet::new(),
            told: BTreeSet::new(),
            mesh: BTreeSet::new(),
            grafted: BTreeSet::new(),
            offered: BTreeSet::new(),
            declined: BTreeMap::new(),
            requests: Vec::new(),
            allowed: Vec::new(),
            fed: BTreeSet::new(),
        }
    }
}

pub(super) struct Pending {
    pub(super) note: Note,
    /// Known once the event has come.
    pub(super) ticket: Option<Ticket>,
    pub(super) senders: BTreeSet<u8>,
    deadline: Instant,
}

#[derive(Default)]
pub(super) struct Model {
    pub(super) config: Config,
    /// The peer ids of the authors, which are also the peers.
    pub(super) ids: Vec<PeerId>,
    own_id: Option<PeerId>,
    /// True for a topic with a validator.
    pub(super) joined: BTreeMap<Topic, bool>,
    pub(super) links: BTreeMap<u8, ModelLink>,
    pub(super) backoffs: BTreeMap<(PeerId, Topic), Instant>,
    pub(super) seen: BTreeSet<Note>,
    /// The seen messages by their id, in go's form.
    names: BTreeMap<MessageId, Note>,
    pub(super) accepted: BTreeSet<Note>,
    pub(super) rejected: BTreeSet<Note>,
    pub(super) pending: Vec<Pending>,
    /// Every message that each peer has sent.
    relayed: BTreeSet<(PeerId, Note)>,
    /// Peers that have forged a message or grafted too early.
    pub(super) guilty: BTreeSet<PeerId>,
    /// The copies that must be written in this step.
    pub(super) due: BTreeSet<(u8, Note)>,
    /// The message that must be delivered in this step.
    delivery: Option<Note>,
}

impl Model {
    pub(super) fn new(config: Config, ids: Vec<PeerId>) -> Self {
        let own_id = (config.signing == Signing::Signed).then(|| identity(OWN).peer_id());
        Self { config, ids, own_id, ..Self::default() }
    }

    /// `None` if messages are unsigned.
    fn author(&self, note: Note) -> Option<PeerId> {
        self.own_id.map(|own| self.ids.get(usize::from(note.author)).copied().unwrap_or(own))
    }

    pub(super) fn id(&self, note: Note, form: IdForm) -> MessageId {
        match self.author(note) {
            Some(author) => form.id(&Origin { author, seqno: note.seqno() }),
            None => Sha256::digest(note.data()).to_vec(),
        }
    }

    pub(super) fn record(&mut self, note: Note) {
        self.seen.insert(note);
        self.names.insert(self.id(note, IdForm::Go), note);
    }

    fn named(&self, id: MessageId) -> Note {
        let id = IdForm::parse(&id).map_or(id, |(_, origin)| IdForm::Go.id(&origin));
        *self.names.get(&id).expect("the node names a message that it has not verified")
    }

    pub(super) fn is_ignored(&self, script: &Script, peer: u8) -> bool {
        script.node.penalty(&self.links[&peer].id) >= self.config.ignore_penalty
    }

    pub(super) fn back_off(&mut self, now: Instant, peer: u8, topic: Topic, seconds: u64) {
        let end = self.backoffs.entry((self.links[&peer].id, topic)).or_insert(now);
        *end = now.saturating_add(Duration::from_secs(seconds).min(self.config.max_backoff)).max(*end);
    }

    /// Predicts what a genuine message causes.
    pub(super) fn receive(&mut self, script: &Script, peer: u8, note: Note) {
        let Some(&validates) = self.joined.get(note.topic).filter(|_| !self.is_ignored(script, peer)) else { return };
        self.relayed.insert((self.links[&peer].id, note));
        if let Some(pending) = self.pending.iter_mut().find(|pending| pending.note == note) {
            pending.senders.insert(peer);
        }
        if self.seen.contains(&note) || (validates && self.pending.len() == self.config.max_pending_messages) {
            return;
        }
        self.record(note);
        if validates {
            let deadline = script.now.saturating_add(self.config.validation_timeout);
            self.pending.push(Pending { note, ticket: None, senders: [peer].into(), deadline });
        } else {
            self.accept(script, note, &[peer].into());
        }
    }

    pub(super) fn accept(&mut self, script: &Script, note: Note, senders: &BTreeSet<u8>) {
        if !self.joined.contains_key(note.topic) {
            return;
        }
        self.accepted.insert(note);
        self.delivery = Some(note);
        for id in script.node.mesh(note.topic) {
            let peer = *self.links.iter().find(|(_, link)| link.id == id).unwrap().0;
            if senders.contains(&peer) || self.author(note) == Some(id) || self.is_ignored(script, peer) {
                continue;
            }
            let link = self.links.get_mut(&peer).unwrap();
            // An IDONTWANT ends at the first heartbeat after three.
            let age = link.declined.get(&note).map_or(Duration::MAX, |at| script.now.saturating_duration_since(*at));
            link.allowed.extend((age >= 3 * SECOND || script.is_stalled(peer)).then_some(note));
            self.due.extend((age >= 4 * SECOND && !script.is_stalled(peer)).then_some((peer, note)));
        }
    }

    /// Takes the output of a step, and compares it and the node's state with the model.
    pub(super) fn check(&mut self, script: &mut Script) {
        script.events.drain(..).for_each(|event| self.check_event(script.now, event));
        script.sent.drain(..).for_each(|(at, peer, sent)| self.check_sent(at, peer, sent));
        assert_eq!((self.delivery, mem::take(&mut self.due)), (None, BTreeSet::new()), "not delivered or not sent");
        assert!(self.pending.iter().all(|pending| pending.ticket.is_some() && script.now < pending.deadline));

        let (node, memory) = (&script.node, script.node.memory());
        for topic in TOPICS {
            let subscribers = self.peers(|link| link.topics.contains(topic));
            assert_eq!(BTreeSet::from_iter(node.peers(topic)), subscribers);
            assert!(node.mesh(topic).all(|id| subscribers.contains(&id) && self.joined.contains_key(topic)));
        }
        for id in self.ids.iter().filter(|id| node.penalty(id) > 0 && !self.guilty.contains(id)) {
            assert!(
                self.rejected.iter().any(|note| self.relayed.contains(&(*id, *note))),
                "an honest peer is penalised"
            );
        }
        assert_eq!((memory.seen, memory.pending_messages), (self.seen.len(), self.pending.len()));
        let stalled = self.links.keys().filter(|peer| script.is_stalled(**peer)).count();
        assert!(memory.queued_messages <= stalled * self.config.max_queue_messages);
        assert!(memory.backoffs <= self.config.max_backoffs);
    }

    fn peers(&self, matches: impl Fn(&ModelLink) -> bool) -> BTreeSet<PeerId> {
        self.links.values().filter(|link| matches(link)).map(|link| link.id).collect()
    }

    fn check_event(&mut self, now: Instant, event: Event) {
        match event {
            Event::Message(message) => {
                let note = self.delivery.take().expect("an unexpected delivery");
                assert_eq!((&*message.topic, message.author), (note.topic, self.author(note)));
                assert_eq!(*message.data, note.data());
            }
            Event::Validate { ticket, message } => {
                let pending = self.pending.last_mut().expect("an unexpected ticket");
                assert_eq!((pending.ticket.replace(ticket), pending.note), (None, Note::from_data(&message.data)));
            }
            Event::Expired { ticket, .. } => {
                let oldest = self.pending.remove(0);
                assert!(oldest.ticket == Some(ticket) && oldest.deadline <= now);
            }
            _ => {}
        }
    }

    fn check_sent(&mut self, at: Instant, peer: u8, sent: Sent) {
        let link = self.links.get_mut(&peer).unwrap();
        let peer_id = link.id;
        match sent {
            Sent::Subscription(topic, true) => _ = link.told.insert(known_topic(topic)),
            Sent::Subscription(topic, false) => _ = (link.told.remove(&*topic), link.mesh.remove(&*topic)),
            Sent::Graft(topic) => {
                let topic = known_topic(topic);
                assert!(link.told.contains(topic) && link.topics.contains(topic), "GRAFT without both subscriptions");
                let is_free = self.backoffs.get(&(peer_id, topic)).is_none_or(|end| *end <= at);
                assert!(!link.mesh.insert(topic) || is_free, "GRAFT within a backoff");
            }
            Sent::Prune(topic, seconds) => {
                link.mesh.remove(&*topic);
                link.grafted.remove(&*topic);
                self.back_off(at, peer, known_topic(topic), seconds);
            }
            Sent::Message(encoded) => {
                let note = Note::from_data(wire::Message::decode(&encoded).unwrap().data);
                if note.author != OWN {
                    // A peer that may have no other source gets one copy of a message that has passed the mesh.
                    match link.allowed.iter().position(|allowed| *allowed == note) {
                        Some(index) => _ = link.allowed.swap_remove(index),
                        None => assert!(link.fed.insert(note), "a copy that the peer must not get"),
                    }
                }
                assert!(self.accepted.contains(&note) && self.author(note) != Some(peer_id));
                self.due.remove(&(peer, note));
            }
            // The greeting.
            Sent::IWant(id) | Sent::IDontWant(id) if IdForm::parse(&id).is_some_and(|(_, id)| id.seqno == 0) => {}
            Sent::IWant(id) => assert!(link.offered.contains(&id), "IWANT for a message that was seen or not offered"),
            Sent::IHave(id) => assert!(self.accepted.contains(&self.named(id)), "IHAVE before the verdict"),
            Sent::IDontWant(id) => assert_ne!(self.author(self.named(id)), Some(peer_id)),
        }
    }

    /// Checks the node after all peers have read for longer than any backoff.
    pub(super) fn check_at_rest(&self, script: &Script) {
        let (node, memory) = (&script.node, script.node.memory());
        assert!(self.links.values().all(|link| link.told.iter().eq(self.joined.keys())), "a subscription was lost");
        for topic in TOPICS {
            let mesh = BTreeSet::from_iter(node.mesh(topic));
            assert_eq!(mesh, self.peers(|link| link.mesh.contains(topic)), "the mesh is not symmetric");
            let eligible = self.peers(|link| link.topics.contains(topic) && node.penalty(&link.id) == 0).len();
            let can_graft = self.joined.contains_key(topic) && memory.backoffs == 0;
            let least = if can_graft { eligible.min(self.config.mesh_low) } else { 0 };
            assert!((least..=self.config.mesh_high).contains(&mesh.len()));
        }
        assert_eq!([memory.queued_bytes, memory.backlog_bytes, memory.control_bytes, memory.cache_bytes], [0; 4]);
        assert_eq!([memory.pending_bytes, memory.held_bytes, memory.unwanted_ids], [0; 3]);
    }
}
