//! The streams of a [`Machine`]: whose turn it is, and which of them are read.

mod closing;
mod parked;
mod reopening;

use alloc::vec::Vec;
use core::task::Poll;

use self::{
    parked::Parked,
    reopening::{PROMPT_DELAY, has_been_supplanted, report_if_parked},
};
use super::{
    form::{Context, Form, Input},
    inbound::Inbound,
    lane::Lane,
    schedule::{Deadlines, UniqueQueue},
};
use crate::{
    ConnectionId, Instant, PeerId,
    collections::OrdMap,
    connection::codes::stream::{NO_ERROR, PROTOCOL_VIOLATION, RECEIPT, SUPPLANTED},
    machine::{Failure, Machine, Out, Peer, Wish},
    node::Node,
    stream_id::StreamId,
    time::earlier,
};

/// Maximum number of messages read at once from a peer that is leaving. Stops it from holding up the others with a
/// window full of tiny messages.
const MAX_LAST_MESSAGES: usize = 4096;

/// One lane for each connected peer, and at most one parked stream for each connection.
pub(super) struct Lanes {
    lanes: Vec<Option<Lane>>,
    free: Vec<Peer>,
    by_id: OrdMap<PeerId, Peer>,
    by_stream: OrdMap<StreamId, Peer>,
    parked: Parked,
    reopen_at: Deadlines<Peer>,
    /// Lanes that have lost their inbound stream.
    prompt_at: Deadlines<Peer>,
    /// Lanes that may have input for the machine. They keep their order while the application has no room.
    readers: UniqueQueue<Peer>,
    writers: UniqueQueue<Peer>,
    out: Out,
    /// Until when a closing machine waits for a recipient.
    greeting_until: Option<Instant>,
    /// Until when a shutdown waits for the resets of parked streams.
    doubt_until: Option<Instant>,
    /// Whether the messages without a recipient were reported.
    has_given_up: bool,
}

impl<M: Machine> Form<M> for Lanes {
    fn handle(&mut self, cx: &mut Context<'_, M::Event>, machine: &mut M, input: Input) {
        match input {
            Input::Connected(id, connection) => self.add(cx, machine, id, connection),
            Input::Left(id, connection) => {
                if let Some(lane) = self.by_id.get(&id).and_then(|peer| lane(&mut self.lanes, *peer)) {
                    lane.left = Some(connection);
                }
            }
            Input::Arrived(id) => {
                if let Some(peer) = self.by_id.get(&id) {
                    self.readers.push(*peer);
                }
            }
            Input::Disconnected(id) => self.remove(cx, machine, id),
            Input::Accepted(id, stream) => self.accept(cx, machine, id, stream),
            Input::Absent(id) => self.parked.handle_absent(cx.now, id),
            Input::Changed(_) => {}
            Input::Stop => {
                self.parked.expire(cx, machine, Instant::NEVER);
                self.give_up_recipients(cx, machine);
            }
        }
    }

    fn is_reading(&mut self, cx: &mut Context<'_, M::Event>, machine: &mut M, id: PeerId) -> bool {
        let Some(peer) = self.by_id.get(&id).copied() else { return false };
        let has_more = self.read(cx, machine, peer, MAX_LAST_MESSAGES);
        let Some(lane) = lane(&mut self.lanes, peer) else { return false };
        lane.is_closing = true;
        (has_more || lane.awaits_room) && lane.can_drain(cx.now)
    }

    fn is_draining(&mut self, cx: &mut Context<'_, M::Event>, machine: &mut M, id: PeerId) -> bool {
        let is_reading = self.is_reading(cx, machine, id);
        let Some(peer) = self.by_id.get(&id).copied() else { return false };
        let Some(lane) = lane(&mut self.lanes, peer) else { return false };
        let has_output = lane.is_held() || lane.queued(machine) > 0 || !machine.is_best_effort();
        let can_write =
            has_output && lane.outbound.as_ref().is_some_and(|it| cx.transport.poll_lost(it.stream).is_pending());
        (can_write && self.write(cx, machine, peer)) || is_reading
    }

    fn handle_ready(&mut self, _: &mut M, stream: StreamId) -> bool {
        let Some(lane) = self.by_stream.get(&stream).and_then(|peer| lane(&mut self.lanes, *peer)) else {
            return self.parked.contains(stream);
        };
        let is_outbound = lane.outbound.as_ref().is_some_and(|outbound| outbound.stream == stream);
        let turns = if is_outbound && !lane.is_negotiating() { &mut self.writers } else { &mut self.readers };
        turns.push(lane.peer);
        true
    }

    fn drive(&mut self, cx: &mut Context<'_, M::Event>, machine: &mut M) {
        self.parked.expire(cx, machine, cx.now);
        while let Some(peer) = self.reopen_at.pop_due(cx.now) {
            self.open(cx, machine, peer);
        }
        while let Some(peer) = self.prompt_at.pop_due(cx.now) {
            self.prompt(cx, machine, peer);
        }

        for _ in 0..self.readers.len() {
            if !cx.collect_events(machine) {
                break;
            }
            let Some(peer) = self.readers.pop() else { break };
            cx.has_worked = true;
            self.read(cx, machine, peer, cx.shared.limits.messages_per_turn.max(1));
            self.negotiate(cx, machine, peer);
        }

        let mut polls = 0;
        while cx.can_poll(&mut polls, "poll_peer")
            && let Some(peer) = machine.poll_peer()
        {
            let Some(lane) = lane(&mut self.lanes, peer) else { continue };
            self.writers.push(peer);
            if lane.awaits_room {
                self.readers.push(peer);
            }
        }

        for _ in 0..self.writers.len() {
            cx.has_worked = true;
            let Some(peer) = self.writers.pop() else { break };
            self.write(cx, machine, peer);
        }
        if let Some(closed_at) = cx.shared.closed_at {
            self.await_recipients(cx, machine, closed_at);
            self.await_resets(cx);
        }
    }

    fn drop_banned(&mut self, node: &Node) {
        for lane in self.lanes.iter_mut().flatten() {
            if let Some(inbound) = lane.inbound.as_mut().filter(|_| node.is_banned(&lane.id)) {
                inbound.drop_buffered();
            }
        }
    }

    fn backlog(&self, machine: &M) -> usize {
        let of_lanes =
            self.lanes.iter().flatten().map(|lane| lane.queued(machine).saturating_add(lane.is_held().into()));
        of_lanes.fold(self.waits_until().is_some().into(), usize::saturating_add)
    }

    fn has_undelivered(&self, machine: &M) -> bool {
        self.backlog(machine) > 0 || machine.backlog(None) > 0
    }

    fn is_flushed(&self) -> bool {
        self.lanes.iter().flatten().all(Lane::is_flushed)
    }

    fn poll_timeout(&self) -> Option<Instant> {
        earlier(
            earlier(self.reopen_at.next(), self.waits_until()),
            earlier(self.prompt_at.next(), self.parked.poll_timeout()),
        )
    }
}

fn lane(lanes: &mut [Option<Lane>], peer: Peer) -> Option<&mut Lane> {
    lanes.get_mut(peer.index())?.as_mut()
}

impl Lanes {
    pub(super) fn new() -> Self {
        let out = Out::framed();
        Self {
            lanes: Vec::new(),
            free: Vec::new(),
            by_id: OrdMap::new(),
            by_stream: OrdMap::new(),
            parked: Parked::default(),
            reopen_at: Deadlines::default(),
            prompt_at: Deadlines::default(),
            readers: UniqueQueue::default(),
            writers: UniqueQueue::default(),
            out,
            greeting_until: None,
            doubt_until: None,
            has_given_up: false,
        }
    }

    fn add<M: Machine>(
        &mut self,
        cx: &mut Context<'_, M::Event>,
        machine: &mut M,
        id: PeerId,
        connection: ConnectionId,
    ) {
        let peer = self.free.pop().unwrap_or(Peer(self.lanes.len()));
        let lane = Some(Lane::new(peer, id, connection, cx.now));
        match self.lanes.get_mut(peer.index()) {
            Some(free) => *free = lane,
            None => self.lanes.push(lane),
        }
        self.by_id.insert(id, peer);
        self.open(cx, machine, peer);
        if let Some(stream) = self.parked.take(connection) {
            self.accept(cx, machine, id, stream);
        }
    }

    fn remove<M: Machine>(&mut self, cx: &mut Context<'_, M::Event>, machine: &mut M, id: PeerId) {
        let Some(peer) = self.by_id.remove(&id) else { return };
        if let Some(lane) = lane(&mut self.lanes, peer) {
            report_if_parked(cx, machine, lane);
        }
        self.dismiss(cx, machine, peer);
        // A peer can leave before a busy machine has learned of it.
        if let Some(lane) = lane(&mut self.lanes, peer) {
            lane.abandon_input(cx, machine);
        }
        self.release_inbound(cx, peer, RECEIPT);
        if let Some(outbound) =
            self.lanes.get_mut(peer.index()).and_then(|lane| lane.take()?.take_outbound(cx, machine))
        {
            self.by_stream.remove(&outbound.stream);
            cx.transport.finish(outbound.stream);
            cx.transport.release(outbound.stream, None);
        }
        self.reopen_at.stop(peer);
        self.free.push(peer);
    }

    /// Delivers the peer's last messages and tells the machine that it is gone, if the machine knows it.
    fn dismiss<M: Machine>(&mut self, cx: &mut Context<'_, M::Event>, machine: &mut M, peer: Peer) {
        self.read(cx, machine, peer, MAX_LAST_MESSAGES);
        self.prompt_at.stop(peer);
        let Some(lane) = lane(&mut self.lanes, peer) else { return };
        if let queued @ 1.. = lane.queued(machine) {
            lane.report(cx, machine, queued);
        }
        if lane.protocol.take().is_some() {
            lane.abandon_input(cx, machine);
            lane.is_answered = false;
            machine.handle_gone(cx.now, peer);
            // The machine has forgotten the peer. The reset makes the peer start over, too.
            self.release_inbound(cx, peer, RECEIPT);
        }
    }

    /// Takes a stream that the peer has opened. It replaces an earlier one on its connection.
    fn accept<M: Machine>(&mut self, cx: &mut Context<'_, M::Event>, machine: &mut M, id: PeerId, stream: StreamId) {
        cx.transport.set_tracking(stream, machine.tracking());
        let Some(lane) = self.by_id.get(&id).and_then(|peer| lane(&mut self.lanes, *peer)) else {
            return self.parked.insert(cx, id, stream);
        };
        // The peer has not noticed the move, and would write to the stream. Only once, because the peer can
        // have reasons to stay on that connection.
        if lane.left == Some(stream.connection) && cx.transport.usability(stream.connection).is_septa {
            lane.left = None;
            return cx.transport.release(stream, Some(SUPPLANTED));
        }
        if lane.connection != stream.connection {
            return self.parked.insert(cx, id, stream);
        }

        // The machine decides about a message beyond its limit.
        let peer = lane.peer;
        let mut inbound = Inbound::new(stream, usize::MAX);
        inbound.confirm(cx.transport);
        lane.abandon_input(cx, machine);
        lane.is_answered = true;
        if let Some(earlier) = lane.inbound.replace(inbound) {
            self.by_stream.remove(&earlier.stream);
            cx.transport.release(earlier.stream, Some(SUPPLANTED));
        }
        if lane.protocol.is_some() && !cx.transport.usability(stream.connection).is_septa {
            machine.handle_foreign_stream(cx.now, peer);
        }

        self.by_stream.insert(stream, peer);
        self.readers.push(peer);
        self.prompt_at.stop(peer);
        if lane.note_return(cx) {
            self.reopen_at.stop(peer);
        }
        // The peer may have begun to serve the protocol since it refused it.
        self.open(cx, machine, peer);
    }

    fn negotiate<M: Machine>(&mut self, cx: &mut Context<'_, M::Event>, machine: &mut M, peer: Peer) {
        let Some(lane) = lane(&mut self.lanes, peer).filter(|lane| lane.is_negotiating()) else { return };
        // The reset can come with the agreement. The machine would lose the messages that it then writes.
        if lane.failures > 0 && lane.outbound.as_ref().is_some_and(|it| has_been_supplanted(cx.transport, it)) {
            return self.lose_outbound(cx, machine, peer, Failure::Reset);
        }
        // Such a peer accepts the stream, but does not read it. So messages wait until it returns, or are reported.
        let awaits_peer = self.prompt_at.is_set(peer) && lane.is_forgotten(cx.transport);
        match lane.negotiate(cx, machine, awaits_peer) {
            Poll::Pending => {}
            Poll::Ready(Ok(())) => {
                self.readers.push(peer);
                self.writers.push(peer);
            }
            Poll::Ready(Err(failure)) => self.lose_outbound(cx, machine, peer, failure),
        }
    }

    /// Reads at most `count` messages. True if the lane needs another turn.
    fn read<M: Machine>(&mut self, cx: &mut Context<'_, M::Event>, machine: &mut M, peer: Peer, count: usize) -> bool {
        let Some(lane) = lane(&mut self.lanes, peer) else { return false };
        let turn = lane.read(cx, machine, count);
        match turn {
            Poll::Pending => {}
            Poll::Ready(Ok(())) => self.readers.push(peer),
            Poll::Ready(Err(failure)) => {
                let is_violation = failure == Failure::Violation;
                if is_violation {
                    cx.transport.grant(cx.now, &Wish::Report(lane.id));
                }
                self.release_inbound(cx, peer, if is_violation { PROTOCOL_VIOLATION } else { NO_ERROR });
                self.prompt_at.set(peer, cx.after(PROMPT_DELAY));
            }
        }
        turn == Poll::Ready(Ok(()))
    }

    /// Writes one batch. True if the connection has to stay open for more.
    fn write<M: Machine>(&mut self, cx: &mut Context<'_, M::Event>, machine: &mut M, peer: Peer) -> bool {
        let Some(lane) = lane(&mut self.lanes, peer) else { return false };
        match lane.write(cx, machine, &mut self.out) {
            Poll::Pending => {}
            Poll::Ready(Ok(())) => self.writers.push(peer),
            Poll::Ready(Err(failure)) => {
                self.lose_outbound(cx, machine, peer, failure);
                return false;
            }
        }
        lane.is_held()
    }

    fn release_inbound<E>(&mut self, cx: &mut Context<'_, E>, peer: Peer, code: u32) {
        if let Some(inbound) = lane(&mut self.lanes, peer).and_then(|lane| lane.inbound.take()) {
            self.by_stream.remove(&inbound.stream);
            cx.transport.release(inbound.stream, Some(code));
        }
    }
}
