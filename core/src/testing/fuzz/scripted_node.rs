//! A node whose peers and streams do what the fuzzer says.

use alloc::{collections::BTreeMap, vec::Vec};
use core::task::Poll;

use bytes::{Bytes, BytesMut};

use crate::{
    ConnectionId, Instant, Multiaddr, PeerId, ProtocolId, Role,
    connection::Priority,
    host::StreamId,
    machine::{Arrival, Failure, Status, Transport, Wish},
    node::{DialFailure, DialId, Scope},
    testing::swarm::{network::arrival, node_of, peer_id},
    yamux,
};

pub(crate) const PEERS: usize = 4;
const MAX_STREAMS: usize = 32;
/// Bytes that a stream holds in each direction.
pub(crate) const WINDOW: usize = 1024;

pub(crate) struct ScriptedNode {
    pub(crate) status: [Status; PEERS],
    /// Whether peers answer identify.
    pub(crate) identifies: bool,
    pub(crate) lost_events: u64,
    /// The streams that the carrier holds.
    pub(crate) streams: BTreeMap<StreamId, ScriptedStream>,
    last_number: u32,
}

#[derive(Default)]
pub(crate) struct ScriptedStream {
    pub(crate) protocol: Option<ProtocolId>,
    pub(crate) input: BytesMut,
    pub(crate) output: Vec<u8>,
    /// What follows the input.
    pub(crate) end: Option<Failure>,
}

impl ScriptedNode {
    pub(crate) fn new() -> Self {
        Self {
            status: [Status::Absent; PEERS],
            identifies: true,
            lost_events: 0,
            streams: BTreeMap::new(),
            last_number: 0,
        }
    }

    /// A new id, from which the peer can be derived.
    pub(crate) fn add_connection(&mut self, peer: usize) -> ConnectionId {
        self.last_number += 1;
        ConnectionId::from_bits((self.last_number as usize * PEERS + peer) as u64)
    }

    pub(crate) fn add_stream(&mut self, connection: ConnectionId, protocol: Option<ProtocolId>) -> Option<StreamId> {
        self.last_number += 1;
        let stream = yamux::StreamId::new(self.last_number).filter(|_| self.streams.len() < MAX_STREAMS)?;
        let id = StreamId { connection, stream };
        self.streams.insert(id, ScriptedStream { protocol, ..ScriptedStream::default() });
        Some(id)
    }

    pub(crate) fn stream(&mut self, id: StreamId) -> &mut ScriptedStream {
        self.streams.get_mut(&id).expect("the carrier uses only streams that it holds")
    }

    fn status_mut(&mut self, peer: &PeerId) -> Option<&mut Status> {
        self.status.get_mut(node_of(peer)?)
    }
}

pub(crate) fn peer_of(connection: ConnectionId) -> usize {
    connection.to_bits() as usize % PEERS
}

impl Transport for ScriptedNode {
    fn lost_events(&mut self) -> u64 {
        self.lost_events
    }

    fn peers(&mut self) -> Vec<PeerId> {
        (0..PEERS).filter(|peer| self.status[*peer] != Status::Absent).map(peer_id).collect()
    }

    fn status(&mut self, peer: &PeerId) -> Status {
        self.status_mut(peer).map_or(Status::Absent, |status| *status)
    }

    fn arrival(&mut self, connection: ConnectionId) -> Option<Arrival> {
        let peer = peer_of(connection);
        let mut connection_info = arrival(peer, [Role::Dialer, Role::Listener][peer % 2], connection.to_bits());
        connection_info.info.take_if(|_| !self.identifies);
        Some(connection_info)
    }

    fn last_received(&mut self, connection: ConnectionId) -> Option<Instant> {
        // Half of the peers have always been silent, and the others were heard just now.
        Some(if peer_of(connection) < PEERS / 2 { Instant::EPOCH } else { Instant::NEVER })
    }

    fn grant(&mut self, _: Instant, command: &Wish) {
        if let Wish::Connect(peer) = command
            && let Some(status @ Status::Absent) = self.status_mut(peer)
        {
            *status = Status::Connecting;
        }
    }

    fn dial_addr(&mut self, _: Instant, _: &Multiaddr, _: Scope) -> Result<DialId, DialFailure> {
        Err(DialFailure::Refused)
    }

    fn dial_candidates(&mut self, max: usize) -> Vec<PeerId> {
        (0..PEERS).filter(|peer| self.status[*peer] == Status::Absent).map(peer_id).take(max).collect()
    }

    fn open_stream(&mut self, _: Instant, connection: ConnectionId, _: &[ProtocolId]) -> Option<StreamId> {
        self.add_stream(connection, None)
    }

    fn set_priority(&mut self, stream: StreamId, _: Priority) {
        self.stream(stream);
    }

    fn poll_protocol(&mut self, stream: StreamId) -> Poll<Result<ProtocolId, Failure>> {
        match self.stream(stream).protocol.clone() {
            Some(protocol) => Poll::Ready(Ok(protocol)),
            None => self.poll_lost(stream).map(Err),
        }
    }

    fn poll_read(&mut self, stream: StreamId, max: usize) -> Poll<Result<Bytes, Failure>> {
        let ScriptedStream { input, end, .. } = self.stream(stream);
        if input.is_empty() {
            return end.map_or(Poll::Pending, |end| Poll::Ready(Err(end)));
        }
        Poll::Ready(Ok(input.split_to(max.min(input.len())).freeze()))
    }

    fn poll_write(&mut self, stream: StreamId, chunk: &mut Bytes) -> Poll<Result<(), Failure>> {
        let lost = self.poll_lost(stream);
        let output = &mut self.stream(stream).output;
        if lost.is_ready() || output.len() == WINDOW {
            return lost.map(Err);
        }
        output.extend_from_slice(&chunk.split_to(chunk.len().min(WINDOW - output.len())));
        Poll::Ready(Ok(()))
    }

    fn poll_lost(&mut self, stream: StreamId) -> Poll<Failure> {
        self.stream(stream).end.filter(|end| *end != Failure::Closed).map_or(Poll::Pending, Poll::Ready)
    }

    fn finish(&mut self, stream: StreamId) {
        self.stream(stream);
    }

    fn release(&mut self, stream: StreamId, _: Option<u32>) {
        self.streams.remove(&stream).expect("a stream is released once");
    }
}
