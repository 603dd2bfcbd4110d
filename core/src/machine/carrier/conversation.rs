//! Carries out the steps of one dialogue.

use alloc::collections::VecDeque;
use core::task::{Poll, ready};

use bytes::Bytes;

use super::{form::Context, inbound::Inbound};
use crate::{
    PeerId, Role,
    host::StreamId,
    machine::{Dialogue, DialogueId, Failure, Out, Step},
};

/// The carrier's state of one dialogue.
pub(super) struct Conversation {
    pub(super) peer: PeerId,
    /// `Dialer` if this end began the dialogue.
    pub(super) role: Role,
    /// `None` until the stream is open.
    pub(super) inbound: Option<Inbound>,
    /// Whether the machine has been told the protocol.
    pub(super) is_negotiated: bool,
    /// Whether a message has arrived in the current turn.
    pub(super) has_received: bool,
    /// Whether the machine has asked for a handover, which can have to wait for room.
    hands_over: bool,
    /// Whether the next step waits until the last message has left the stream's buffer.
    is_flushing: bool,
    /// The rest of the last message.
    unsent: VecDeque<Bytes>,
}

/// Why a turn has ended, if not for the stream or the machine.
pub(super) enum Turn {
    /// It has used up its steps.
    Yielded,
    /// The application has to take events first.
    Stalled,
    Closed,
    Reset,
    HandedOver,
}

impl Conversation {
    pub(super) fn new(peer: PeerId, role: Role) -> Self {
        let unsent = VecDeque::new();
        Self {
            peer,
            role,
            inbound: None,
            is_negotiated: false,
            has_received: false,
            hands_over: false,
            is_flushing: false,
            unsent,
        }
    }

    pub(super) fn stream(&self) -> Option<StreamId> {
        self.inbound.as_ref().map(|inbound| inbound.stream)
    }

    pub(super) fn advance<M: Dialogue>(
        &mut self,
        cx: &mut Context<'_, M::Event>,
        machine: &mut M,
        id: DialogueId,
    ) -> Poll<Result<Turn, Failure>> {
        let Some(inbound) = &mut self.inbound else { return Poll::Pending };
        let stream = inbound.stream;
        if !self.is_negotiated
            && let Poll::Ready(protocol) = cx.transport.poll_protocol(stream)?
            && cx.shared.has_arrived(&self.peer)
        {
            match self.role {
                Role::Dialer => machine.handle_negotiated(cx.now, id, &protocol),
                Role::Listener if !cx.collect_events(machine) => return Poll::Ready(Ok(Turn::Stalled)),
                Role::Listener => machine.handle_inbound(cx.now, id, &self.peer, &protocol),
            }
            self.is_negotiated = true;
        }
        // With one protocol, the first message leaves with the proposal, which saves a round trip.
        if !self.is_negotiated && (self.role == Role::Listener || machine.proposals(id).len() > 1) {
            return Poll::Pending;
        }
        for _ in 0..cx.shared.limits.messages_per_turn.max(1) {
            ready!(cx.flush(stream, &mut self.unsent))?;
            if self.is_flushing {
                ready!(cx.transport.poll_flushed(stream))?;
                self.is_flushing = false;
            }
            let step = if self.hands_over { Step::HandOver } else { machine.poll_step(cx.now, id) };
            self.hands_over = step == Step::HandOver;
            match step {
                Step::Receive | Step::HandOver if !self.is_negotiated => return Poll::Pending,
                Step::Receive | Step::HandOver if !cx.collect_events(machine) => return Poll::Ready(Ok(Turn::Stalled)),
                Step::Receive => {
                    let message = ready!(inbound.poll_exact(cx.transport, &mut cx.shared.buffers))?;
                    self.has_received = true;
                    machine.handle_message(cx.now, id, message).map_err(|_| Failure::Violation)?;
                }
                Step::Send(message) => {
                    let mut out = Out::framed();
                    out.share(message);
                    self.unsent.extend(out.drain());
                    self.is_flushing = cx.shared.limits.bulk_answers && self.role == Role::Listener;
                }
                Step::Wait => return cx.transport.poll_lost(stream).map(Err),
                Step::Finish => cx.transport.finish(stream),
                Step::Close => return Poll::Ready(Ok(Turn::Closed)),
                Step::Reset => return Poll::Ready(Ok(Turn::Reset)),
                Step::HandOver => return Poll::Ready(Ok(Turn::HandedOver)),
            }
        }
        Poll::Ready(Ok(Turn::Yielded))
    }
}
