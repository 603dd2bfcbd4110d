//! Opens streams to peers that may first have to be dialed, or may be full or restarting.

mod error;
mod queue;

use alloc::{boxed::Box, collections::VecDeque, vec::Vec};
use core::{fmt, task::Poll};

pub use self::error::Cause;
pub use self::error::OpenFailure;
use self::queue::{Call, Queue};
use crate::{
    Instant, PeerId, ProtocolId,
    collections::OrdMap,
    connection::Tracking,
    heap::Scale,
    machine::{AsUnmanaged, Carrier, Deadlines, Io, Protocol, Runnable, Served, UniqueQueue, Unmanaged, report_loss},
    node::{self, UndeliveredCause},
    stream_id::StreamId,
};

/// Opens streams, and gives each call one outcome. [`Host::run`](crate::Host::run) runs it.
///
/// | the peer | a call |
/// |---|---|
/// | is not connected | dials it |
/// | cannot be dialed | fails; if the peer is kept or has been connected, it dials again for 10 s |
/// | is not kept, and has not connected since a call waited for it in vain | fails with its own dial |
/// | is shutting down, or has no room for a stream | asks again for 10 s |
/// | has `max_streams` open | waits its turn without a deadline; after 10 s the node reports `LimitReached` |
/// | is relayed, and a hole punch is under way | waits 2 to 5 s for the direct path, unless the last punch has failed |
/// | has lost the connection unnoticed | dials once more |
/// | has served the protocol before its restart, and lacks it now | asks again for 10 s, unless a call has done that in vain |
/// | denies this node, has another key, or lacks the protocol | fails at once |
///
/// [`set_wait_for_ready`](Self::set_wait_for_ready) chooses whether a call waits for a peer that is away.
///
/// Its memory grows only with the application's calls, and with up to 1,024 pairs of a peer and a protocol.
#[derive(Default)]
pub struct Opener {
    /// The calls that have not ended, each with its stream if it has one.
    calls: OrdMap<OpenId, (PeerId, Option<StreamId>)>,
    queues: OrdMap<PeerId, Box<Queue>>,
    negotiating: OrdMap<StreamId, Box<Call>>,
    due_peers: UniqueQueue<PeerId>,
    due_streams: UniqueQueue<StreamId>,
    attempts: Deadlines<PeerId>,
    /// The peers whose calls were cancelled after a failed dial, until the node knows it.
    abandoned: UniqueQueue<PeerId>,
    outcomes: VecDeque<OpenOutcome>,
    served: Served<(PeerId, ProtocolId)>,
    /// The calls that the close has failed, until the next round.
    cut: Vec<(PeerId, ProtocolId)>,
    last_id: u64,
    is_closed: bool,
}

/// Names a call of [`Opener::open`]. Never reused by one opener.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Debug)]
pub struct OpenId(u64);

/// The event of an [`Opener`].
#[derive(Clone, PartialEq, Eq, Debug)]
#[non_exhaustive]
pub struct OpenOutcome {
    /// The call.
    pub id: OpenId,
    /// The stream, which is the application's from now on. Read it at once: data may already be waiting.
    pub result: Result<StreamId, OpenFailure>,
}

impl Opener {
    /// Begins to open a stream to a peer that is connected, in the address book, or can be searched for. One [`OpenOutcome`] follows.
    pub fn open(&mut self, peer: PeerId, protocol: ProtocolId) -> OpenId {
        self.last_id = self.last_id.saturating_add(1);
        let id = OpenId(self.last_id);
        self.calls.insert(id, (peer, None));
        if self.is_closed {
            self.finish(id, Err(Cause::Closed));
            return id;
        }

        let queue = self.queues.entry(peer).or_default();
        queue.route.is_dial_explicit = true;
        queue.push(Call::new(id, peer, protocol));
        self.due_peers.push(peer);
        id
    }

    /// Chooses whether a call waits for a peer that is away or shutting down. Use it before the next poll.
    ///
    /// With true, the call dials until it succeeds or is cancelled. With false, it fails with its own dial. A cause that
    /// will not pass, such as a wrong key, ends it either way. Does nothing if the call has ended.
    pub fn set_wait_for_ready(&mut self, id: OpenId, wait_for_ready: bool) {
        let Some(&(peer, stream)) = self.calls.get(&id) else { return };
        let call = match stream {
            Some(stream) => self.negotiating.get_mut(&stream).map(|call| &mut **call),
            None => self.queues.get_mut(&peer).and_then(|queue| queue.call(id)),
        };
        if let Some(call) = call {
            call.waiter.wait_for_ready = Some(wait_for_ready);
            self.due_peers.push(peer);
        }
    }

    /// Gives up a call. If it has already ended, its outcome still comes.
    pub fn cancel(&mut self, id: OpenId) {
        if let Some((peer, _)) = self.calls.get(&id)
            && self.queues.get(peer).is_some_and(|queue| queue.has_waited(id))
        {
            self.abandoned.push(*peer);
        }
        self.withdraw(id);
    }

    /// Fails all calls, also later ones.
    #[doc(hidden)]
    pub fn close(&mut self) {
        self.is_closed = true;
        let negotiating =
            self.negotiating.values().map(|call| &**call).filter(|call| self.calls.contains_key(&call.id));
        let calls = self.queues.values().flat_map(|queue| queue.calls()).chain(negotiating);
        self.cut.extend(calls.map(|call| (call.peer, call.protocol.clone())));

        while let Some(id) = self.calls.keys().next().copied() {
            self.finish(id, Err(Cause::Closed));
        }
    }

    #[doc(hidden)]
    pub fn is_closed(&self) -> bool {
        self.is_closed
    }

    /// Removes a call, and returns its peer. The next round gives up its stream.
    fn withdraw(&mut self, id: OpenId) -> Option<PeerId> {
        let (peer, stream) = self.calls.remove(&id)?;
        if let Some(stream) = stream {
            self.due_streams.push(stream);
        }
        if let Some(queue) = self.queues.get_mut(&peer) {
            queue.remove(id);
        }
        self.forget_if_idle(peer);
        Some(peer)
    }

    fn finish(&mut self, id: OpenId, result: Result<StreamId, Cause>) {
        if let Some(peer) = self.withdraw(id) {
            self.outcomes.push_back(OpenOutcome { id, result: result.map_err(|cause| OpenFailure { peer, cause }) });
        }
    }

    fn forget_if_idle(&mut self, peer: PeerId) {
        if self.queues.get(&peer).is_some_and(|queue| queue.is_idle()) {
            self.queues.remove(&peer);
            self.attempts.stop(peer);
        }
    }

    fn drive_peer(&mut self, io: &mut Io<'_>, peer: PeerId) {
        let Some(queue) = self.queues.get_mut(&peer) else { return };
        let mut overdue = None;
        if let Some(connection) = queue.connection(io, peer) {
            while let Some((stream, call)) = queue.open_next(io, connection) {
                self.calls.insert(call.id, (peer, Some(stream)));
                self.negotiating.insert(stream, Box::new(call));
                self.due_streams.push(stream);
            }
        } else {
            overdue = queue.give_up(io, peer);
        }
        self.attempts.update(peer, queue.next_attempt(io.now));

        if let Some((calls, cause)) = overdue {
            for id in calls {
                self.finish(id, Err(cause.clone()));
            }
        }
    }

    fn drive_stream(&mut self, io: &mut Io<'_>, stream: StreamId) -> Option<()> {
        let Call { id, peer, .. } = **self.negotiating.get(&stream)?;
        let is_cancelled = !self.calls.contains_key(&id);
        let agreed = io.transport.poll_protocol(stream);
        if agreed.is_pending() && !is_cancelled {
            return None;
        }

        let call = self.negotiating.remove(&stream)?;
        let queue = self.queues.get_mut(&peer)?;
        queue.negotiating = queue.negotiating.saturating_sub(1);
        if is_cancelled {
            io.transport.release(stream, None);
            self.forget_if_idle(peer);
            return None;
        }

        self.calls.insert(id, (peer, None));
        let outcome = match agreed {
            Poll::Ready(Ok(protocol)) => {
                self.served.handle_success((peer, protocol), stream.connection, io.now);
                Poll::Ready(Ok(()))
            }
            _ => queue.handle_failure(io, stream, *call, &mut self.served),
        };
        match outcome {
            Poll::Ready(Ok(())) => {
                queue.route.handle_success();
                io.transport.set_tracking(stream, Tracking::Application);
                self.finish(id, Ok(stream));
                return None;
            }
            Poll::Ready(Err(cause)) => self.finish(id, Err(cause)),
            Poll::Pending => self.due_peers.push(peer),
        }
        io.transport.release(stream, None);
        None
    }
}

impl fmt::Debug for Opener {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Opener").field("calls", &self.calls.len()).finish_non_exhaustive()
    }
}

impl Runnable<AsUnmanaged> for Opener {
    fn into_carrier(self) -> Carrier<Self> {
        Carrier::unmanaged(self)
    }
}

impl Protocol for Opener {
    type Event = OpenOutcome;

    fn protocols(&self) -> &[ProtocolId] {
        &[]
    }

    fn pending_calls(&self) -> usize {
        self.calls.len()
    }

    fn poll_event(&mut self) -> Option<OpenOutcome> {
        self.outcomes.pop_front()
    }

    fn poll_timeout(&self) -> Option<Instant> {
        let is_due = self.due_peers.len() > 0 || self.due_streams.len() > 0 || self.abandoned.len() > 0;
        if is_due || !self.cut.is_empty() { Some(Instant::EPOCH) } else { self.attempts.next() }
    }
}

impl Unmanaged for Opener {
    fn handle_accepted(&mut self, io: &mut Io<'_>, _: PeerId, stream: StreamId) {
        io.transport.release(stream, None);
    }

    fn handle_ready(&mut self, stream: StreamId) -> bool {
        let is_known = self.negotiating.contains_key(&stream);
        if is_known {
            self.due_streams.push(stream);
        }
        is_known
    }

    fn handle_change(&mut self, peer: Option<PeerId>) {
        match peer {
            Some(peer) => self.due_peers.push(peer),
            None => {
                for peer in self.queues.keys() {
                    self.due_peers.push(*peer);
                }
            }
        }
    }

    fn handle_node_event(&mut self, peer: PeerId, event: &node::Event) {
        if let Some(queue) = self.queues.get_mut(&peer) {
            queue.route.redial.handle_event(event);
        }
    }

    fn has_event(&self) -> bool {
        !self.outcomes.is_empty()
    }

    fn drive(&mut self, io: &mut Io<'_>) {
        for (peer, protocol) in self.cut.drain(..) {
            // They have sent nothing, so they count only for a shutdown, which has promised to wait for them.
            if io.transport.has_shutdown_begun() {
                report_loss(io.transport, Some(peer), Some(&protocol), 1, UndeliveredCause::StillCalling);
            }
        }
        while let Some(peer) = self.abandoned.pop() {
            io.stop_waiting_if_absent(peer);
        }
        while let Some(peer) = self.attempts.pop_due(io.now) {
            self.due_peers.push(peer);
        }
        while let Some(peer) = self.due_peers.pop() {
            self.drive_peer(io, peer);
        }
        while let Some(stream) = self.due_streams.pop() {
            self.drive_stream(io, stream);
        }
    }

    fn close(&mut self) {
        self.close();
    }

    fn backlog(&self) -> usize {
        0
    }

    /// The round after the close has given up all streams.
    fn release_all(&mut self, _: &mut Io<'_>) {}

    /// Peers cannot make it allocate.
    fn bound_heap(&mut self, _: Scale) -> usize {
        self.served.is_off = true;
        0
    }
}
