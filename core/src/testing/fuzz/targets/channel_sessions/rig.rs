//! A real channel on a scripted node with two peers.

use alloc::{collections::BTreeMap, vec::Vec};
use core::time::Duration;

use bytes::BytesMut;

use crate::{
    Instant, ProtocolId,
    channel::{Channel, ChannelOptions},
    machine::{Carrier, Failure, Status},
    stream_id::StreamId,
    testing::{
        fuzz::{
            Input,
            scripted_node::{ScriptedNode, WINDOW, peer_of},
        },
        swarm::peer_id,
    },
};

pub(super) const PROTOCOL: ProtocolId = ProtocolId::from_static("/septa/channel/fuzz/2.0.0");
/// Rounds without input after which the channel counts as spinning.
const MAX_ROUNDS: usize = 10_000;

pub(super) struct Rig {
    pub(super) carrier: Carrier<Channel>,
    pub(super) node: ScriptedNode,
    /// The bytes that the channel has written, and that the peers have not parsed yet.
    pub(super) output: BTreeMap<StreamId, BytesMut>,
    now: Instant,
}

impl Rig {
    pub(super) fn new(options: ChannelOptions) -> Self {
        let carrier = Carrier::new(Channel::named(peer_id(9), "fuzz", options).unwrap());
        let mut rig = Self { carrier, node: ScriptedNode::new(), output: BTreeMap::new(), now: Instant::EPOCH };
        rig.connect(0);
        rig.connect(1);
        rig
    }

    pub(super) fn channel(&mut self) -> &mut Channel {
        self.carrier.machine_mut()
    }

    /// Drives the channel until it rests, and reads one window of each stream.
    pub(super) fn settle(&mut self) {
        let mut rounds = 0;
        while self.carrier.drive(self.now, &mut self.node) {
            while self.carrier.poll_event().is_some() {}
            rounds += 1;
            assert!(rounds < MAX_ROUNDS, "the channel never rests");
        }

        let released = self.node.released.iter_mut().map(|(id, stream)| (&*id, stream));
        for (id, stream) in self.node.streams.iter_mut().chain(released).filter(|(_, it)| !it.output.is_empty()) {
            self.output.entry(*id).or_default().extend_from_slice(&stream.output);
            stream.output.clear();
            self.carrier.handle_ready(*id);
        }
        self.node.released.clear();
    }

    /// Gives a peer a new connection. The streams of its old one stay open.
    fn connect(&mut self, peer: usize) {
        let connection = self.node.add_connection(peer);
        self.node.status[peer] = Status::Established { connection, has_duplicate: false };
        self.carrier.handle_identified(peer_id(peer));
    }

    pub(super) fn streams_of(&self, peer: usize) -> Vec<StreamId> {
        self.node.streams.keys().copied().filter(|id| peer_of(id.connection) == peer).collect()
    }

    /// Adds input to a stream that is still open.
    pub(super) fn feed(&mut self, id: StreamId, bytes: &[u8]) {
        if let Some(stream) = self.node.streams.get_mut(&id).filter(|stream| stream.end.is_none()) {
            stream.input.extend_from_slice(bytes);
            self.carrier.handle_ready(id);
        }
    }

    /// Works like [`feed`](Self::feed), with rounds of the channel between the pieces.
    pub(super) fn feed_in_pieces(&mut self, id: StreamId, bytes: &[u8], input: &mut Input<'_>) {
        input.cut(bytes, |piece| {
            self.feed(id, piece);
            self.settle();
        });
    }

    pub(super) fn end(&mut self, id: StreamId, how: Failure) {
        self.node.stream(id).end.get_or_insert(how);
        self.carrier.handle_ready(id);
    }

    pub(super) fn set_window(&mut self, window: usize) {
        self.node.window = window;
        for id in self.node.streams.keys() {
            self.carrier.handle_ready(*id);
        }
    }

    pub(super) fn wait(&mut self, time: Duration) {
        self.now = self.now.saturating_add(time);
    }

    /// Changes the time, the windows, or the streams or the connection of a peer. Rarely, it closes the channel.
    pub(super) fn disturb(&mut self, peer: usize, input: &mut Input<'_>) {
        match input.byte() {
            0..80 => self.wait(Duration::from_millis(u64::from(input.byte()).pow(2))),
            80..120 => self.set_window([WINDOW, WINDOW, WINDOW, 100, 7, 0][input.below(6)]),
            120..180 => self.connect(peer),
            180..245 => {
                let streams = self.streams_of(peer);
                if let Some(id) = streams.get(input.below(streams.len())) {
                    self.end(*id, [Failure::Closed, Failure::Reset, Failure::Disconnected][input.below(3)]);
                }
            }
            245..255 => {
                for id in self.streams_of(peer) {
                    self.end(id, Failure::Disconnected);
                }
                self.node.status[peer] = Status::Absent;
                self.carrier.handle_identified(peer_id(peer));
            }
            255 => self.channel().close(),
        }
    }

    pub(super) fn stop(&mut self) {
        self.carrier.stop(self.now, &mut self.node);
        assert!(self.node.streams.is_empty(), "the channel has leaked a stream");
    }
}
