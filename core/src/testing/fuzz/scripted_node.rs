//! A node whose peers and streams do what the fuzzer says.

use alloc::{collections::BTreeMap, vec::Vec};
use core::{
    task::{Poll, ready},
    time::Duration,
};

use bytes::{Bytes, BytesMut};

use crate::{
    ConnectionId, Instant, Multiaddr, PeerId, ProtocolId, Role,
    connection::{Priority, ProtocolStats, ReadError, RefuseReason, Tracking},
    host::StreamId,
    machine::{Activity, Arrival, Failure, MAX_CHUNK, Status, Transport, Usability, Wish},
    node::{DialError, DialFailure, DialId, Event, MessageCounts, Scope, Standing},
    testing::swarm::{network::arrival, node_of, peer_id},
    yamux::{self, MemoryPool},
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
    /// Streams that the carrier has given up, with their last output.
    pub(crate) released: Vec<(StreamId, ScriptedStream)>,
    /// For each peer, the number of its [`peer_id`].
    pub(crate) ids: [usize; PEERS],
    /// Peers to which a dial fails at once.
    pub(crate) is_unreachable: [bool; PEERS],
    /// Bytes of output that a stream holds.
    pub(crate) window: usize,
    /// How often the carrier has reported a peer.
    pub(crate) reports: usize,
    /// How often the carrier has read from a stream.
    pub(crate) reads: usize,
    last_number: u32,
    stride: u32,
}

#[derive(Default)]
pub(crate) struct ScriptedStream {
    pub(crate) protocol: Option<ProtocolId>,
    pub(crate) input: BytesMut,
    pub(crate) output: Vec<u8>,
    /// What follows the input.
    pub(crate) end: Option<Failure>,
    /// What follows the output.
    pub(crate) output_end: Option<Failure>,
    /// The `output_end` that the peer has seen.
    pub(crate) seen_end: Option<Failure>,
    /// Output that the peer has read, and that is not yet a whole message.
    pub(crate) partial: Vec<u8>,
    /// Empty if the peer has opened the stream.
    pub(crate) proposals: Vec<ProtocolId>,
    /// Whether the carrier waits for input.
    pub(crate) is_awaited: bool,
    /// Whether the input has had bytes that need not be whole messages.
    pub(crate) is_garbled: bool,
}

impl ScriptedNode {
    pub(crate) fn new() -> Self {
        Self {
            status: [Status::Absent; PEERS],
            identifies: true,
            lost_events: 0,
            streams: BTreeMap::new(),
            released: Vec::new(),
            ids: core::array::from_fn(|peer| peer),
            is_unreachable: [false; PEERS],
            window: WINDOW,
            reports: 0,
            reads: 0,
            last_number: 0,
            stride: 1,
        }
    }

    /// Gives two new nodes different numbers for their streams, so that a stream can have one id on both.
    pub(crate) fn interleave(&mut self, other: &mut Self) {
        (self.stride, other.stride, other.last_number) = (2, 2, 1);
    }

    pub(crate) fn id(&self, peer: usize) -> PeerId {
        peer_id(self.ids[peer])
    }

    pub(crate) fn connection(&self, peer: usize) -> Option<ConnectionId> {
        let Status::Established { connection, .. } = self.status[peer] else { return None };
        Some(connection)
    }

    /// A new id, from which the peer can be derived.
    pub(crate) fn add_connection(&mut self, peer: usize) -> ConnectionId {
        self.last_number += self.stride;
        ConnectionId::from_bits((self.last_number as usize * PEERS + peer) as u64)
    }

    pub(crate) fn add_stream(&mut self, connection: ConnectionId, protocol: Option<ProtocolId>) -> Option<StreamId> {
        self.last_number += self.stride;
        let stream = yamux::StreamId::new(self.last_number).filter(|_| self.streams.len() < MAX_STREAMS)?;
        let id = StreamId { connection, stream };
        self.streams.insert(id, ScriptedStream { protocol, ..ScriptedStream::default() });
        Some(id)
    }

    pub(crate) fn stream(&mut self, id: StreamId) -> &mut ScriptedStream {
        self.streams.get_mut(&id).expect("the carrier uses only streams that it holds")
    }

    fn find(&self, peer: &PeerId) -> Option<usize> {
        let number = node_of(peer)?;
        self.ids.iter().position(|id| *id == number)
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
        (0..PEERS).filter(|peer| self.status[*peer] != Status::Absent).map(|peer| self.id(peer)).collect()
    }

    fn status(&mut self, peer: &PeerId) -> Status {
        self.find(peer).map_or(Status::Absent, |peer| self.status[peer])
    }

    fn arrival(&mut self, connection: ConnectionId) -> Option<Arrival> {
        let peer = self.ids[peer_of(connection)];
        let mut connection_info = arrival(peer, [Role::Dialer, Role::Listener][peer % 2], connection.to_bits());
        connection_info.info.take_if(|_| !self.identifies);
        Some(connection_info)
    }

    fn usability(&mut self, _: ConnectionId) -> Usability {
        Usability { takes_streams: true, ..Usability::default() }
    }

    fn activity(&mut self, connection: ConnectionId) -> Activity {
        // Half of the peers have always been silent, and the others were heard just now.
        let last_received = Some(if peer_of(connection) < PEERS / 2 { Instant::EPOCH } else { Instant::NEVER });
        Activity { last_received, ..Activity::default() }
    }

    fn grant(&mut self, _: Instant, command: &Wish) {
        self.reports += usize::from(matches!(command, Wish::Report(_) | Wish::ReportForgery(_)));
        if let Wish::Connect(peer) = command
            && let Some(peer) = self.find(peer)
            && self.status[peer] == Status::Absent
            && !self.is_unreachable[peer]
        {
            self.status[peer] = Status::Connecting;
        }
    }

    fn dial_addr(&mut self, _: Instant, _: &Multiaddr, _: Scope) -> Result<DialId, DialFailure> {
        Err(DialFailure::Refused)
    }

    fn dial_candidates(&mut self, max: usize) -> Vec<PeerId> {
        (0..PEERS).filter(|peer| self.status[*peer] == Status::Absent).map(|peer| self.id(peer)).take(max).collect()
    }

    fn open_stream(&mut self, _: Instant, connection: ConnectionId, protocols: &[ProtocolId]) -> Option<StreamId> {
        self.add_stream(connection, None).inspect(|id| self.stream(*id).proposals = protocols.to_vec())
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
        let ScriptedStream { input, end, is_awaited, .. } = self.stream(stream);
        *is_awaited = input.is_empty();
        if input.is_empty() {
            return end.map_or(Poll::Pending, |end| Poll::Ready(Err(end)));
        }
        let chunk = input.split_to(max.min(input.len())).freeze();
        self.reads += 1;
        Poll::Ready(Ok(chunk))
    }

    fn poll_write(&mut self, stream: StreamId, chunk: &mut Bytes) -> Poll<Result<(), Failure>> {
        let (lost, window) = (self.poll_lost(stream), self.window);
        let output = &mut self.stream(stream).output;
        if lost.is_ready() || output.len() >= window {
            return lost.map(Err);
        }
        output.extend_from_slice(&chunk.split_to(chunk.len().min(window - output.len())));
        Poll::Ready(Ok(()))
    }

    fn poll_lost(&mut self, stream: StreamId) -> Poll<Failure> {
        self.stream(stream).end.filter(|end| *end != Failure::Closed).map_or(Poll::Pending, Poll::Ready)
    }

    fn finish(&mut self, stream: StreamId) {
        self.stream(stream).output_end = Some(Failure::Closed);
    }

    fn release(&mut self, stream: StreamId, reset: Option<u32>) {
        let mut released = self.streams.remove(&stream).expect("a stream is released once");
        if reset.is_some() || released.output_end.is_none() {
            released.output_end = Some(Failure::Reset);
        }
        self.released.push((stream, released));
    }

    // The script has no address book, shutdown, buffers or flow control.

    fn set_held(&mut self, _: StreamId, _: bool) {}

    fn protocol_stats(&mut self, _: ConnectionId) -> Option<Vec<ProtocolStats>> {
        None
    }

    fn count_messages(&mut self, _: &PeerId, _: ConnectionId, _: MessageCounts) {}

    fn redial(&mut self, _: Instant, _: PeerId) -> bool {
        false
    }

    fn dial_for_call(&mut self, _: Instant, _: PeerId, _: bool) -> Result<(), DialError> {
        Ok(())
    }

    fn dial_successor(&mut self, _: Instant, _: PeerId) {}

    fn standing(&mut self, _: &PeerId) -> Standing {
        Standing { resists_eviction: true, ..Standing::default() }
    }

    fn stop_waiting_for(&mut self, _: &PeerId) {}

    fn stale_until(&mut self, _: Instant, _: ConnectionId) -> Option<Instant> {
        None
    }

    fn is_unhandled(&mut self, _: StreamId) -> bool {
        false
    }

    fn memory(&mut self) -> MemoryPool {
        MemoryPool::default()
    }

    fn is_shutting_down(&mut self) -> bool {
        false
    }

    fn has_shutdown_begun(&mut self) -> bool {
        false
    }

    fn overtime(&mut self) -> Option<Duration> {
        None
    }

    fn report(&mut self, _: Event) {}

    fn join_line(&mut self, _: &ProtocolId, _: PeerId, _: Option<ConnectionId>) -> bool {
        true
    }

    fn leave_line(&mut self, _: PeerId) {}

    fn set_tracking(&mut self, _: StreamId, _: Tracking) {}

    fn use_own_timeout(&mut self, _: StreamId) {}

    fn poll_read_into(&mut self, stream: StreamId, out: &mut [u8]) -> Poll<Result<usize, Failure>> {
        let chunk = ready!(self.poll_read(stream, out.len()))?;
        out.get_mut(..chunk.len()).ok_or(Failure::Reset)?.copy_from_slice(&chunk);
        Poll::Ready(Ok(chunk.len()))
    }

    fn poll_read_chunk(&mut self, stream: StreamId) -> Poll<Result<Option<Bytes>, ReadError>> {
        self.poll_read(stream, MAX_CHUNK).map(|read| match read {
            Ok(chunk) => Ok(Some(chunk)),
            Err(Failure::Closed) => Ok(None),
            Err(Failure::Unsupported) => Err(ReadError::Refused(RefuseReason::Unsupported)),
            Err(Failure::Reset) => Err(ReadError::Reset(0)),
            Err(_) => Err(ReadError::Unknown),
        })
    }

    fn poll_read_joined(&mut self, stream: StreamId) -> Poll<Result<Option<Bytes>, ReadError>> {
        self.poll_read_chunk(stream)
    }

    fn is_receiving(&mut self, _: StreamId) -> bool {
        true
    }

    fn poll_write_slice(&mut self, stream: StreamId, data: &[u8]) -> Poll<Result<usize, Failure>> {
        let mut chunk = Bytes::copy_from_slice(data);
        self.poll_write(stream, &mut chunk).map_ok(|()| data.len().saturating_sub(chunk.len()))
    }

    fn poll_flushed(&mut self, _: StreamId) -> Poll<Result<(), Failure>> {
        Poll::Ready(Ok(()))
    }

    fn confirm_arrival(&mut self, stream: StreamId) -> bool {
        self.poll_flushed(stream) == Poll::Ready(Ok(()))
    }

    fn grow_window(&mut self, _: StreamId, _: u32) {}

    fn set_idle(&mut self, _: StreamId, _: bool) -> bool {
        false
    }

    fn defer(&mut self, _: StreamId) -> bool {
        false
    }
}
