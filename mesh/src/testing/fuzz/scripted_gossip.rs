//! One gossip node whose peers are played by a test. Every frame is checked against the limits of stock peers.

use alloc::{collections::BTreeMap, string::String, sync::Arc, vec::Vec};
use core::{iter, time::Duration};

use septa_core::{
    Instant, PeerId, ProtocolId, Role, Seed,
    crypto::RustCrypto,
    machine::{Arrival, Machine, Out, Peer, Protocol, Wish},
    testing::identity,
};

use crate::gossip::{
    Config, Event, Gossip,
    wire::{Control, MessageId, PeerInfo, Rpc, RpcBuilder},
};

/// The number of the node's [`identity`].
pub(crate) const OWN: u8 = 255;
/// The wall clock at the start.
pub(crate) const UNIX_NANOS: u64 = 1_800_000_000_000_000_000;
pub(crate) const SECOND: Duration = Duration::from_secs(1);

/// One entry of an RPC that the node has written.
#[derive(Clone, PartialEq, Eq, Debug)]
pub(crate) enum Sent {
    Subscription(String, bool),
    Message(Vec<u8>),
    Graft(String),
    Prune(String, u64),
    IHave(MessageId),
    IWant(MessageId),
    IDontWant(MessageId),
}

#[derive(Default)]
struct Stream {
    is_stalled: bool,
    /// When the control RPCs of the last second were written.
    controls: Vec<Instant>,
}

pub(crate) struct Script {
    pub(crate) node: Gossip,
    pub(crate) now: Instant,
    /// The output that the test has not taken yet, with its time and peer.
    pub(crate) sent: Vec<(Instant, u8, Sent)>,
    pub(crate) events: Vec<Event>,
    pub(crate) commands: Vec<Wish>,
    /// The peers that PRUNEs have named, and whether with a record.
    pub(crate) listed: Vec<(PeerId, bool)>,
    /// The peers that read longer frames than rust-libp2p.
    pub(crate) long_readers: Vec<u8>,
    streams: BTreeMap<u8, Stream>,
}

pub(crate) fn node(config: Config, number: u8, seed: u8) -> Gossip {
    let (identity, seed) = (Arc::new(identity(number)), Seed::from_bytes([seed; 32]));
    Gossip::new(config, identity, Arc::new(RustCrypto), seed, Instant::EPOCH, UNIX_NANOS).unwrap()
}

pub(crate) fn rpc() -> RpcBuilder {
    RpcBuilder::new()
}

impl Script {
    pub(crate) fn new(config: Config, seed: u8) -> Self {
        Self {
            node: node(config, OWN, seed),
            now: Instant::EPOCH,
            sent: Vec::new(),
            events: Vec::new(),
            commands: Vec::new(),
            listed: Vec::new(),
            long_readers: Vec::new(),
            streams: BTreeMap::new(),
        }
    }

    pub(crate) fn connect_as(&mut self, peer: u8, id: PeerId, role: Role, protocol: &ProtocolId) {
        let connection_info = Arrival::new(id, role, "/ip4/192.0.2.1/tcp/1".parse().unwrap(), [0; 32], None);
        self.arrive(peer, protocol, &connection_info);
    }

    pub(crate) fn arrive(&mut self, peer: u8, protocol: &ProtocolId, connection_info: &Arrival) {
        self.streams.insert(peer, Stream::default());
        self.node.handle_peer(self.now, Peer::new(peer.into()), protocol, connection_info);
        self.read(peer);
        self.settle();
    }

    pub(crate) fn disconnect(&mut self, peer: u8) {
        self.streams.remove(&peer);
        self.run(|node, now| node.handle_gone(now, Peer::new(peer.into())));
    }

    pub(crate) fn reopen(&mut self, peer: u8) {
        self.run(|node, now| node.handle_reopened(now, Peer::new(peer.into())));
        self.read(peer);
    }

    /// Stops or resumes reading what the node has for the peer.
    pub(crate) fn stall(&mut self, peer: u8, is_stalled: bool) {
        self.streams.get_mut(&peer).unwrap().is_stalled = is_stalled;
        self.read(peer);
    }

    pub(crate) fn is_stalled(&self, peer: u8) -> bool {
        self.streams[&peer].is_stalled
    }

    /// Hands the node an RPC from the peer.
    pub(crate) fn send(&mut self, peer: u8, rpc: &mut RpcBuilder) {
        self.run(|node, now| node.handle_message(now, Peer::new(peer.into()), rpc.finish().into())).unwrap();
    }

    /// Calls the node and collects its output.
    pub(crate) fn run<T>(&mut self, call: impl FnOnce(&mut Gossip, Instant) -> T) -> T {
        let result = call(&mut self.node, self.now);
        self.settle();
        result
    }

    pub(crate) fn wait(&mut self, time: Duration) {
        let end = self.now.saturating_add(time);
        while let Some(due) = self.node.poll_timeout().filter(|due| *due <= end) {
            self.now = self.now.max(due);
            self.run(Gossip::handle_timeout);
            assert!(self.node.poll_timeout().is_none_or(|next| next > self.now), "the timer spins");
        }
        self.now = end;
        // Queries answer as of the latest input.
        self.run(Gossip::handle_timeout);
    }

    /// Reads only for peers that the node names, so that a lost wake-up shows as missing output.
    fn settle(&mut self) {
        while let Some(peer) = self.node.poll_peer() {
            self.read(peer.index().try_into().unwrap());
        }
        self.events.extend(iter::from_fn(|| self.node.poll_event()));
        self.commands.extend(iter::from_fn(|| self.node.poll_wish()));
    }

    fn read(&mut self, peer: u8) {
        while !self.is_stalled(peer) && self.read_one(peer) {}
    }

    /// Takes one RPC for the peer, even if it is stalled. False if there is none.
    pub(crate) fn read_one(&mut self, peer: u8) -> bool {
        let mut out = Out::unframed();
        self.node.poll_message(self.now, Peer::new(peer.into()), &mut out);
        out.drain().inspect(|frame| self.record(peer, frame)).count() > 0
    }

    fn record(&mut self, peer: u8, frame: &[u8]) {
        let rpc = Rpc::decode(frame).unwrap();
        let raised = self.node.config().max_message_len.saturating_sub(56_000);
        let is_readable = frame.len() <= 56 * 1024 + raised || self.long_readers.contains(&peer);
        assert!(is_readable, "rust-libp2p can fail on a frame of {} bytes", frame.len());
        let control_len = frame.len() - rpc.messages().map(|message| message.encoded.len()).sum::<usize>();
        assert!(control_len <= 15 * 1024 && rpc.subscriptions().count() <= 100, "too much control for rust-libp2p");
        let controls = &mut self.streams.get_mut(&peer).unwrap().controls;
        controls.retain(|at| at.saturating_add(SECOND) > self.now);
        controls.extend(rpc.controls().next().map(|_| self.now));
        assert!(controls.len() <= 8, "too many control RPCs for go-libp2p");

        for entry in rpc.pruned_peers().flat_map(|(_, peers)| peers) {
            let PeerInfo { id, record } = PeerInfo::decode(entry).unwrap();
            self.listed.push((id, record.is_some()));
        }

        let text = |topic: &[u8]| String::from_utf8(topic.into()).unwrap();
        let mut push = |entry| self.sent.push((self.now, peer, entry));
        rpc.subscriptions().for_each(|entry| push(Sent::Subscription(text(entry.topic), entry.subscribe)));
        rpc.messages().for_each(|message| push(Sent::Message(message.encoded.into())));
        for control in rpc.controls() {
            match control {
                Control::Graft { topic } => push(Sent::Graft(text(topic))),
                Control::Prune { topic, backoff } => push(Sent::Prune(text(topic), backoff.unwrap())),
                Control::IHave { ids, .. } => ids.for_each(|id| push(Sent::IHave(id.into()))),
                Control::IWant { ids } => ids.for_each(|id| push(Sent::IWant(id.into()))),
                Control::IDontWant { ids } => ids.for_each(|id| push(Sent::IDontWant(id.into()))),
            }
        }
    }
}
