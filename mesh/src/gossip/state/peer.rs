//! The connected peers that speak gossipsub.

use alloc::{
    boxed::Box,
    collections::{BTreeMap, BTreeSet, VecDeque},
    vec::Vec,
};

use septa_core::{
    Instant, PeerId, ProtocolId, Role,
    machine::{Arrival, Peer},
    protocol::identify::RemoteInfo,
};

use super::{
    cache::{Envelope, only_message},
    control::{ControlQueue, Pacer},
    implementation::Implementation,
    keys::{IdKey, TopicKey},
    peer_set::{PeerSet, Slot},
    penalty::Penalty,
    queue::Queue,
    session::Session,
};
use crate::gossip::{Config, Loss, wire::IdForm};

/// Ids remembered for a peer whose altered copy was checked. Beyond that, it could as well send new messages.
const MAX_RECHECKED: usize = 64;

/// What is known about the way in which a peer names messages.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Dialect {
    /// It has sent no id yet.
    Guessed(IdForm),
    /// It has sent no id yet, and was offered one in the guessed form.
    Probed(IdForm),
    Known(IdForm),
    /// It is taken to use this node's id function.
    Custom,
    /// Its ids cannot be matched with this node's.
    Foreign,
}

impl Dialect {
    /// The form in which to write ids for the peer. The result of an id function is the same in every form.
    pub(crate) fn form(self) -> Option<IdForm> {
        match self {
            Self::Guessed(form) | Self::Probed(form) | Self::Known(form) => Some(form),
            Self::Custom => Some(IdForm::Go),
            Self::Foreign => None,
        }
    }
}

/// The state that only a peer with recent traffic needs.
#[derive(Default)]
pub(crate) struct Traffic {
    pub(crate) control: ControlQueue,
    pub(crate) queue: Queue,
    /// The ids of its IDONTWANT, each with its expiry.
    pub(crate) unwanted: BTreeMap<IdKey, Instant>,
    /// Ids requested from it in this heartbeat.
    pub(crate) asked: usize,
    /// Topics on which a message for it was held back or dropped in this heartbeat.
    pub(crate) missed: BTreeSet<TopicKey>,
    /// How many ids it has not requested of this heartbeat's offer, if that offer had no room for all messages.
    pub(crate) unrequested: Option<usize>,
    /// The topics on which it was sent all cached messages in this heartbeat. Stops each IWANT from scanning the cache.
    pub(crate) caught_up: BTreeSet<TopicKey>,
    /// Whether a message waits that it may get from no other peer.
    pub(crate) is_relied_on: bool,
}

/// The latest messages that a peer was forwarded while it showed no other source.
#[derive(Clone, Copy)]
pub(crate) struct Forwarded {
    /// `None` if they belong to several topics.
    pub(crate) topic: Option<TopicKey>,
    /// Until when they can be in its stream.
    pub(crate) until: Instant,
}

/// Whether the peer has named an address at which others can dial it.
pub(crate) fn listens(remote: &RemoteInfo) -> bool {
    !remote.info().listen_addrs.is_empty()
}

pub(crate) struct PeerState {
    handle: Peer,
    pub(crate) id: PeerId,
    pub(crate) connected_at: Instant,
    pub(crate) is_outbound: bool,
    /// `None` until it is identified.
    pub(crate) listens: Option<bool>,
    pub(crate) forwarded: Option<Forwarded>,
    pub(crate) reads_idontwant: bool,
    pub(crate) implementation: Implementation,
    /// The longest frame that it wants, if it has announced one.
    pub(crate) max_frame_len: Option<u32>,
    /// Whether any of its unsigned messages had an author; `None` until the first.
    pub(crate) sends_authors: Option<bool>,
    /// `None` once it has sent a subscription, or the greeting of a Septa node.
    pub(crate) heartbeats_without_greeting: Option<u8>,
    pub(crate) dialect: Dialect,
    pub(crate) penalty: Penalty,
    /// Its topics that this node has not joined, sorted. The others list their subscribers themselves.
    pub(crate) topics: Vec<TopicKey>,
    pub(crate) pacer: Pacer,
    pub(crate) traffic: Option<Box<Traffic>>,
    pub(crate) session: Session,
    /// Whether it has greeted as a Septa node, on this connection or an earlier one of the session.
    pub(crate) can_resume: bool,
    rechecked: VecDeque<IdKey>,
}

impl PeerState {
    pub(crate) fn new(
        now: Instant,
        handle: Peer,
        protocol: &ProtocolId,
        connection_info: &Arrival,
        config: &Config,
        penalty: Penalty,
    ) -> Self {
        let implementation = Implementation::of(connection_info.info.as_ref());
        Self {
            handle,
            id: connection_info.id,
            connected_at: now,
            is_outbound: connection_info.role == Role::Dialer,
            listens: connection_info.info.as_ref().map(listens),
            forwarded: None,
            reads_idontwant: !protocol.as_str().ends_with("/1.1.0"),
            implementation,
            max_frame_len: None,
            sends_authors: None,
            heartbeats_without_greeting: Some(0),
            dialect: if config.message_id.is_some() {
                Dialect::Custom
            } else {
                Dialect::Guessed(implementation.id_form())
            },
            penalty,
            topics: Vec::new(),
            pacer: Pacer::default(),
            traffic: None,
            session: Session::default(),
            can_resume: false,
            rechecked: VecDeque::new(),
        }
    }

    /// Returns why the peer must not be sent a message, if it must not.
    pub(crate) fn obstacle(&self, config: &Config, envelope: &Envelope) -> Option<Loss> {
        let max_len = self.max_frame_len.map_or(self.implementation.max_frame_len(), |len| len as usize);
        if envelope.frame.len() > max_len.max(config.max_common_len()) {
            return Some(Loss::TooLongToForward);
        }
        // py-libp2p takes the signature of such a message for a wrong one.
        let lacks_payload = || only_message(&envelope.frame).is_some_and(|message| message.is_signed_without_payload());
        (self.implementation == Implementation::Py && lacks_payload()).then_some(Loss::Disputed)
    }

    pub(crate) fn traffic(&mut self) -> &mut Traffic {
        self.traffic.get_or_insert_default()
    }

    pub(crate) fn has_topic(&self, topic: TopicKey) -> bool {
        self.topics.binary_search(&topic).is_ok()
    }

    pub(crate) fn add_topic(&mut self, config: &Config, topic: TopicKey) {
        if let Err(index) = self.topics.binary_search(&topic)
            && self.topics.len() < config.max_topics_per_peer
        {
            self.topics.insert(index, topic);
        }
    }

    pub(crate) fn remove_topic(&mut self, topic: TopicKey) -> bool {
        let Ok(index) = self.topics.binary_search(&topic) else { return false };
        self.topics.remove(index);
        true
    }

    /// Notes that the peer's altered copy of a message is checked. False if one was already.
    pub(crate) fn recheck(&mut self, id: IdKey) -> bool {
        let is_first = !self.rechecked.contains(&id);
        if is_first {
            self.rechecked.truncate(MAX_RECHECKED - 1);
            self.rechecked.push_front(id);
        }
        is_first
    }

    /// Begins a heartbeat, and frees the traffic's memory if the peer is idle. Returns the topics that it has missed.
    pub(crate) fn heartbeat(&mut self, now: Instant, config: &Config, has_backlog: bool) -> Option<BTreeSet<TopicKey>> {
        self.session.expire(now, config);
        self.session.shrink();

        let traffic = self.traffic.as_mut()?;
        if let (true, Dialect::Probed(form)) = (traffic.control.withdraw_offers(), self.dialect) {
            self.dialect = Dialect::Guessed(form);
        }
        traffic.asked = 0;
        traffic.unrequested = None;
        traffic.caught_up.clear();
        traffic.unwanted.retain(|_, expiry| now < *expiry);
        traffic.queue.measure(config, has_backlog);
        let is_idle = traffic.queue.load().messages == 0 && !has_backlog;
        traffic.is_relied_on &= !is_idle;
        let missed = core::mem::take(&mut traffic.missed);
        if traffic.unwanted.is_empty() && traffic.control.is_empty() && is_idle {
            self.traffic = None;
        }
        Some(missed)
    }
}

#[derive(Default)]
pub(crate) struct Peers {
    slots: Vec<Option<PeerState>>,
    connected: PeerSet,
    /// The peers that `poll_peer` has yet to name, in order and as a set.
    ready: VecDeque<Slot>,
    is_ready: PeerSet,
}

impl Peers {
    pub(crate) fn slots(&self) -> &PeerSet {
        &self.connected
    }

    pub(crate) fn get(&self, slot: Slot) -> Option<&PeerState> {
        self.slots.get(slot)?.as_ref()
    }

    pub(crate) fn get_mut(&mut self, slot: Slot) -> Option<&mut PeerState> {
        self.slots.get_mut(slot)?.as_mut()
    }

    pub(crate) fn iter(&self) -> impl Iterator<Item = (Slot, &PeerState)> {
        self.slots.iter().flatten().map(|peer| (peer.handle.index(), peer))
    }

    pub(crate) fn iter_mut(&mut self) -> impl Iterator<Item = (Slot, &mut PeerState)> {
        self.slots.iter_mut().flatten().map(|peer| (peer.handle.index(), peer))
    }

    pub(crate) fn find(&self, id: &PeerId) -> Option<(Slot, &PeerState)> {
        self.iter().find(|(_, peer)| peer.id == *id)
    }

    pub(crate) fn insert(&mut self, peer: PeerState) {
        let slot = peer.handle.index();
        self.connected.insert(slot);
        if let Some(place) = self.slots.get_mut(slot) {
            *place = Some(peer);
        } else {
            self.slots.resize_with(slot, || None);
            self.slots.push(Some(peer));
        }
    }

    pub(crate) fn remove(&mut self, slot: Slot) -> Option<PeerState> {
        self.connected.remove(slot);
        self.slots.get_mut(slot)?.take()
    }

    /// Changes the peer's control queue, and wakes the peer.
    pub(crate) fn send(&mut self, slot: Slot, change: impl FnOnce(&mut ControlQueue)) {
        if let Some(peer) = self.get_mut(slot) {
            change(&mut peer.traffic().control);
            self.wake(slot);
        }
    }

    pub(crate) fn wake(&mut self, slot: Slot) {
        if self.is_ready.insert(slot) {
            self.ready.push_back(slot);
        }
    }

    pub(crate) fn next_ready(&mut self) -> Option<Peer> {
        loop {
            let slot = self.ready.pop_front()?;
            self.is_ready.remove(slot);
            if let Some(peer) = self.get(slot) {
                return Some(peer.handle);
            }
        }
    }
}
