//! A stream as the application sees it, and its negotiation.

use alloc::{boxed::Box, vec::Vec};

use super::giving_way::GivingWay;
use crate::{
    Instant, ProtocolId,
    connection::{
        Event, RefuseReason, codes,
        event::{Events, Wake},
        mux::Mux,
        negotiation::Negotiation,
        stats::Traffic,
    },
    grace::Grace,
    multistream::Progress,
    node::Unreturned,
    yamux::{self, Delivery, OutputState, Purpose, StreamId},
};

/// A stream as the application sees it.
pub(in crate::connection) struct Entry {
    pub(in crate::connection) state: EntryState,
    /// Deadline of the negotiation; once that is done, of our answer if it is held back, or of a dropped download.
    pub(super) deadline: Instant,
    pub(super) grace: Grace,
    /// Whether its owner decides how long to wait for the peer, also during the negotiation.
    pub(in crate::connection) has_own_timeout: bool,
    /// Whether the peer has received our proposal.
    pub(super) delivery: Delivery,
    /// Whether our answer waits for the application to write.
    pub(super) answer_held: bool,
    pub(in crate::connection) readable: Wake,
    pub(in crate::connection) writable: Wake,
    /// Whether `finish` was called before the protocol was agreed and has to wait.
    pub(super) finish_when_agreed: bool,
    /// Whether the end of the stream is queued after the written data.
    pub(in crate::connection) finished: bool,
    /// Code of a `stop` that was called before the protocol was agreed. It waits, so that the answer can still be
    /// read.
    pub(super) stop_when_agreed: Option<u32>,
    /// Whether the application released the stream during its negotiation.
    pub(super) released: bool,
    /// Whether the peer opened it and the application has not accepted it yet.
    pub(super) unaccepted: bool,
    /// Whether the connection itself uses it, for the application handshake.
    pub(super) internal: bool,
    /// Whether a graceful close waits for its release.
    pub(in crate::connection) delays_close: bool,
    /// Whether no call waits on it, so that it is open only for later requests or messages.
    pub(in crate::connection) is_idle: bool,
    pub(super) giving_way: GivingWay,
    pub(super) purpose: Purpose,
    /// The offset from which its owner recovers from lost output by itself.
    pub(in crate::connection) best_effort_from: Option<u64>,
    pub(in crate::connection) output: OutputState,
    /// Set from the report of its loss until a call returns an error.
    pub(super) unreturned: Unreturned,
    /// Whether its owner handles resets and unread input by itself.
    pub(in crate::connection) is_of_machine: bool,
    /// Whether a shutdown waits for its end.
    pub(super) is_work: bool,
    /// Whether it is a half of a circuit that this node relays, and no shutdown has reported it yet.
    pub(super) is_relayed: bool,
    /// Whether its owner waits for a confirmation or a reset.
    pub(in crate::connection) is_watched: bool,
    /// Once its caller has dropped it, the bytes of output that the caller may lack.
    pub(super) discarded: Option<u32>,
    /// Whether further output is refused, and no longer discarded.
    pub(super) is_slack_over: bool,
    /// Whether its owner has turned the rest of the input down, or reports its loss by itself.
    pub(in crate::connection) is_input_excused: bool,
    /// Whether a binding has read input into a buffer, from which the application has not taken it.
    pub(in crate::connection) has_buffered_input: bool,
    /// Whether the application has read data since its last write.
    pub(in crate::connection) has_read_since_write: bool,
    /// Whether a read has found no data since the application finished its half.
    pub(in crate::connection) awaits_response: bool,
    /// Whether each write is a whole response, whose loss counts although the stream is unfinished.
    pub(in crate::connection) carries_responses: bool,
    /// Whether it carries forwarded messages that the peer gets from no other node.
    pub(super) carries_forwards: bool,
    /// The bytes of output before those of the application.
    pub(super) negotiation_len: u32,
    pub(in crate::connection) traffic: Traffic,
    /// Set by the application, for itself.
    pub(in crate::connection) tag: u64,
    /// Begins once the protocol is agreed.
    pub(super) span: crate::trace::Span,
}

pub(in crate::connection) enum EntryState {
    Negotiating(Box<Negotiation>),
    Agreed(ProtocolId),
    Refused(RefuseReason),
}

impl Entry {
    pub(super) fn new(negotiation: Negotiation, deadline: Instant, unaccepted: bool) -> Self {
        Self {
            state: EntryState::Negotiating(Box::new(negotiation)),
            deadline,
            grace: Grace::default(),
            has_own_timeout: false,
            delivery: Delivery::default(),
            answer_held: false,
            readable: Wake::Armed,
            writable: Wake::Idle,
            finish_when_agreed: false,
            finished: false,
            stop_when_agreed: None,
            released: false,
            unaccepted,
            internal: false,
            delays_close: false,
            is_idle: false,
            giving_way: GivingWay::Never,
            purpose: Purpose::Untracked,
            best_effort_from: None,
            output: OutputState::default(),
            unreturned: Unreturned::default(),
            is_of_machine: false,
            is_work: true,
            is_relayed: false,
            is_watched: false,
            discarded: None,
            is_slack_over: false,
            is_input_excused: false,
            has_buffered_input: false,
            has_read_since_write: false,
            awaits_response: false,
            carries_responses: false,
            carries_forwards: false,
            negotiation_len: 0,
            traffic: Traffic::default(),
            tag: 0,
            span: Default::default(),
        }
    }

    /// Whether data can be written: the protocol is agreed or was proposed optimistically.
    pub(in crate::connection) fn is_writable_state(&self) -> bool {
        match &self.state {
            EntryState::Negotiating(negotiation) => negotiation.is_optimistic(),
            EntryState::Agreed(_) => true,
            EntryState::Refused(_) => false,
        }
    }

    /// Whether the application holds the stream.
    pub(super) fn is_held(&self) -> bool {
        !self.unaccepted && !self.released && !self.internal
    }

    /// Whether the application has opened the stream, has written to it, and has read nothing since.
    pub(super) fn is_upload(&self) -> bool {
        self.output.is_own && self.traffic.sent > 0 && !self.has_read_since_write
    }

    /// Whether `finish` was called and waits for the agreement.
    pub(in crate::connection) fn is_finishing(&self) -> bool {
        self.finish_when_agreed
    }

    /// Whether `stop` was called and waits for the agreement.
    pub(in crate::connection) fn is_stopped(&self) -> bool {
        self.stop_when_agreed.is_some()
    }

    pub(in crate::connection) fn is_answer_held(&self) -> bool {
        self.answer_held
    }

    pub(super) fn wake_readable(&mut self, id: StreamId, events: &mut Events) {
        if self.is_held() && self.readable.wake() {
            events.push(Event::Readable { id });
        }
    }

    pub(super) fn wake_writable(&mut self, id: StreamId, events: &mut Events) {
        if self.is_held() && self.writable.wake() {
            events.push(Event::Writable { id });
        }
    }

    /// Emits `Writable` for an owner that waits for a confirmation or a reset. Its writes have not armed that.
    pub(super) fn wake_watcher(&mut self, id: StreamId, events: &mut Events) {
        if self.is_watched {
            self.writable.arm();
        }
        self.is_watched = false;
        self.wake_writable(id, events);
    }

    pub(super) fn is_negotiating(&self) -> bool {
        matches!(self.state, EntryState::Negotiating(_))
    }

    pub(in crate::connection) fn is_agreed(&self) -> bool {
        matches!(self.state, EntryState::Agreed(_))
    }

    /// Whether it is being negotiated and has a deadline, as it does not wait for the application handshake.
    pub(super) fn is_being_negotiated(&self) -> bool {
        matches!(self.state, EntryState::Negotiating(_)) && !self.is_waiting_for_ready()
    }

    /// Whether the peer proposed a protocol that may be served only later.
    pub(super) fn is_waiting_for_ready(&self) -> bool {
        matches!(&self.state, EntryState::Negotiating(negotiation) if negotiation.is_held())
    }

    /// Feeds the negotiation with received data. Returns its result once it is done.
    pub(super) fn advance_negotiation(
        &mut self,
        id: StreamId,
        session: &mut Mux,
    ) -> Option<Result<ProtocolId, RefuseReason>> {
        loop {
            let EntryState::Negotiating(negotiation) = &mut self.state else { return None };
            let (consumed, step) = match session.peek(id) {
                Err(yamux::ReadError::Blocked) => return None,
                Err(yamux::ReadError::Reset(codes::stream::NEGOTIATION_FAILED)) => {
                    return Some(Err(RefuseReason::Unsupported));
                }
                Err(yamux::ReadError::Reset(code)) => {
                    return Some(Err(RefuseReason::Reset(codes::stream::visible(code))));
                }
                Err(yamux::ReadError::ResourceLimit) => return Some(Err(RefuseReason::ResourceLimit)),
                Err(yamux::ReadError::Unknown) => return Some(Err(RefuseReason::Reset(codes::stream::NO_ERROR))),
                Ok(_) if negotiation.is_held() => return None,
                Ok([]) => (0, negotiation.handle_eof()),
                Ok(data) => match negotiation.handle_recv(data) {
                    Ok((consumed, progress)) => (consumed, Ok(progress)),
                    Err(error) => (0, Err(error)),
                },
            };
            session.consume(id, consumed);
            let fits = self.transmit_negotiation(id, session);
            match step {
                Ok(Progress::Agreed(protocol)) => return Some(Ok(protocol)),
                Ok(Progress::Unsupported) => return Some(Err(RefuseReason::Unsupported)),
                Err(error) => return Some(Err(RefuseReason::Protocol(error))),
                // The peer keeps proposing without reading our answers.
                Ok(Progress::Pending) if !fits => return Some(Err(RefuseReason::TimedOut)),
                Ok(Progress::Pending) => {}
            }
        }
    }

    /// Writes the output of the negotiation to the stream. Returns false if the stream's quota is full.
    pub(super) fn transmit_negotiation(&mut self, id: StreamId, session: &mut Mux) -> bool {
        let EntryState::Negotiating(negotiation) = &mut self.state else { return true };
        let mut message = Vec::new();
        negotiation.drain_into(&mut message);
        if message.is_empty() {
            return true;
        }
        self.delivery = Delivery::default();
        self.negotiation_len = self.negotiation_len.saturating_add(message.len().try_into().unwrap_or(u32::MAX));
        session.write(id, &message) == Ok(message.len())
    }
}
