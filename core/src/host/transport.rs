//! Connects a carrier to a [`Host`].

use alloc::vec::Vec;
use core::{task::Poll, time::Duration};

use bytes::Bytes;

use super::{Event, Host, Output, StreamId};
use crate::{
    ConnectionId, Instant, Multiaddr, PeerId, ProtocolId,
    connection::{Priority, ReadError, Tracking, WriteError},
    machine::{Activity, Arrival, Carrier, Failure, MAX_CHUNK, Protocol, Status, Transport, Usability, Wish},
    node::{self, DialError, DialFailure, DialId, Endpoints, MessageCounts, Scope, Standing},
    services::Services,
    yamux::MemoryPool,
};

impl<M: Protocol> Carrier<M> {
    /// Handles an event of a [`Host`]. Returns it unless it is about one of the machine's streams.
    pub fn handle(&mut self, event: Event) -> Option<Event> {
        match &event {
            Event::Node(event) => self.handle_node_event(event),
            Event::Identified { peer, .. } | Event::IdentifyFailed { peer, .. } => self.handle_identified(*peer),
            Event::OpenUnblocked { connection } => self.handle_connection(*connection),
            Event::Accepted { peer, stream, protocol, .. } if self.machine().served().contains(protocol) => {
                self.handle_accepted(*peer, *stream);
                return None;
            }
            Event::Negotiated { stream, .. }
            | Event::Refused { stream, .. }
            | Event::Readable { stream, .. }
            | Event::Writable { stream, .. } => return (!self.handle_ready(*stream)).then_some(event),
            _ => {}
        }
        Some(event)
    }
}

impl Transport for Host {
    fn lost_events(&mut self) -> u64 {
        self.node().lost_events()
    }

    fn peers(&mut self) -> Vec<PeerId> {
        self.node().tracked().map(|(peer, _)| peer).collect()
    }

    fn status(&mut self, peer: &PeerId) -> Status {
        match (Status::of(self.node(), peer), self.parting.as_deref()) {
            (Status::Absent, Some(&(parting, connection))) if parting == *peer => {
                Status::Established { connection, has_duplicate: false }
            }
            (status, _) => status,
        }
    }

    fn arrival(&mut self, id: ConnectionId) -> Option<Arrival> {
        let Endpoints { local, remote } = self.node().endpoints(id)?.clone();
        let path = self.node().path(id)?;
        let info = self.remote_info(id).cloned();
        let connection = self.connection(id)?;

        let connection_info =
            Arrival::new(connection.peer()?, connection.role(), remote, connection.channel_binding()?, info);
        Some(connection_info.with_path(local, path).with_scope(self.node().scope_of(id)))
    }

    fn usability(&mut self, connection: ConnectionId) -> Usability {
        self.connection_ref(connection).map(Usability::of).unwrap_or_default()
    }

    fn activity(&mut self, connection: ConnectionId) -> Activity {
        // A host with a bounded heap does not ask for identify.
        let has_failed = self.heap.is_some() || self.services(connection).is_some_and(Services::has_identify_failed);
        self.connection_ref(connection).map(|connection| Activity::of(connection, has_failed)).unwrap_or_default()
    }

    fn protocol_stats(&mut self, connection: ConnectionId) -> Option<Vec<crate::connection::ProtocolStats>> {
        Some(self.connection(connection)?.protocol_stats())
    }

    fn count_messages(&mut self, peer: &PeerId, connection: ConnectionId, messages: MessageCounts) {
        self.node.count_messages(peer, connection, messages);
    }

    fn grant(&mut self, now: Instant, command: &Wish) {
        command.apply(now, self.node_mut());
    }

    fn dial_addr(&mut self, now: Instant, addr: &Multiaddr, scope: Scope) -> Result<DialId, DialFailure> {
        self.node_mut().dial_addr_for_machine(now, addr, scope)
    }

    fn redial(&mut self, now: Instant, peer: PeerId) -> bool {
        self.node_mut().redial(now, peer)
    }

    fn dial_for_call(&mut self, now: Instant, peer: PeerId, is_explicit: bool) -> Result<(), DialError> {
        self.node_mut().dial_for_call(now, peer, is_explicit)
    }

    fn dial_successor(&mut self, now: Instant, peer: PeerId) {
        self.node_mut().dial_successor(now, peer);
    }

    fn standing(&mut self, peer: &PeerId) -> Standing {
        self.node().standing(peer)
    }

    fn stop_waiting_for(&mut self, peer: &PeerId) {
        self.node_mut().stop_waiting_for(peer);
    }

    fn stale_until(&mut self, now: Instant, connection: ConnectionId) -> Option<Instant> {
        self.connection_ref(connection)?.stale_until(now)
    }

    fn is_unhandled(&mut self, stream: StreamId) -> bool {
        self.stream(stream).is_some_and(|stream| stream.is_unhandled())
    }

    fn memory(&mut self) -> MemoryPool {
        self.config.yamux.memory.clone()
    }

    fn dial_candidates(&mut self, max: usize) -> Vec<PeerId> {
        self.node().dial_candidates(max)
    }

    fn is_shutting_down(&mut self) -> bool {
        Host::is_shutting_down(self)
    }

    fn has_shutdown_begun(&mut self) -> bool {
        self.refuses_inbound()
    }

    fn overtime(&mut self) -> Option<Duration> {
        let deadline = self.shutdown_deadline().filter(|deadline| *deadline <= self.now)?;
        Some(self.now.saturating_duration_since(deadline))
    }

    fn report(&mut self, event: node::Event) {
        self.push(Output::Event(Event::Node(event)));
    }

    /// A machine has to stop before another can have its protocol, so there is no line.
    fn join_line(&mut self, _: &ProtocolId, _: PeerId, _: Option<ConnectionId>) -> bool {
        true
    }

    fn leave_line(&mut self, _: PeerId) {}

    fn open_stream(&mut self, now: Instant, connection: ConnectionId, protocols: &[ProtocolId]) -> Option<StreamId> {
        let stream = self.open_on(now, connection, protocols).ok()?;
        self.set_tracking(stream, Tracking::Reported);
        Some(stream)
    }

    fn set_priority(&mut self, stream: StreamId, priority: Priority) {
        if let Some(mut stream) = self.stream(stream) {
            stream.set_priority(priority);
        }
    }

    fn set_tracking(&mut self, stream: StreamId, tracking: Tracking) {
        if let Some(mut stream) = self.stream(stream) {
            stream.set_tracking(tracking);
        }
    }

    fn use_own_timeout(&mut self, stream: StreamId) {
        if let Some(mut stream) = self.stream(stream) {
            stream.use_own_timeout();
        }
    }

    fn poll_protocol(&mut self, stream: StreamId) -> Poll<Result<ProtocolId, Failure>> {
        match self.stream(stream).and_then(|stream| stream.protocol().cloned()) {
            Some(protocol) => Poll::Ready(Ok(protocol)),
            None => self.poll_lost(stream).map(Err),
        }
    }

    fn poll_read(&mut self, stream: StreamId, max: usize) -> Poll<Result<Bytes, Failure>> {
        match self.stream(stream).ok_or(Failure::Disconnected)?.read_chunk(max) {
            Err(ReadError::Blocked) => Poll::Pending,
            read => Poll::Ready(read?.ok_or(Failure::Closed)),
        }
    }

    fn poll_read_into(&mut self, stream: StreamId, out: &mut [u8]) -> Poll<Result<usize, Failure>> {
        match self.stream(stream).ok_or(Failure::Disconnected)?.read(out) {
            Err(ReadError::Blocked) => Poll::Pending,
            read => Poll::Ready(Some(read?).filter(|len| *len > 0).ok_or(Failure::Closed)),
        }
    }

    fn poll_read_chunk(&mut self, stream: StreamId) -> Poll<Result<Option<Bytes>, ReadError>> {
        match self.stream(stream).ok_or(ReadError::Unknown)?.read_chunk(MAX_CHUNK) {
            Err(ReadError::Blocked) => Poll::Pending,
            read => Poll::Ready(read),
        }
    }

    fn poll_read_joined(&mut self, stream: StreamId) -> Poll<Result<Option<Bytes>, ReadError>> {
        match self.stream(stream).ok_or(ReadError::Unknown)?.read_joined() {
            Err(ReadError::Blocked) => Poll::Pending,
            read => Poll::Ready(read),
        }
    }

    fn is_receiving(&mut self, stream: StreamId) -> bool {
        self.stream(stream).is_some_and(|mut stream| stream.is_receiving())
    }

    fn poll_write_slice(&mut self, stream: StreamId, data: &[u8]) -> Poll<Result<usize, Failure>> {
        match self.stream(stream).ok_or(Failure::Disconnected)?.write(data) {
            Err(WriteError::Blocked) => Poll::Pending,
            written => Poll::Ready(written.map_err(Failure::from)),
        }
    }

    fn poll_write(&mut self, stream: StreamId, chunk: &mut Bytes) -> Poll<Result<(), Failure>> {
        match self.stream(stream).ok_or(Failure::Disconnected)?.write_chunk(chunk) {
            Err(WriteError::Blocked) => Poll::Pending,
            written => Poll::Ready(written.map(drop).map_err(Failure::from)),
        }
    }

    fn poll_lost(&mut self, stream: StreamId) -> Poll<Failure> {
        match self.stream(stream).map(|mut stream| stream.lost()) {
            Some(WriteError::Blocked | WriteError::Finished) => Poll::Pending,
            lost => Poll::Ready(lost.map_or(Failure::Disconnected, Failure::from)),
        }
    }

    fn poll_flushed(&mut self, stream: StreamId) -> Poll<Result<(), Failure>> {
        match self.stream(stream).ok_or(Failure::Disconnected)?.flushed() {
            Err(WriteError::Blocked) => Poll::Pending,
            flushed => Poll::Ready(flushed.map_err(Failure::from)),
        }
    }

    fn confirm_arrival(&mut self, stream: StreamId) -> bool {
        self.stream(stream).is_some_and(|mut stream| stream.confirm_arrival())
    }

    fn grow_window(&mut self, stream: StreamId, len: u32) {
        if let Some(mut stream) = self.stream(stream) {
            stream.grow_window(len);
        }
    }

    fn set_held(&mut self, stream: StreamId, is_held: bool) {
        match self.stream(stream) {
            Some(mut stream) if is_held => stream.hold(),
            Some(mut stream) => stream.unhold(),
            None => {}
        }
    }

    fn set_idle(&mut self, stream: StreamId, is_idle: bool) -> bool {
        self.stream(stream).is_some_and(|mut stream| stream.set_idle(is_idle))
    }

    fn finish(&mut self, stream: StreamId) {
        if let Some(mut stream) = self.stream(stream) {
            // If the stream has failed, the next read reports it.
            let _ = stream.finish();
        }
    }

    fn defer(&mut self, stream: StreamId) -> bool {
        let Some(mut stream) = self.stream(stream) else { return false };
        stream.defer()
    }

    fn release(&mut self, stream: StreamId, reset: Option<u32>) {
        let Some(mut stream) = self.stream(stream) else { return };
        stream.abandon(reset);
        stream.release();
    }
}
