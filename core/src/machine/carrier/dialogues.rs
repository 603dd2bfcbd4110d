//! The streams of a [`Dialogue`]: admission, dials, turns and deadlines.

use alloc::vec::Vec;
use core::{mem, task::Poll, time::Duration};

use super::{
    admission::Verdict,
    conversation::{Conversation, Framing, Turn},
    delivery::report_loss,
    form::{Context, Form, Input, OPEN_RETRY},
    schedule::{Deadlines, UniqueQueue},
};
use crate::{
    Instant, PeerId, Role,
    collections::{OrdMap, OrdSet},
    connection::{
        Tracking,
        codes::stream::{NO_ERROR, NOT_HANDLED, PROTOCOL_VIOLATION, RESOURCE_LIMIT},
    },
    machine::{Dialogue, DialogueId, Failure, Handover, Limits, Wish},
    node::UndeliveredCause,
    progress::Progress,
    stream_id::StreamId,
    time::earlier,
};

/// The dialogues that a peer over QUIC can begin while others hold half of `max_inbound`. Keeps room for further peers.
const CROWDED_SHARE: usize = 4;

/// Every table is bounded by `max_outbound` plus `max_inbound`.
#[derive(Default)]
pub(super) struct Dialogues {
    pub(super) framing: Framing,
    running: OrdMap<DialogueId, Conversation>,
    next_id: u64,
    outbound: usize,
    /// The dialogues that each peer began.
    inbound: OrdMap<PeerId, OrdSet<DialogueId>>,
    by_peer: OrdSet<(PeerId, DialogueId)>,
    by_stream: OrdMap<StreamId, DialogueId>,
    deadlines: Deadlines<DialogueId>,
    retries: Deadlines<DialogueId>,
    ready: UniqueQueue<DialogueId>,
    /// Dialogues that wait for the application to take events.
    stalled: UniqueQueue<DialogueId>,
}

/// The place for a new inbound dialogue.
enum Room {
    Free,
    HeldBy(DialogueId),
    Full,
}

impl<M: Dialogue> Form<M> for Dialogues {
    fn handle(&mut self, cx: &mut Context<'_, M::Event>, machine: &mut M, input: Input) {
        match input {
            Input::Connected(peer, _) | Input::Arrived(peer) => {
                for id in self.of_peer(peer) {
                    self.ready.push(id);
                }
            }
            // A response can arrive together with the end of its connection.
            Input::Disconnected(peer) => {
                for id in self.of_peer(peer) {
                    self.advance(cx, machine, id);
                }
            }
            Input::Absent(peer) => {
                for id in self.of_peer(peer) {
                    let Some(waiting) = self.running.get(&id).filter(|known| !known.is_negotiated) else { continue };
                    let failure = waiting.stream().map_or(Failure::Unreachable, |_| Failure::Disconnected);
                    self.abort(cx, machine, id, NO_ERROR, Err(failure));
                }
            }
            Input::Accepted(peer, stream) => self.accept(cx, machine, peer, stream),
            Input::Left(..) | Input::Changed(_) => {}
            Input::Stop => {
                while let Some(id) = self.running.keys().next().copied() {
                    self.abort(cx, machine, id, NO_ERROR, Err(Failure::Disconnected));
                }
            }
        }
    }

    fn handle_ready(&mut self, _: &mut M, stream: StreamId) -> bool {
        let Some(id) = self.by_stream.get(&stream) else { return false };
        self.ready.push(*id);
        true
    }

    fn drive(&mut self, cx: &mut Context<'_, M::Event>, machine: &mut M) {
        while self.outbound < cx.shared.limits.max_outbound
            && let Some(opening) = machine.poll_open(cx.now, DialogueId(self.next_id))
        {
            self.outbound = self.outbound.saturating_add(1);
            self.insert(cx, Conversation::new(opening.to, Role::Dialer), opening.timeout);
            if !cx.shared.connected.contains_key(&opening.to) {
                cx.shared.dials.push(opening.to);
            }
        }

        if self.outbound == 0 {
            cx.shared.buffers.clear();
        }

        let mut polls = 0;
        while cx.can_poll(&mut polls, "poll_dialogue or poll_reply")
            && let Some(id) = machine.poll_dialogue().or_else(|| self.retries.pop_due(cx.now))
        {
            self.ready.push(id);
        }

        for _ in 0..self.stalled.len() {
            if !cx.collect_events(machine) {
                break;
            }
            let Some(id) = self.stalled.pop() else { break };
            self.advance(cx, machine, id);
        }

        for _ in 0..self.ready.len() {
            let Some(id) = self.ready.pop() else { break };
            self.advance(cx, machine, id);
        }
        while let Some(deadline) = self.deadlines.next()
            && let Some(id) = self.deadlines.pop_due(cx.now)
        {
            let Some(conversation) = self.running.get_mut(&id) else { continue };
            let later = conversation.later_deadline(cx, machine.protocols());
            match later.or_else(|| conversation.grace_after_stall(deadline, cx.now)) {
                Some(later) => self.deadlines.set(id, later),
                None => self.abort(cx, machine, id, NO_ERROR, Err(Failure::TimedOut)),
            }
        }
    }

    fn backlog(&self, _: &M) -> usize {
        self.unsent_responses()
    }

    fn poll_timeout(&self) -> Option<Instant> {
        earlier(self.deadlines.next(), self.retries.next())
    }
}

impl Dialogues {
    pub(super) fn unsent_responses(&self) -> usize {
        self.running.values().filter(|conversation| conversation.hold.is_set() || conversation.owes_response).count()
    }

    fn of_peer(&self, peer: PeerId) -> Vec<DialogueId> {
        self.by_peer.range((peer, DialogueId(0))..=(peer, DialogueId(u64::MAX))).map(|(_, id)| *id).collect()
    }

    fn insert<E>(&mut self, cx: &Context<'_, E>, mut conversation: Conversation, timeout: Duration) -> DialogueId {
        let mut deadline = cx.after(timeout);
        if cx.shared.limits.bulk_answers {
            let (progress, first_check) = Progress::new(cx.now, timeout);
            conversation.progress = Some(progress);
            deadline = first_check;
        }

        let id = DialogueId(self.next_id);
        self.next_id = self.next_id.wrapping_add(1);
        self.by_peer.insert((conversation.peer, id));
        self.running.insert(id, conversation);
        self.deadlines.set(id, deadline);
        self.ready.push(id);
        id
    }

    fn accept<M: Dialogue>(&mut self, cx: &mut Context<'_, M::Event>, machine: &mut M, peer: PeerId, stream: StreamId) {
        // Stops peers from prolonging a shutdown with new requests.
        if cx.shared.closed_at.is_some() && !machine.is_best_effort() {
            return cx.transport.release(stream, Some(NOT_HANDLED));
        }

        // Before the rate, so that a stream counts only once however long it waits.
        let room = self.room_for(&cx.shared.limits, &peer);
        if self.should_wait(&cx.shared.limits, &peer, &room) && cx.transport.defer(stream) {
            return;
        }

        let Some(verdict) = cx.admit(machine, peer, &|transport| transport.defer(stream)) else { return };
        let not_before = match verdict {
            Verdict::Admit => None,
            Verdict::Delay(until) => Some(until),
            Verdict::Refuse(excess) => return cx.transport.release(stream, Some(excess.code())),
        };
        match room {
            Room::Free => {}
            Room::HeldBy(oldest) => {
                // The code of a limit would tell the peer that its request was not handled.
                let is_taken = self.running.get(&oldest).is_some_and(|evicted| evicted.has_request);
                self.abort(cx, machine, oldest, if is_taken { NO_ERROR } else { RESOURCE_LIMIT }, Err(Failure::Reset));
            }
            Room::Full => return cx.transport.release(stream, Some(RESOURCE_LIMIT)),
        }

        cx.configure(stream, machine);
        let mut conversation = Conversation::new(peer, Role::Listener);
        conversation.not_before = not_before;
        conversation.attach(stream, cx.shared.limits.max_message_len, self.framing);
        let id = self.insert(cx, conversation, cx.shared.limits.inbound_timeout);
        self.by_stream.insert(stream, id);
        self.inbound.entry(peer).or_default().insert(id);
    }

    /// Whether `peer` can begin another dialogue, if necessary at the expense of the peer with the most.
    fn room_for(&self, limits: &Limits, peer: &PeerId) -> Room {
        let wanted = self.inbound.get(peer).map_or(0, OrdSet::len).saturating_add(1);
        if wanted > limits.max_inbound_per_peer {
            return Room::Full;
        }
        if self.running.len().saturating_sub(self.outbound) < limits.max_inbound {
            return Room::Free;
        }
        let most = self.inbound.values().max_by_key(|held| held.len()).filter(|held| held.len() > wanted);
        most.and_then(OrdSet::first).copied().map_or(Room::Full, Room::HeldBy)
    }

    /// Whether a new stream of `peer` should wait if it can, so that no running dialogue has to be evicted.
    ///
    /// A peer's first one does not wait for a place that it can take. Otherwise a crowd could lock it out.
    fn should_wait(&self, limits: &Limits, peer: &PeerId, room: &Room) -> bool {
        let own = self.inbound.get(peer).map_or(0, OrdSet::len);
        let of_others = self.running.len().saturating_sub(self.outbound).saturating_sub(own);
        match room {
            Room::Free => own >= CROWDED_SHARE && of_others >= limits.max_inbound / 2,
            Room::HeldBy(_) => own > 0,
            Room::Full => true,
        }
    }

    /// Gives a dialogue its turn, and opens its stream first if necessary.
    fn advance<M: Dialogue>(&mut self, cx: &mut Context<'_, M::Event>, machine: &mut M, id: DialogueId) {
        cx.has_worked = true;
        let Some(conversation) = self.running.get_mut(&id) else { return };
        let peer = conversation.peer;
        conversation.not_before.take_if(|until| *until <= cx.now);
        if let Some(until) = conversation.not_before {
            return self.retries.set(id, until);
        }
        if conversation.inbound.is_none() {
            let Some(connection) = cx.shared.connected.get(&peer).map(|known| known.connection) else { return };
            let Some(stream) = cx.open(connection, machine.proposals(id), machine) else {
                return self.retries.set(id, cx.after(OPEN_RETRY));
            };
            // A machine that recovers by itself can turn to another peer sooner.
            if !machine.is_best_effort() {
                cx.transport.use_own_timeout(stream);
            }
            let inbound = conversation.attach(stream, cx.shared.limits.max_answer_len, self.framing);
            if cx.shared.limits.bulk_answers {
                inbound.expect_bulk(cx.transport, cx.shared.limits.max_answer_len);
            }
            self.by_stream.insert(stream, id);
        }
        let turn = conversation.advance(cx, machine, id);
        if !machine.is_best_effort() {
            conversation.hold_response(cx.transport);
        }
        let has_asked = mem::take(&mut conversation.has_received) && conversation.role == Role::Listener;
        if has_asked && cx.shared.limits.reuse_inbound && cx.shared.closed_at.is_none() {
            self.deadlines.set(id, cx.after(cx.shared.limits.inbound_timeout));
        }
        let (Poll::Ready(turn), Some(stream)) = (turn, conversation.stream()) else { return };
        match turn {
            Ok(Turn::Yielded) => self.ready.push(id),
            Ok(Turn::Stalled) => self.stalled.push(id),
            // A peer that has finished its half may still wait for the messages that were sent.
            Ok(Turn::Closed) | Err(Failure::Closed) => {
                // A shutdown has waited for this response, and its peer cannot ask again.
                if cx.shared.is_draining && cx.shared.limits.bulk_answers && conversation.role == Role::Listener {
                    cx.transport.set_tracking(stream, Tracking::Responses);
                }
                cx.transport.finish(stream);
                cx.transport.release(stream, None);
                self.end(cx, machine, id, turn.map(drop));
            }
            Ok(Turn::HandedOver) => {
                // Septa's own machines hand their streams to the node, as circuits.
                let is_own = machine.tracking() == Tracking::Untracked;
                cx.transport.set_tracking(stream, if is_own { Tracking::Reported } else { Tracking::Application });
                cx.shared.handovers.push_back(Handover { dialogue: id, peer, stream });
                self.end(cx, machine, id, Ok(()));
            }
            Ok(Turn::Refused(excess)) => self.abort(cx, machine, id, excess.code(), Err(Failure::Reset)),
            Ok(Turn::Reset) => self.abort(cx, machine, id, NO_ERROR, Ok(())),
            Err(Failure::Violation) => {
                cx.transport.grant(cx.now, &Wish::Report(peer));
                self.abort(cx, machine, id, PROTOCOL_VIOLATION, Err(Failure::Violation));
            }
            Err(failure) => self.abort(cx, machine, id, NO_ERROR, Err(failure)),
        }
    }

    /// Resets the stream of a dialogue with `code`, and ends the dialogue.
    fn abort<M: Dialogue>(
        &mut self,
        cx: &mut Context<'_, M::Event>,
        machine: &mut M,
        id: DialogueId,
        code: u32,
        outcome: Result<(), Failure>,
    ) {
        if let Some(stream) = self.running.get(&id).and_then(Conversation::stream) {
            cx.transport.release(stream, Some(code));
        }
        self.end(cx, machine, id, outcome);
    }

    fn end<M: Dialogue>(
        &mut self,
        cx: &mut Context<'_, M::Event>,
        machine: &mut M,
        id: DialogueId,
        outcome: Result<(), Failure>,
    ) {
        let Some(ended) = self.running.remove(&id) else { return };
        cx.has_worked = true;
        // A caller that resets its stream has given up the response.
        if ended.hold.is_set() && outcome != Err(Failure::Reset) {
            let is_late = outcome == Err(Failure::TimedOut);
            let cause = if is_late { UndeliveredCause::NotTaken } else { cx.shared.cause_of_loss() };
            report_loss(cx.transport, Some(ended.peer), machine.protocols().first(), 1, cause);
        } else if ended.owes_response
            && cx.shared.closed_at.is_some()
            && matches!(outcome, Err(Failure::Disconnected | Failure::TimedOut))
        {
            report_loss(cx.transport, Some(ended.peer), machine.protocols().first(), 1, cx.shared.cause_of_loss());
        }
        if let Some(stream) = ended.stream() {
            self.by_stream.remove(&stream);
        }
        self.by_peer.remove(&(ended.peer, id));
        self.deadlines.stop(id);
        self.retries.stop(id);
        self.stalled.remove(id);
        if ended.role == Role::Dialer {
            self.outbound = self.outbound.saturating_sub(1);
        } else if self.inbound.get_mut(&ended.peer).is_some_and(|held| held.remove(&id) && held.is_empty()) {
            self.inbound.remove(&ended.peer);
        }
        if ended.role == Role::Dialer || ended.is_negotiated {
            machine.handle_ended(cx.now, id, outcome);
        }
    }
}
