//! A [`Node`] as the transport of a carrier.

use std::{
    collections::BTreeMap,
    pin::pin,
    task::{Context, Poll, Waker},
    time::Duration,
};

use bytes::Bytes;
use septa_core::{
    ConnectionId, Instant, Multiaddr, PeerId, ProtocolId,
    connection::{self, DenyReason, Priority, ReadError, Tracking, WriteError},
    host::StreamId,
    machine::{Activity, Arrival, Failure, Status, Transport, Usability, Wish},
    node::{DialError, DialFailure, DialId, Event, MessageCounts, Scope, Standing},
    yamux::MemoryPool,
};

use super::wakeups::{Source, Wakeups};
use crate::{
    connection::{Connection, Cork, Shared, Stream},
    error::OpenStreamError,
    lines::{Lines, Ticket},
    node::Node,
    runtime::BoxFuture,
    services::{IdentifyProgress, identify_progress_after},
};

pub(super) struct NodeTransport {
    pub(super) node: Node,
    wakeups: Wakeups,
    pub(super) lost_events: u64,
    pub(super) is_shutting_down: bool,
    /// The deadline of the shutdown.
    pub(super) deadline: Option<Instant>,
    /// Set during a round whose caller sends the output by itself.
    cork: Option<Cork>,
    /// The connections that the carrier was told about, until they close.
    connections: BTreeMap<ConnectionId, Watched>,
    /// The streams that the carrier holds, by their [`key`].
    streams: BTreeMap<(ConnectionId, u32), (Stream, Waker)>,
    /// One for each peer for which a channel has a queue.
    tickets: BTreeMap<PeerId, Ticket<(ProtocolId, PeerId)>>,
}

struct Watched {
    connection: Connection,
    known: IdentifyProgress,
    /// The next change of `known`; `None` once the connection closes.
    next: BoxFuture<'static, Option<IdentifyProgress>>,
    /// Waits for the end of the stream limit, after a stream could not be opened.
    unblocked: Option<BoxFuture<'static, ()>>,
}

impl NodeTransport {
    pub(super) fn new(node: Node, wakeups: Wakeups) -> Self {
        Self {
            node,
            wakeups,
            lost_events: 0,
            is_shutting_down: false,
            deadline: None,
            cork: None,
            connections: BTreeMap::new(),
            streams: BTreeMap::new(),
            tickets: BTreeMap::new(),
        }
    }

    pub(super) fn insert(&mut self, connection: ConnectionId, stream: Stream) -> StreamId {
        let id = StreamId { connection, stream: stream.id() };
        self.streams.insert(key(id), (stream, self.wakeups.waker(Source::Stream(id))));
        id
    }

    pub(super) fn remove(&mut self, id: StreamId) -> Option<Stream> {
        self.streams.remove(&key(id)).map(|(stream, _)| stream)
    }

    /// Runs a round, and returns its output for the caller to flush.
    pub(super) fn corked(&mut self, round: impl FnOnce(&mut Self)) -> Cork {
        self.cork = Some(Cork::default());
        round(self);
        self.cork.take().unwrap_or_default()
    }

    /// Returns the peer of a connection if it has sent new identify information, or has refused to.
    pub(super) fn poll_identified(&mut self, id: ConnectionId) -> Option<PeerId> {
        let waker = self.wakeups.waker(Source::Connection(id));
        let polled = self.connections.get_mut(&id)?.next.as_mut().poll(&mut Context::from_waker(&waker));
        let Poll::Ready(progress) = polled else { return None };

        let connection = self.connections.remove(&id)?.connection;
        let peer = connection.peer_id();
        self.watch(id, connection, progress?);
        Some(peer)
    }

    fn watch(&mut self, id: ConnectionId, connection: Connection, known: IdentifyProgress) {
        let next = Box::pin(identify_progress_after(connection.clone(), known));
        self.connections.insert(id, Watched { connection, known, next, unblocked: None });
        self.wakeups.wake(Source::Connection(id));
    }

    /// Finds a connection. A machine that only answers never asks for a peer's status, and knows it only by its streams.
    fn shared(&self, id: ConnectionId) -> Option<&Shared> {
        match self.streams.range((id, 0)..=(id, u32::MAX)).next() {
            Some((_, (stream, _))) => Some(&stream.shared),
            None => Some(self.connections.get(&id)?.connection.handle().shared()),
        }
    }

    fn stream(&mut self, id: StreamId) -> Result<(&mut Stream, Context<'_>), Failure> {
        let (stream, waker) = self.streams.get_mut(&key(id)).ok_or(Failure::Disconnected)?;
        Ok((stream, Context::from_waker(waker)))
    }

    fn write<T>(
        &mut self,
        id: StreamId,
        write: impl FnOnce(&mut connection::Stream<'_>) -> Result<T, WriteError>,
    ) -> Poll<Result<T, Failure>> {
        let (stream, waker) = self.streams.get(&key(id)).ok_or(Failure::Disconnected)?;
        stream.poll_write_corked(&mut Context::from_waker(waker), self.cork.as_mut(), write).map_err(Failure::from)
    }
}

/// Lets the streams of a connection be found as a range.
fn key(id: StreamId) -> (ConnectionId, u32) {
    (id.connection, id.stream.get())
}

impl Transport for NodeTransport {
    fn lost_events(&mut self) -> u64 {
        self.lost_events
    }

    fn peers(&mut self) -> Vec<PeerId> {
        self.node.with_core(|core| core.tracked().map(|(peer, _)| peer).collect())
    }

    fn status(&mut self, peer: &PeerId) -> Status {
        let status = self.node.with_core(|core| Status::of(core, peer));
        // If the connection has been replaced in between, an event or the check of duplicates follows.
        if let Status::Established { connection: id, .. } | Status::Restricted { connection: id, .. } = status
            && !self.connections.contains_key(&id)
            && let Some(connection) = self.node.connection(peer).filter(|connection| connection.id() == Some(id))
        {
            self.watch(id, connection, IdentifyProgress::default());
        }
        status
    }

    fn arrival(&mut self, id: ConnectionId) -> Option<Arrival> {
        let connection = &self.connections.get(&id)?.connection;
        let binding = connection.channel_binding()?;
        let info = connection.remote_identify();

        let connection_info =
            Arrival::new(connection.peer_id(), connection.role(), connection.remote_addr(), binding, info);
        Some(
            connection_info
                .with_path(connection.local_addr(), connection.path())
                .with_scope(self.node.with_core(|core| core.scope_of(id))),
        )
    }

    fn usability(&mut self, id: ConnectionId) -> Usability {
        let Some(shared) = self.shared(id) else { return Usability::default() };
        let usability = shared.with_lock(|inner| inner.core().map(|core| Usability::of(core))).unwrap_or_default();
        // Streams are opened only on a connection that is watched.
        Usability { takes_streams: usability.takes_streams && self.connections.contains_key(&id), ..usability }
    }

    fn activity(&mut self, id: ConnectionId) -> Activity {
        let Some(shared) = self.shared(id) else { return Activity::default() };
        let has_failed = self.connections.get(&id).is_some_and(|watched| watched.known.has_failed);
        shared.with_lock(|inner| inner.core().map(|core| Activity::of(core, has_failed))).unwrap_or_default()
    }

    fn protocol_stats(&mut self, id: ConnectionId) -> Option<Vec<septa_core::connection::ProtocolStats>> {
        self.shared(id)?.with_lock(|inner| Some(inner.core().ok()?.protocol_stats()))
    }

    fn count_messages(&mut self, peer: &PeerId, id: ConnectionId, messages: MessageCounts) {
        if !self.shared(id).is_some_and(|shared| shared.tally.add(peer, messages)) {
            self.node.count_messages(peer, id, messages);
        }
    }

    fn grant(&mut self, _: Instant, command: &Wish) {
        // A node that closes its connections refuses every command.
        let _ = self.node.command_for_machine(|core, now| command.apply(now, core));
    }

    fn dial_addr(&mut self, _: Instant, addr: &Multiaddr, scope: Scope) -> Result<DialId, DialFailure> {
        let dial = self.node.command_for_machine(|core, now| core.dial_addr_for_machine(now, addr, scope));
        dial.unwrap_or(Err(DialFailure::Denied(DenyReason::ShuttingDown)))
    }

    fn redial(&mut self, _: Instant, peer: PeerId) -> bool {
        self.node.command_for_machine(|core, now| core.redial(now, peer)).unwrap_or(false)
    }

    fn dial_for_call(&mut self, _: Instant, peer: PeerId, is_explicit: bool) -> Result<(), DialError> {
        let dialed = self.node.command_core(|core, now| core.dial_for_call(now, peer, is_explicit));
        dialed.unwrap_or(Err(DialError::ShuttingDown))
    }

    fn dial_successor(&mut self, _: Instant, peer: PeerId) {
        let _ = self.node.command_core(|core, now| core.dial_successor(now, peer));
    }

    fn standing(&mut self, peer: &PeerId) -> Standing {
        self.node.with_core(|core| core.standing(peer))
    }

    fn stop_waiting_for(&mut self, peer: &PeerId) {
        let _ = self.node.command_for_machine(|core, _| core.stop_waiting_for(peer));
    }

    fn stale_until(&mut self, now: Instant, id: ConnectionId) -> Option<Instant> {
        const WAKE_TIME: Duration = Duration::from_millis(10);
        if self.node.is_waking(now) {
            return Some(now + WAKE_TIME);
        }
        self.shared(id)?.with_lock(|inner| inner.core().ok()?.stale_until(now))
    }

    fn is_unhandled(&mut self, id: StreamId) -> bool {
        self.stream(id).is_ok_and(|(stream, _)| stream.is_unhandled())
    }

    fn memory(&mut self) -> MemoryPool {
        self.node.memory()
    }

    fn dial_candidates(&mut self, max: usize) -> Vec<PeerId> {
        self.node.with_core(|core| core.dial_candidates(max))
    }

    fn is_shutting_down(&mut self) -> bool {
        self.is_shutting_down
    }

    fn has_shutdown_begun(&mut self) -> bool {
        self.node.has_shutdown_begun()
    }

    fn overtime(&mut self) -> Option<Duration> {
        let deadline = self.deadline?;
        let now = self.node.runtime().now();
        (deadline <= now).then(|| now.saturating_duration_since(deadline))
    }

    fn report(&mut self, event: Event) {
        self.node.announce(&event);
    }

    fn join_line(&mut self, protocol: &ProtocolId, peer: PeerId, connection: Option<ConnectionId>) -> bool {
        let join = || self.node.extension::<Lines<(ProtocolId, PeerId)>>().join((protocol.clone(), peer));
        let ticket = self.tickets.entry(peer).or_insert_with(join);
        let source = connection.map_or(Source::Application, Source::Connection);
        ticket.poll_first(&self.wakeups.waker(source)).is_ready()
    }

    fn leave_line(&mut self, peer: PeerId) {
        self.tickets.remove(&peer);
    }

    fn open_stream(&mut self, now: Instant, id: ConnectionId, protocols: &[ProtocolId]) -> Option<StreamId> {
        let Watched { connection, unblocked, .. } = self.connections.get_mut(&id)?;
        if let Some(stream) = connection.try_open_stream(now, protocols) {
            return Some(self.insert(id, stream));
        }

        let waker = self.wakeups.waker(Source::Connection(id));
        let waiting = unblocked.insert(Box::pin(connection.clone().watch_stream_limit()));
        let _ = waiting.as_mut().poll(&mut Context::from_waker(&waker));

        // The limit may have ended before the waker was registered.
        let stream = connection.try_open_stream(now, protocols)?;
        Some(self.insert(id, stream))
    }

    fn set_priority(&mut self, id: StreamId, priority: Priority) {
        if let Ok((stream, _)) = self.stream(id) {
            stream.set_priority(priority);
        }
    }

    fn set_tracking(&mut self, id: StreamId, tracking: Tracking) {
        if let Ok((stream, _)) = self.stream(id) {
            stream.set_tracking(tracking);
        }
    }

    fn poll_protocol(&mut self, id: StreamId) -> Poll<Result<ProtocolId, Failure>> {
        let (stream, mut cx) = self.stream(id)?;
        // The future holds no state between polls, so a new one each time is fine.
        pin!(stream.negotiated()).poll(&mut cx).map_err(|error| match error {
            OpenStreamError::Refused(reason) => reason.into(),
            _ => Failure::Disconnected,
        })
    }

    fn poll_read(&mut self, id: StreamId, max: usize) -> Poll<Result<Bytes, Failure>> {
        let (stream, mut cx) = self.stream(id)?;
        stream.poll_read_up_to(&mut cx, max).map(|read| read?.ok_or(Failure::Closed))
    }

    fn poll_read_into(&mut self, id: StreamId, out: &mut [u8]) -> Poll<Result<usize, Failure>> {
        let (stream, mut cx) = self.stream(id)?;
        stream.poll_read_slice(&mut cx, out).map(|read| Some(read?).filter(|len| *len > 0).ok_or(Failure::Closed))
    }

    fn poll_read_chunk(&mut self, id: StreamId) -> Poll<Result<Option<Bytes>, ReadError>> {
        let (stream, mut cx) = self.stream(id).map_err(|_| ReadError::Unknown)?;
        stream.poll_read_chunk(&mut cx)
    }

    fn poll_read_joined(&mut self, id: StreamId) -> Poll<Result<Option<Bytes>, ReadError>> {
        let (stream, mut cx) = self.stream(id).map_err(|_| ReadError::Unknown)?;
        stream.poll_read_joined(&mut cx)
    }

    fn is_receiving(&mut self, id: StreamId) -> bool {
        self.stream(id).is_ok_and(|(stream, _)| stream.is_receiving())
    }

    fn poll_write_slice(&mut self, id: StreamId, data: &[u8]) -> Poll<Result<usize, Failure>> {
        self.write(id, |stream| stream.write(data))
    }

    fn poll_write(&mut self, id: StreamId, chunk: &mut Bytes) -> Poll<Result<(), Failure>> {
        self.write(id, |stream| stream.write_chunk(chunk)).map_ok(drop)
    }

    fn poll_lost(&mut self, id: StreamId) -> Poll<Failure> {
        let (stream, mut cx) = match self.stream(id) {
            Ok(found) => found,
            Err(failure) => return Poll::Ready(failure),
        };
        match stream.poll_lost(&mut cx) {
            Poll::Ready(WriteError::Finished) => Poll::Pending,
            lost => lost.map(Failure::from),
        }
    }

    fn poll_flushed(&mut self, id: StreamId) -> Poll<Result<(), Failure>> {
        let (stream, mut cx) = self.stream(id)?;
        stream.poll_flushed(&mut cx).map_err(Failure::from)
    }

    fn confirm_arrival(&mut self, id: StreamId) -> bool {
        self.stream(id).is_ok_and(|(stream, _)| stream.confirm_arrival())
    }

    fn grow_window(&mut self, id: StreamId, len: u32) {
        if let Ok((stream, _)) = self.stream(id) {
            stream.grow_window(len);
        }
    }

    fn set_held(&mut self, id: StreamId, is_held: bool) {
        match self.stream(id) {
            Ok((stream, cx)) if is_held => stream.hold(&cx),
            Ok((stream, _)) => stream.unhold(),
            Err(_) => {}
        }
    }

    fn use_own_timeout(&mut self, id: StreamId) {
        if let Ok((stream, _)) = self.stream(id) {
            stream.use_own_timeout();
        }
    }

    fn set_idle(&mut self, id: StreamId, is_idle: bool) -> bool {
        self.stream(id).is_ok_and(|(stream, _)| stream.set_idle(is_idle))
    }

    fn finish(&mut self, id: StreamId) {
        if let Ok((stream, _)) = self.stream(id) {
            // If the stream has failed, the next read reports it.
            let _ = stream.finish();
        }
    }

    fn defer(&mut self, id: StreamId) -> bool {
        let Ok((stream, _)) = self.stream(id) else { return false };
        let is_deferred = stream.defer();
        if is_deferred {
            self.remove(id);
        }
        is_deferred
    }

    fn release(&mut self, id: StreamId, reset: Option<u32>) {
        if let Some(stream) = self.remove(id) {
            stream.abandon(reset);
        }
    }
}
