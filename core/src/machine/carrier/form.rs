//! The interface between the carrier and the streams of one form of machine.

use alloc::{boxed::Box, collections::VecDeque, vec::Vec};
use core::{
    task::{Poll, ready},
    time::Duration,
};

use bytes::Bytes;

use super::admission::{Admission, Verdict, Wait};
use crate::{
    ConnectionId, Instant, PeerId, ProtocolId,
    collections::OrdMap,
    heap::Scale,
    machine::{Buffers, Failure, Handover, Limits, Protocol, Transport},
    node::{self, UndeliveredCause},
    stream_id::StreamId,
};

/// Time until the next attempt to open a stream on a connection that has too many.
pub(super) const OPEN_RETRY: Duration = Duration::from_millis(250);

/// Maximum number of results that one round takes from one `poll_*` method. Stops a machine that never returns `None`
/// from blocking its node.
const MAX_POLLS: usize = 100_000;

/// How long a machine still gets input once the deadline of a shutdown has passed. Stops a backlog of costly messages,
/// such as signed ones, from delaying the end.
const MAX_OVERTIME: Duration = Duration::from_millis(250);

/// Manages the streams of a machine.
pub(super) trait Form<M: Protocol>: Send + Sync {
    /// Whether the machine is told of every peer. If not, the form gets only [`Input::Changed`].
    fn tracks_peers(&self) -> bool {
        true
    }

    fn handle(&mut self, cx: &mut Context<'_, M::Event>, machine: &mut M, input: Input);

    /// Whether a peer's move to another connection has to wait, because the machine is still taking its last messages.
    fn is_reading(&mut self, _: &mut Context<'_, M::Event>, _: &mut M, _: PeerId) -> bool {
        false
    }

    /// Whether the departure of a peer has to wait for the last messages from it or to it.
    fn is_draining(&mut self, _: &mut Context<'_, M::Event>, _: &mut M, _: PeerId) -> bool {
        false
    }

    /// Schedules a turn for a stream. False if the stream is not known.
    fn handle_ready(&mut self, machine: &mut M, stream: StreamId) -> bool;

    /// Handles deadlines, and gives each stream that is ready one turn.
    fn drive(&mut self, cx: &mut Context<'_, M::Event>, machine: &mut M);

    fn poll_timeout(&self) -> Option<Instant>;

    fn handle_node_event(&mut self, _: &mut M, _: &node::Event) {}

    /// See [`Carrier::has_new_event`](super::Carrier::has_new_event).
    fn has_new_event(&self, _: &M) -> Option<bool> {
        None
    }

    /// Drops the input of banned peers that the form has read ahead.
    fn drop_banned(&mut self, _: &node::Node) {}

    /// See [`Carrier::drain`](super::Carrier::drain).
    fn drain(&mut self, _: &mut M) {}

    /// See [`Carrier::work`](super::Carrier::work).
    fn work(&self, _: &M) -> Option<usize> {
        None
    }

    /// Measures the output that a closing machine has yet to deliver. It is 0 at the end, and falls with progress.
    fn backlog(&self, machine: &M) -> usize;

    /// See [`Carrier::has_undelivered`](super::Carrier::has_undelivered).
    fn has_undelivered(&self, machine: &M) -> bool {
        self.backlog(machine) > 0
    }

    /// Lowers the machine's limits, and returns the most heap that it can then use. `None` if that is not known.
    fn bound_heap(&mut self, _: &mut M, _: Scale) -> Option<usize> {
        None
    }

    fn is_flushed(&self) -> bool {
        true
    }

    #[cfg(feature = "fuzzer")]
    fn has_length_prefix(&self, _: &M) -> bool {
        true
    }
}

#[derive(Clone, Copy)]
pub(super) enum Input {
    /// Streams to the peer can be opened.
    Connected(PeerId, ConnectionId),
    /// That connection has replaced this one, which may still be open.
    Left(PeerId, ConnectionId),
    /// The machine knows the peer, so its messages can be read.
    Arrived(PeerId),
    /// The connection of `Connected` has ended or was replaced.
    Disconnected(PeerId),
    /// The peer is neither connected nor being dialed.
    Absent(PeerId),
    /// The status of this peer may have changed; with `None`, that of any.
    Changed(Option<PeerId>),
    Accepted(PeerId, StreamId),
    Stop,
}

/// A connected peer.
pub(super) struct Connected {
    pub(super) connection: ConnectionId,
    /// The revision of the identify information that the machine knows; `None` until the peer has arrived.
    pub(super) revision: Option<u64>,
}

/// The state that all parts of a carrier use.
pub(super) struct Shared<E> {
    pub(super) limits: Limits,
    pub(super) connected: OrdMap<PeerId, Connected>,
    pub(super) events: VecDeque<E>,
    pub(super) handovers: VecDeque<Handover<StreamId>>,
    /// Peers to dial at the end of the round, for new dialogues.
    pub(super) dials: Vec<PeerId>,
    /// For bulk responses. Empty while no request is open.
    pub(super) buffers: Buffers,
    /// The method of the machine that has reached [`MAX_POLLS`], if one has.
    pub(super) endless_poll: Option<&'static str>,
    /// Set once a request has met a limit.
    pub(super) admission: Option<Box<Admission>>,
    /// The time of the first round after the carrier was closed.
    pub(super) closed_at: Option<Instant>,
    /// The [overtime](Transport::overtime) when it was first seen.
    pub(super) first_overtime: Option<Duration>,
    /// Whether a peer is being connected.
    pub(super) expects_peer: bool,
    /// Whether a shutdown of the node has begun.
    pub(super) is_draining: bool,
    pub(super) is_stopped: bool,
}

impl<E> Shared<E> {
    pub(super) fn is_full(&self) -> bool {
        self.events.len().saturating_add(self.handovers.len()) >= self.limits.max_events.max(1)
    }

    /// The cause to report for the output of a stream that is given up.
    pub(super) fn cause_of_loss(&self) -> UndeliveredCause {
        if self.is_stopped { UndeliveredCause::Stopped } else { UndeliveredCause::Broken }
    }

    pub(super) fn has_arrived(&self, peer: &PeerId) -> bool {
        self.connected.get(peer).is_some_and(|peer| peer.revision.is_some())
    }
}

/// One round of a carrier.
pub(super) struct Context<'a, E> {
    pub(super) now: Instant,
    pub(super) transport: &'a mut dyn Transport,
    pub(super) shared: &'a mut Shared<E>,
    /// Whether anything has happened, so that the machine must be asked again.
    pub(super) has_worked: bool,
}

impl<E> Context<'_, E> {
    /// Takes the machine's events. False if input must wait for room for them.
    #[inline]
    pub(super) fn collect_events(&mut self, machine: &mut impl Protocol<Event = E>) -> bool {
        while !self.shared.is_full() {
            let Some(event) = machine.poll_event() else { return true };
            self.shared.events.push_back(event);
            self.has_worked = true;
        }
        machine.bounds_events()
    }

    /// Whether a shutdown leaves no time for further input.
    #[inline]
    pub(super) fn is_out_of_time(&mut self) -> bool {
        let Some(overtime) = self.shared.closed_at.and_then(|_| self.transport.overtime()) else { return false };
        // Counted from now, so that a task which runs late loses nothing by that.
        let first = *self.shared.first_overtime.get_or_insert(overtime);
        overtime.saturating_sub(first) > MAX_OVERTIME
    }

    /// Counts a call of `method` in `polls`. False if it has to wait for the next round.
    #[inline]
    pub(super) fn can_poll(&mut self, polls: &mut usize, method: &'static str) -> bool {
        *polls = polls.saturating_add(1);
        if *polls > MAX_POLLS {
            self.shared.endless_poll = Some(method);
            self.has_worked = true;
        }
        *polls <= MAX_POLLS
    }

    /// Decides on a request of a peer. `None` if it waits.
    #[inline]
    pub(super) fn admit(&mut self, machine: &impl Protocol, peer: PeerId, wait: Wait<'_>) -> Option<Verdict> {
        let Some(limits) = machine.inbound_limits().resolve(machine.priority()) else { return Some(Verdict::Admit) };
        self.shared.admission.get_or_insert_default().admit_or_wait(self.now, limits, peer, self.transport, wait)
    }

    pub(super) fn after(&self, time: Duration) -> Instant {
        self.now.saturating_add(time)
    }

    pub(super) fn open(
        &mut self,
        connection: ConnectionId,
        protocols: &[ProtocolId],
        machine: &impl Protocol,
    ) -> Option<StreamId> {
        let stream = self.transport.open_stream(self.now, connection, protocols)?;
        self.configure(stream, machine);
        Some(stream)
    }

    /// Applies the machine's settings to a new stream that it writes to.
    pub(super) fn configure(&mut self, stream: StreamId, machine: &impl Protocol) {
        self.transport.set_priority(stream, machine.priority());
        if machine.is_best_effort() {
            self.transport.set_tracking(stream, machine.tracking());
        }
    }

    /// Ready once the stream has taken all of `unsent`.
    pub(super) fn flush(&mut self, stream: StreamId, unsent: &mut VecDeque<Bytes>) -> Poll<Result<(), Failure>> {
        while let Some(chunk) = unsent.front_mut() {
            ready!(self.transport.poll_write(stream, chunk))?;
            if chunk.is_empty() {
                unsent.pop_front();
            }
        }
        Poll::Ready(Ok(()))
    }
}
