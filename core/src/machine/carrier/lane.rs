//! The two streams between a [`Machine`] and one peer.

use alloc::{collections::VecDeque, format};
use core::{
    mem,
    task::{Poll, ready},
    time::Duration,
};

use bytes::Bytes;

use super::{
    delivery::{Hold, report_loss},
    form::Context,
    inbound::{Inbound, Piece},
};
use crate::{
    ConnectionId, Instant, PeerId, ProtocolId,
    connection::Tracking,
    machine::{Failure, Limits, Machine, Out, Peer, Status, Transport},
    node::{Component, Event, MessageCounts, UndeliveredCause},
    stream_id::StreamId,
};

/// Bytes taken from the machine in one turn. Small messages share a write.
const BATCH: usize = 16 * 1024;
/// Time for a machine to take the next message of a peer that has left. Stops such peers from holding memory.
const DRAIN_TIMEOUT: Duration = Duration::from_secs(5);
/// Maximum number of batches taken for a peer once a shutdown or a disconnect has begun, about 16 MiB. Stops a machine
/// that always has output from delaying the end forever. A [backlog](Machine::backlog) is bounded, and so exempt.
const MAX_LAST_BATCHES: usize = 1024;

/// The streams of one peer on one connection.
pub(super) struct Lane {
    pub(super) peer: Peer,
    pub(super) id: PeerId,
    pub(super) connection: ConnectionId,
    /// The connection from which the lane has moved here, until the peer has been told.
    pub(super) left: Option<ConnectionId>,
    /// The protocol with which the machine knows the peer; `None` while it does not.
    pub(super) protocol: Option<ProtocolId>,
    pub(super) inbound: Option<Inbound>,
    pub(super) outbound: Option<Outbound>,
    /// Whether the peer has opened a stream since either end last gave the other up. Only that shows that it reads here.
    pub(super) is_answered: bool,
    /// Outbound streams in a row that did not last.
    pub(super) failures: u32,
    /// Outbound streams that the peer has agreed on and then reset.
    pub(super) resets: u32,
    pub(super) created: Instant,
    /// Whether reading has stopped because the machine had no room.
    pub(super) awaits_room: bool,
    /// When a peer that is leaving is gone at the latest.
    leaves_at: Option<Instant>,
    /// Whether the connection is closing.
    pub(super) is_closing: bool,
    /// Whether the outbound stream is not reopened because the peer uses another connection.
    pub(super) is_supplanted: bool,
    /// Whether the application was told of that.
    is_failing: bool,
    /// Counts towards [`MAX_LAST_BATCHES`].
    last_batches: usize,
    /// Stops a peer that keeps replacing its stream from filling the event queues.
    has_reported_unread: bool,
}

pub(super) struct Outbound {
    pub(super) stream: StreamId,
    /// When the machine was told about the stream.
    pub(super) since: Option<Instant>,
    /// Only a Septa peer parks streams.
    is_to_septa: bool,
    /// The rest of the last batch.
    unsent: VecDeque<Bytes>,
    /// The messages of the machine's [backlog](Machine::backlog) in the last batch.
    batched: usize,
    /// The messages of all batches whose loss must be reported.
    pub(super) carried: usize,
    /// Whether the peer [relies on](Machine::is_relied_on) the messages that the stream has carried.
    is_relied_on: bool,
    /// Set while output waits that must be delivered or reported.
    hold: Hold,
}

impl Outbound {
    pub(super) fn new(stream: StreamId) -> Self {
        Self {
            stream,
            since: None,
            is_to_septa: false,
            unsent: VecDeque::new(),
            batched: 0,
            carried: 0,
            is_relied_on: false,
            hold: Hold::default(),
        }
    }

    fn owes_batch(&self, machine: &impl Machine) -> bool {
        !self.unsent.is_empty() && (self.batched > 0 || self.is_relied_on || !machine.is_best_effort())
    }
}

impl Lane {
    pub(super) fn new(peer: Peer, id: PeerId, connection: ConnectionId, created: Instant) -> Self {
        Self {
            peer,
            id,
            connection,
            left: None,
            protocol: None,
            inbound: None,
            outbound: None,
            is_answered: false,
            failures: 0,
            resets: 0,
            created,
            awaits_room: false,
            leaves_at: None,
            is_closing: false,
            is_supplanted: false,
            is_failing: false,
            last_batches: 0,
            has_reported_unread: false,
        }
    }

    /// Gives the machine at most `count` messages. `Ready(Ok)` asks for another turn.
    pub(super) fn read<M: Machine>(
        &mut self,
        cx: &mut Context<'_, M::Event>,
        machine: &mut M,
        count: usize,
    ) -> Poll<Result<(), Failure>> {
        let mut received = 0;
        let turn = self.read_messages(cx, machine, count, &mut received);
        if received > 0 {
            cx.transport.count_messages(&self.id, self.connection, MessageCounts::received(received));
        }
        turn
    }

    fn read_messages<M: Machine>(
        &mut self,
        cx: &mut Context<'_, M::Event>,
        machine: &mut M,
        count: usize,
        received: &mut u64,
    ) -> Poll<Result<(), Failure>> {
        let (Some(inbound), Some(_)) = (&mut self.inbound, &self.protocol) else { return Poll::Pending };
        for _ in 0..count {
            if cx.is_out_of_time() {
                self.awaits_room = false;
                return Poll::Pending;
            }
            if !cx.collect_events(machine) {
                break;
            }
            self.awaits_room = !machine.has_room(self.peer);
            if self.awaits_room {
                return Poll::Pending;
            }

            let max_len = cx.shared.limits.max_message_len;
            let Piece { offset, len, bytes } = ready!(inbound.poll_buffered(cx.transport, max_len))?;
            let is_complete = offset.saturating_add(bytes.len()) == len;
            *received = received.saturating_add(is_complete.into());
            let handled = if len <= max_len {
                machine.handle_message(cx.now, self.peer, bytes)
            } else {
                machine.handle_part(cx.now, self.peer, offset, len, bytes)
            };
            handled.map_err(|_| Failure::Violation)?;

            if self.is_closing {
                self.leaves_at = None;
            }
        }
        Poll::Ready(Ok(()))
    }

    /// Whether the connection must be replaced before another stream is opened.
    pub(super) fn is_spent(&self, limits: &Limits) -> bool {
        limits.max_reopens_per_connection.is_some_and(|max| self.resets > max)
    }

    /// Notes that the peer is leaving. True while its stream has not ended and there is time left to read it.
    pub(super) fn can_drain(&mut self, now: Instant) -> bool {
        self.protocol.is_some()
            && self.inbound.is_some()
            && now < *self.leaves_at.get_or_insert(now.saturating_add(DRAIN_TIMEOUT))
    }

    /// Whether the outbound stream has taken the whole last batch.
    pub(super) fn is_flushed(&self) -> bool {
        self.outbound.as_ref().is_none_or(|outbound| outbound.unsent.is_empty())
    }

    /// Whether the connection has to stay open for output.
    pub(super) fn is_held(&self) -> bool {
        self.outbound.as_ref().is_some_and(|outbound| outbound.hold.is_set())
    }

    /// Counts the application's messages that the machine has queued for the peer.
    pub(super) fn queued(&self, machine: &impl Machine) -> usize {
        if self.protocol.is_some() { machine.backlog(Some(self.peer)) } else { 0 }
    }

    /// Removes the outbound stream, and reports the batch that it has not taken.
    pub(super) fn take_outbound<M: Machine>(
        &mut self,
        cx: &mut Context<'_, M::Event>,
        machine: &M,
    ) -> Option<Outbound> {
        let outbound = self.outbound.take()?;
        if outbound.owes_batch(machine) {
            self.report(cx, machine, outbound.batched);
        }
        Some(outbound)
    }

    pub(super) fn report<M: Machine>(&self, cx: &mut Context<'_, M::Event>, machine: &M, messages: usize) {
        report_loss(cx.transport, Some(self.id), machine.protocols().first(), messages, cx.shared.cause_of_loss());
    }

    /// Reports the unread messages of the inbound stream, which is given up next.
    pub(super) fn abandon_input<M: Machine>(&mut self, cx: &mut Context<'_, M::Event>, machine: &M) {
        if let (Some(inbound), false) = (&self.inbound, self.has_reported_unread) {
            self.has_reported_unread = report_unread(cx, machine, self.id, inbound);
        }
    }

    /// Whether the machine has yet to be told about the outbound stream.
    pub(super) fn is_negotiating(&self) -> bool {
        self.outbound.as_ref().is_some_and(|outbound| outbound.since.is_none())
    }

    /// Whether a Septa peer has ended its own stream and an earlier outbound one, as when it moves to another connection.
    pub(super) fn is_forgotten(&self, transport: &mut dyn Transport) -> bool {
        let Some(Outbound { stream, .. }) = self.outbound else { return false };
        self.protocol.is_some()
            && self.inbound.is_none()
            && self.failures > 0
            && transport.usability(stream.connection).is_septa
    }

    /// Returns the outbound stream if it has carried messages that the peer may have parked.
    pub(super) fn outbound_in_doubt(&self) -> Option<&Outbound> {
        self.outbound.as_ref().filter(|outbound| outbound.is_to_septa && outbound.carried > 0 && !self.is_answered)
    }

    /// Tells the application that the peer uses another connection, unless that can be one of this node.
    pub(super) fn report_supplanted<M: Machine>(&mut self, cx: &mut Context<'_, M::Event>, machine: &M) {
        let is_alone =
            cx.transport.status(&self.id) == Status::Established { connection: self.connection, has_duplicate: false };
        if let Some(protocol) = machine.protocols().first().filter(|_| is_alone && !self.is_failing) {
            self.is_failing = true;
            let cause =
                format!("the peer has moved {protocol} to another process with this node's key; end one of the two");
            cx.transport.report(Event::Failing { component: Component::Connection(self.id), cause });
        }
    }

    /// Notes that the peer has opened a stream. True if it had used another connection.
    pub(super) fn note_return<E>(&mut self, cx: &mut Context<'_, E>) -> bool {
        if mem::take(&mut self.is_failing) {
            cx.transport.report(Event::Recovered { component: Component::Connection(self.id) });
        }
        mem::take(&mut self.is_supplanted)
    }

    /// Tells the machine about the outbound stream, once the peer has arrived and agreed on a protocol.
    pub(super) fn negotiate<M: Machine>(
        &mut self,
        cx: &mut Context<'_, M::Event>,
        machine: &mut M,
        awaits_peer: bool,
    ) -> Poll<Result<(), Failure>> {
        let Some(outbound) = &mut self.outbound else { return Poll::Pending };
        let protocol = ready!(cx.transport.poll_protocol(outbound.stream))?;
        match &self.protocol {
            Some(known) if *known == protocol && awaits_peer => return Poll::Pending,
            Some(known) if *known == protocol => machine.handle_reopened(cx.now, self.peer),
            // The peer now runs another version, so it has to go and arrive again.
            Some(_) => return Poll::Ready(Err(Failure::Closed)),
            None if !cx.shared.has_arrived(&self.id) => return Poll::Pending,
            None => {
                let connection_info = cx.transport.arrival(self.connection).ok_or(Failure::Disconnected)?;
                machine.handle_peer(cx.now, self.peer, self.protocol.insert(protocol), &connection_info);
            }
        }

        outbound.since = Some(cx.now);
        outbound.is_to_septa = cx.transport.usability(outbound.stream.connection).is_septa;
        self.leaves_at = None;
        Poll::Ready(Ok(()))
    }

    /// Writes one batch of messages. `Ready(Ok)` asks for another turn.
    pub(super) fn write<M: Machine>(
        &mut self,
        cx: &mut Context<'_, M::Event>,
        machine: &mut M,
        out: &mut Out,
    ) -> Poll<Result<(), Failure>> {
        let turn = self.write_batch(cx, machine, out);
        let has_more = self.queued(machine) > 0 || (turn == Poll::Ready(Ok(())) && !machine.is_best_effort());
        if let Some(outbound) = &mut self.outbound {
            outbound.hold.set(cx.transport, outbound.stream, has_more || outbound.owes_batch(machine));
        }
        turn
    }

    fn write_batch<M: Machine>(
        &mut self,
        cx: &mut Context<'_, M::Event>,
        machine: &mut M,
        out: &mut Out,
    ) -> Poll<Result<(), Failure>> {
        let queued = self.queued(machine);
        let Some(Outbound { stream, since: Some(_), unsent, batched, carried, is_relied_on, .. }) = &mut self.outbound
        else {
            return Poll::Pending;
        };
        // A batch of the backlog is tracked more strictly, so this waits for the next batch.
        if !*is_relied_on && *batched == 0 && machine.is_relied_on(self.peer) {
            *is_relied_on = true;
            cx.transport.set_tracking(*stream, Tracking::Forwards);
        }
        ready!(cx.flush(*stream, unsent))?;
        if self.last_batches >= MAX_LAST_BATCHES {
            return Poll::Pending;
        }

        let has_more = out.fill(cx.now, machine, self.peer, BATCH);
        let was_backlog = *batched > 0;
        *batched = queued.saturating_sub(machine.backlog(Some(self.peer)));
        let count = if machine.is_best_effort() { *batched } else { out.count.try_into().unwrap_or(usize::MAX) };
        *carried = carried.saturating_add(count);
        // The loss of a backlog is reported even for a best-effort machine.
        if was_backlog != (*batched > 0) && machine.is_best_effort() {
            let tracking = if *batched == 0 { machine.tracking() } else { Tracking::Reported };
            cx.transport.set_tracking(*stream, tracking);
        }
        if has_more && queued == 0 && (self.is_closing || cx.shared.closed_at.is_some()) && !machine.is_best_effort() {
            self.last_batches = self.last_batches.saturating_add(1);
            if self.last_batches == MAX_LAST_BATCHES {
                report_loss(cx.transport, Some(self.id), self.protocol.as_ref(), 0, UndeliveredCause::Stopped);
            }
        }

        if out.count > 0 {
            cx.transport.count_messages(&self.id, self.connection, MessageCounts::sent(out.count));
        }
        unsent.extend(out.drain());
        ready!(cx.flush(*stream, unsent))?;
        if has_more { Poll::Ready(Ok(())) } else { cx.transport.poll_lost(*stream).map(Err) }
    }
}

/// Tells the application if a stream that is given up holds messages which it still wants. True if it does.
pub(super) fn report_unread<M: Machine>(
    cx: &mut Context<'_, M::Event>,
    machine: &M,
    peer: PeerId,
    inbound: &Inbound,
) -> bool {
    let Some(protocol) = machine.protocols().first() else { return false };
    let is_wanted = cx.is_out_of_time() || !(machine.is_best_effort() || cx.shared.is_stopped);
    if !is_wanted || !inbound.has_unread(cx.transport) {
        return false;
    }

    // No warning, because any peer can cause this as often as it likes.
    crate::log!(DEBUG, "unread messages dropped", peer = peer, protocol = protocol);
    cx.transport.report(Event::Unread { peer, protocol: protocol.clone() });
    true
}
