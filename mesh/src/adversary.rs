//! Hostile gossipsub peers for tests and simulations. Requires the feature `adversary`.
//!
//! Their connections, streams and RPCs are valid, so only gossip itself can defend against them. Their own memory has
//! no limits: run them only against nodes of the same test.

use alloc::{
    boxed::Box,
    collections::{BTreeMap, BTreeSet, VecDeque},
    vec::Vec,
};
use core::{convert::Infallible, fmt, time::Duration};

use bytes::Bytes;
use septa_core::{
    Identity, Instant, ProtocolId,
    connection::Tracking,
    crypto::RustCrypto,
    machine::{Arrival, Machine, Out, Peer, Protocol, Violation},
};

use crate::gossip::{
    MESHSUB_1_2,
    wire::{self, Control, IdForm, Message, MessageId, Origin, Rpc, RpcBuilder},
};

/// A peer that subscribes to every topic of its peers, and otherwise follows its [`Tactic`].
pub struct Adversary {
    tactic: Box<dyn Tactic>,
    /// Frames that wait to be sent. A test can add its own.
    pub outbox: Outbox,
}

/// The reactions of an [`Adversary`]. By default it has none.
#[allow(unused_variables, reason = "the names document the methods")]
pub trait Tactic: Send {
    /// Names a message, by default as go-libp2p does. Each new peer is shown one such id.
    fn id(&self, origin: &Origin) -> MessageId {
        IdForm::Go.id(origin)
    }

    /// Whether the adversary reads its streams. Once this is false, it must stay false.
    fn reads(&self) -> bool {
        true
    }

    /// Handles a peer that has announced a topic.
    fn handle_subscriber(&mut self, peer: Peer, topic: &[u8], outbox: &mut Outbox) {}

    /// Handles a published message.
    fn handle_message(&mut self, now: Instant, peer: Peer, message: Message<'_>, outbox: &mut Outbox) {}

    /// Handles a control message.
    fn handle_control(&mut self, now: Instant, peer: Peer, control: Control<'_>, outbox: &mut Outbox) {}
}

/// Takes a place in every mesh and forwards nothing. It respects backoffs, so silence is its only offence.
#[derive(Debug)]
pub struct Sybil;

impl Tactic for Sybil {
    fn handle_subscriber(&mut self, peer: Peer, topic: &[u8], outbox: &mut Outbox) {
        outbox.send(peer, RpcBuilder::new().graft(topic));
    }

    fn handle_control(&mut self, now: Instant, peer: Peer, control: Control<'_>, outbox: &mut Outbox) {
        if let Control::Prune { topic, backoff: Some(seconds) } = control {
            outbox.send_at(now.saturating_add(Duration::from_secs(seconds)), peer, RpcBuilder::new().graft(topic));
        }
    }
}

/// Encodes a message with the id of an Ed25519 author's message, and a well-formed signature of another key.
pub fn forgery(origin: &Origin, topic: &[u8], data: &[u8]) -> Vec<u8> {
    let mut message = wire::signed(&Identity::from_ed25519_seed([0xf0; 32]), &RustCrypto, origin.seqno, topic, data);
    // The author is the first field, after its tag and its length.
    for (byte, forged) in message.iter_mut().skip(2).zip(origin.author.as_bytes()) {
        *byte = *forged;
    }
    message
}

/// The frames that an [`Adversary`] has yet to send.
#[derive(Default, Debug)]
pub struct Outbox {
    queues: BTreeMap<Peer, VecDeque<Bytes>>,
    ready: BTreeSet<Peer>,
    scheduled: BTreeSet<(Instant, Peer, Bytes)>,
}

impl Outbox {
    /// Queues an RPC for one peer.
    pub fn send(&mut self, peer: Peer, rpc: &mut RpcBuilder) {
        self.push(peer, rpc.finish().into());
    }

    /// Queues an RPC at a later time, unless the peer is gone by then.
    pub fn send_at(&mut self, at: Instant, peer: Peer, rpc: &mut RpcBuilder) {
        self.scheduled.insert((at, peer, rpc.finish().into()));
    }

    /// Queues an RPC for every peer.
    pub fn broadcast(&mut self, rpc: &mut RpcBuilder) {
        let frame = Bytes::from(rpc.finish());
        for queue in self.queues.values_mut() {
            queue.push_back(frame.clone());
        }
        self.ready.extend(self.queues.keys());
    }

    fn push(&mut self, peer: Peer, frame: Bytes) {
        if let Some(queue) = self.queues.get_mut(&peer) {
            queue.push_back(frame);
            self.ready.insert(peer);
        }
    }
}

impl Adversary {
    /// Creates an adversary that speaks gossipsub 1.2.
    pub fn new(tactic: impl Tactic + 'static) -> Self {
        Self { tactic: Box::new(tactic), outbox: Outbox::default() }
    }
}

impl Protocol for Adversary {
    type Event = Infallible;

    fn protocols(&self) -> &[ProtocolId] {
        const { &[MESHSUB_1_2] }
    }

    fn is_best_effort(&self) -> bool {
        true
    }

    fn tracking(&self) -> Tracking {
        Tracking::Gossip
    }

    fn poll_timeout(&self) -> Option<Instant> {
        self.outbox.scheduled.first().map(|(at, ..)| *at)
    }

    fn handle_timeout(&mut self, now: Instant) {
        while self.poll_timeout().is_some_and(|at| at <= now)
            && let Some((_, peer, frame)) = self.outbox.scheduled.pop_first()
        {
            self.outbox.push(peer, frame);
        }
    }
}

impl Machine for Adversary {
    fn handle_peer(&mut self, _: Instant, peer: Peer, _: &ProtocolId, connection_info: &Arrival) {
        self.outbox.queues.insert(peer, VecDeque::new());
        // A peer sends IHAVE and IDONTWANT only once it knows the form of ids.
        self.outbox.send(
            peer,
            RpcBuilder::new().idontwant([self.tactic.id(&Origin { author: connection_info.id, seqno: 0 })]),
        );
    }

    fn handle_reopened(&mut self, _: Instant, _: Peer) {}

    fn handle_gone(&mut self, _: Instant, peer: Peer) {
        self.outbox.queues.remove(&peer);
        self.outbox.ready.remove(&peer);
        self.outbox.scheduled.retain(|(_, to, _)| *to != peer);
    }

    fn handle_message(&mut self, now: Instant, peer: Peer, frame: Bytes) -> Result<(), Violation> {
        let Self { tactic, outbox } = self;
        let rpc = Rpc::decode(&frame).map_err(|_| Violation)?;
        for subscription in rpc.subscriptions().filter(|subscription| subscription.subscribe) {
            outbox.send(peer, RpcBuilder::new().subscription(subscription.topic, true));
            tactic.handle_subscriber(peer, subscription.topic, outbox);
        }

        for message in rpc.messages() {
            tactic.handle_message(now, peer, message, outbox);
        }
        for control in rpc.controls() {
            tactic.handle_control(now, peer, control, outbox);
        }
        Ok(())
    }

    fn has_room(&self, _: Peer) -> bool {
        self.tactic.reads()
    }

    fn poll_peer(&mut self) -> Option<Peer> {
        self.outbox.ready.pop_first()
    }

    fn poll_message(&mut self, _: Instant, peer: Peer, out: &mut Out) {
        if let Some(frame) = self.outbox.queues.get_mut(&peer).and_then(VecDeque::pop_front) {
            out.share(frame);
        }
    }
}

impl fmt::Debug for Adversary {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Adversary").field("outbox", &self.outbox).finish_non_exhaustive()
    }
}
