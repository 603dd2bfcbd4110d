//! Carries out the steps of one dialogue.

use alloc::{collections::VecDeque, vec::Vec};
use core::{
    mem,
    task::{Poll, ready},
};

use bytes::Bytes;

use super::{
    admission::{Excess, MAX_DELAY, Verdict},
    delivery::Hold,
    form::Context,
    inbound::Inbound,
};
use crate::{
    Instant, PeerId, ProtocolId, Role,
    channel::message::{MessageReader, grow},
    grace::Grace,
    machine::{Dialogue, DialogueId, Exchange, Failure, Out, Step, Transport},
    multiaddr::Transport::Quic,
    node::MessageCounts,
    progress::Progress,
    stream_id::StreamId,
};

/// How an [`Exchange`] departs from whole messages with a length prefix.
#[derive(Clone, Copy, Default)]
pub(super) struct Framing {
    truncates_up_to: usize,
    is_unprefixed: bool,
}

impl Framing {
    pub(super) fn of(machine: &impl Exchange) -> Self {
        Self { truncates_up_to: machine.truncates_up_to(), is_unprefixed: !machine.has_length_prefix() }
    }
}

/// The carrier's state of one dialogue.
pub(super) struct Conversation {
    pub(super) peer: PeerId,
    /// `Dialer` if this end began the dialogue.
    pub(super) role: Role,
    /// `None` until the stream is open.
    pub(super) inbound: Option<Inbound>,
    /// Reads in place of `inbound`, unless the [`Framing`] is the default.
    reader: Option<Reader>,
    /// Whether the machine has been told the protocol.
    pub(super) is_negotiated: bool,
    /// Whether a message has arrived in the current turn.
    pub(super) has_received: bool,
    /// Whether a message has arrived in any turn. The first was admitted with the stream.
    pub(super) has_request: bool,
    /// Whether the machine has only waited since the last message of the peer that began the dialogue.
    pub(super) owes_response: bool,
    /// A further request on the stream, which waits at the inbound limits.
    unadmitted: Option<Bytes>,
    /// The end of a delay for the peer's rate.
    pub(super) not_before: Option<Instant>,
    /// Whether the machine has asked for a handover, which can have to wait for room.
    hands_over: bool,
    /// Whether the next step waits until the last message has left the stream's buffer.
    is_flushing: bool,
    /// The rest of the last message.
    unsent: VecDeque<Bytes>,
    /// Set while `unsent` is a response that must be delivered or reported.
    pub(super) hold: Hold,
    /// Set if responses are bulk data.
    pub(super) progress: Option<Progress>,
    grace: Grace,
}

/// Why a turn has ended, if not for the stream or the machine.
pub(super) enum Turn {
    /// It has used up its steps.
    Yielded,
    /// The application has to take events first.
    Stalled,
    Closed,
    Reset,
    Refused(Excess),
    HandedOver,
}

impl Conversation {
    pub(super) fn new(peer: PeerId, role: Role) -> Self {
        let unsent = VecDeque::new();
        Self {
            peer,
            role,
            inbound: None,
            reader: None,
            is_negotiated: false,
            has_received: false,
            has_request: false,
            owes_response: false,
            unadmitted: None,
            not_before: None,
            hands_over: false,
            is_flushing: false,
            unsent,
            hold: Hold::default(),
            progress: None,
            grace: Grace::default(),
        }
    }

    /// Gives the dialogue its stream, on which messages have at most `max_len` bytes.
    pub(super) fn attach(&mut self, stream: StreamId, max_len: usize, framing: Framing) -> &mut Inbound {
        self.reader = (framing.is_unprefixed || framing.truncates_up_to > max_len).then(|| Reader {
            length: (!framing.is_unprefixed).then(|| MessageReader::new(framing.truncates_up_to)),
            max_len,
            body: Vec::new(),
            has_truncated: false,
            has_ended: false,
        });
        self.inbound.insert(Inbound::new(stream, max_len))
    }

    pub(super) fn stream(&self) -> Option<StreamId> {
        self.inbound.as_ref().map(|inbound| inbound.stream)
    }

    /// Returns a later deadline if the response, or those that it waits behind, are still moving.
    pub(super) fn later_deadline<E>(&mut self, cx: &mut Context<'_, E>, protocols: &[ProtocolId]) -> Option<Instant> {
        let stream = self.stream();
        let progress = self.progress.as_mut()?;
        let moved = match (stream, self.role) {
            (Some(stream), Role::Dialer) => {
                let all = cx.transport.protocol_stats(stream.connection).unwrap_or_default();
                all.iter().find(|stats| protocols.contains(&stats.protocol)).map(|stats| stats.bytes_received)
            }
            (Some(stream), Role::Listener) if self.has_request => cx.transport.activity(stream.connection).bytes_sent,
            _ => None,
        };

        // Deep buffers take the sender's bytes in steps that can be further apart than the timeout.
        let is_sending = self.role == Role::Listener && self.has_request;
        let has_backlog =
            is_sending && stream.is_some_and(|stream| cx.transport.activity(stream.connection).may_have_backlog);
        progress.check(cx.now, moved, has_backlog)
    }

    /// Returns a later deadline if the stream's input may be unread because this node has stalled.
    pub(super) fn grace_after_stall(&mut self, deadline: Instant, now: Instant) -> Option<Instant> {
        self.stream()?;
        self.grace.extend(deadline, now)
    }

    /// Holds the stream while a response waits for it. The asking end needs none: its request fails.
    pub(super) fn hold_response(&mut self, transport: &mut dyn Transport) {
        if let (Role::Listener, Some(stream)) = (self.role, self.stream()) {
            self.hold.set(transport, stream, !self.unsent.is_empty());
        }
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
            self.owes_response &= step == Step::Wait;
            match step {
                Step::Receive | Step::HandOver if !self.is_negotiated => return Poll::Pending,
                Step::Receive | Step::HandOver if !cx.collect_events(machine) => return Poll::Ready(Ok(Turn::Stalled)),
                Step::Receive => {
                    let message = ready!(match (self.unadmitted.take(), &mut self.reader) {
                        (Some(message), _) => Poll::Ready(Ok(message)),
                        (None, Some(reader)) => reader.poll(cx.transport, stream, self.role),
                        (None, None) => inbound.poll_exact(cx.transport, &mut cx.shared.buffers),
                    })?;

                    let is_reused = self.role == Role::Listener && cx.shared.limits.reuse_inbound;
                    if mem::replace(&mut self.has_request, true) && is_reused {
                        match cx.admit(machine, self.peer, &|transport| is_over_quic(transport, stream)) {
                            Some(Verdict::Admit) => {}
                            Some(Verdict::Delay(until)) => self.not_before = Some(until),
                            Some(Verdict::Refuse(excess)) => return Poll::Ready(Ok(Turn::Refused(excess))),
                            None => {
                                self.unadmitted = Some(message);
                                self.not_before = Some(cx.after(MAX_DELAY));
                                break;
                            }
                        }
                    }

                    self.has_received = true;
                    self.owes_response = self.role == Role::Listener && !machine.is_best_effort();
                    cx.transport.count_messages(&self.peer, stream.connection, MessageCounts::received(1));
                    machine.handle_message(cx.now, id, message).map_err(|_| Failure::Violation)?;
                    if self.not_before.is_some() {
                        break;
                    }
                }
                Step::Send(message) => {
                    cx.transport.count_messages(&self.peer, stream.connection, MessageCounts::sent(1));
                    if self.reader.as_ref().is_some_and(|reader| reader.length.is_none()) {
                        self.unsent.extend(Some(message).filter(|message| !message.is_empty()));
                    } else {
                        let mut out = Out::framed();
                        out.share(message);
                        self.unsent.extend(out.drain());
                    }
                    self.is_flushing = cx.shared.limits.bulk_answers && self.role == Role::Listener;
                }
                Step::Wait => return cx.transport.poll_lost(stream).map(Err),
                Step::Finish => cx.transport.finish(stream),
                // Stops the peer from sending the rest of its response.
                Step::Close if self.role == Role::Dialer && self.reader.as_ref().is_some_and(|it| it.has_truncated) => {
                    return Poll::Ready(Ok(Turn::Reset));
                }
                Step::Close => return Poll::Ready(Ok(Turn::Closed)),
                Step::Reset => return Poll::Ready(Ok(Turn::Reset)),
                Step::HandOver => return Poll::Ready(Ok(Turn::HandedOver)),
            }
        }
        Poll::Ready(Ok(Turn::Yielded))
    }
}

/// Reads at most `max_len` bytes of a message.
struct Reader {
    /// Gets only the length prefix. `None` if a message ends with the stream.
    length: Option<MessageReader>,
    max_len: usize,
    body: Vec<u8>,
    has_truncated: bool,
    has_ended: bool,
}

impl Reader {
    fn poll(&mut self, transport: &mut dyn Transport, stream: StreamId, role: Role) -> Poll<Result<Bytes, Failure>> {
        let Some(length) = &mut self.length else { return self.poll_to_end(transport, stream, role) };
        if self.has_truncated {
            return Poll::Ready(Err(Failure::Reset));
        }
        while length.announced() == 0 {
            let mut byte = ready!(transport.poll_read(stream, 1))?;
            if let Some(empty) = length.handle_chunk(&mut byte).map_err(|_| Failure::Violation)? {
                return Poll::Ready(Ok(empty));
            }
        }
        let len = length.announced().min(self.max_len);
        while let missing @ 1.. = len.saturating_sub(self.body.len()) {
            let chunk = ready!(transport.poll_read(stream, missing))?;
            grow(&mut self.body, chunk.len(), len);
            self.body.extend_from_slice(&chunk);
        }
        self.has_truncated = length.announced() > len;
        length.skip_body();
        Poll::Ready(Ok(mem::take(&mut self.body).into()))
    }

    fn poll_to_end(
        &mut self,
        transport: &mut dyn Transport,
        stream: StreamId,
        role: Role,
    ) -> Poll<Result<Bytes, Failure>> {
        loop {
            let room = self.max_len.saturating_sub(self.body.len());
            match ready!(transport.poll_read(stream, room.saturating_add(1))) {
                Ok(chunk) if chunk.len() > room => return Poll::Ready(Err(Failure::Violation)),
                Ok(chunk) => {
                    grow(&mut self.body, chunk.len(), self.max_len);
                    self.body.extend_from_slice(&chunk);
                }
                // rust-libp2p omits a response by closing the stream.
                Err(Failure::Closed) if !self.has_ended && (role == Role::Listener || !self.body.is_empty()) => {
                    self.has_ended = true;
                    return Poll::Ready(Ok(mem::take(&mut self.body).into()));
                }
                Err(failure) => return Poll::Ready(Err(failure)),
            }
        }
    }
}

fn is_over_quic(transport: &mut dyn Transport, stream: StreamId) -> bool {
    transport.arrival(stream.connection).is_some_and(|arrival| matches!(arrival.remote.socket(), Some((Quic, _))))
}
