//! Negotiates the protocol of each stream, and holds back the answer for the application's first write.

use alloc::boxed::Box;

use super::{Context, Entry, EntryState, Stage, Streams, has_something_to_read};
use crate::{
    ProtocolId,
    channel::handshake,
    connection::{
        Event, RefuseReason, codes,
        negotiation::{Negotiation, SHUTDOWN_NOTICE},
    },
    logging::or_unknown,
    node::UndeliveredCause,
    trace::Span,
    yamux::{Outcome, Purpose, StreamId},
};

impl Streams {
    #[inline(never)]
    pub(super) fn accept_all(&mut self, cx: &mut Context<'_>) {
        while let Some(id) = self.session.accept() {
            if self.entries.contains_key(&id) {
                // The session has dropped the old stream of this id, but the application still holds it. Ids must not
                // be used twice (yamux spec, stream ids), so the new stream is reset.
                self.session.reset(id, codes::stream::PROTOCOL_VIOLATION);
                continue;
            }
            let negotiation = match &cx.handshake {
                Some(handshake) if handshake.stage != Stage::Ready => Negotiation::of_early_stream(cx.served.clone()),
                _ => Negotiation::of_inbound_stream(cx.served.clone()),
            };
            let entry = Entry::new(negotiation, cx.negotiation_deadline(), true);
            self.entries.insert(id, Box::new(entry));
            self.drive_negotiation(id, cx);
            // Most are agreed by now, as the proposal came with the stream. Streams that are held get their deadline
            // later.
            if let Some(entry) = self.entries.get(&id).filter(|entry| entry.is_being_negotiated()) {
                self.deadlines.insert(entry.deadline, id);
            }
        }
    }

    /// Feeds the negotiation of `id` with received data until it is done or needs more.
    #[inline(never)]
    pub(super) fn drive_negotiation(&mut self, id: StreamId, cx: &mut Context<'_>) {
        let Some(entry) = self.entries.get_mut(&id) else { return };
        match entry.advance_negotiation(id, &mut self.session) {
            // It can wait for longer than a negotiation may take.
            None if entry.is_waiting_for_ready() => {
                self.deadlines.remove(entry.deadline, id);
            }
            None => {}
            Some(Ok(protocol)) => self.agree(id, protocol, cx),
            Some(Err(reason)) => self.refuse(id, reason, cx),
        }
    }

    pub(super) fn agree(&mut self, id: StreamId, protocol: ProtocolId, cx: &mut Context<'_>) {
        let Some(entry) = self.entries.get_mut(&id) else { return };
        if entry.unaccepted && protocol == SHUTDOWN_NOTICE {
            return self.handle_shutdown_notice(id);
        }

        let writing_waited = !entry.is_writable_state();
        let is_handshake = protocol == handshake::PROTOCOL;
        let direction = if entry.unaccepted { "inbound" } else { "outbound" };

        entry.span = crate::span!(
            parent: &Span::default(),
            "stream",
            "internal",
            protocol = protocol,
            direction = direction,
            peer = or_unknown(cx.peer),
        );
        if entry.output.protocol.as_ref() != Some(&protocol) {
            entry.output.protocol = Some(protocol.clone());
        }
        entry.state = EntryState::Agreed(protocol);
        self.deadlines.remove(entry.deadline, id);

        if entry.internal {
            return;
        }
        if let (true, true, Some(handshake)) = (is_handshake, entry.unaccepted, &mut cx.handshake) {
            if handshake.take_stream(cx.role, id) {
                entry.unaccepted = false;
                entry.internal = true;
                cx.counters.streams_accepted = cx.counters.streams_accepted.saturating_add(1);
            } else {
                cx.counters.streams_refused = cx.counters.streams_refused.saturating_add(1);
                self.reset_internal(id, codes::stream::PROTOCOL_VIOLATION);
            }
            return;
        }

        if entry.unaccepted {
            entry.purpose = Purpose::Expected;
            self.session.watch_reset(id);
            if has_something_to_read(&mut self.session, id) {
                entry.deadline = cx.answer_deadline();
                self.deadlines.insert(entry.deadline, id);
                entry.answer_held = true;
                self.session.cork(id);
            }

            cx.counters.streams_accepted = cx.counters.streams_accepted.saturating_add(1);
            return self.offer_in_order(id, cx.events);
        }

        if core::mem::take(&mut entry.finish_when_agreed) {
            // The peer has just answered, so the stream is live.
            let _ = self.session.finish(id);
            entry.finished = true;
        }

        if let Some(code) = entry.stop_when_agreed.take() {
            self.session.stop(id, code);
        }
        if entry.released {
            // A reset can have come with the answer.
            self.check_release(id, true);
            return self.forget(id, cx.events);
        }

        cx.events.push(Event::Negotiated { id });
        if has_something_to_read(&mut self.session, id) {
            entry.wake_readable(id, cx.events);
        }
        if writing_waited {
            entry.wake_writable(id, cx.events);
        }
    }

    pub(super) fn refuse(&mut self, id: StreamId, reason: RefuseReason, cx: &mut Context<'_>) {
        cx.counters.streams_refused = cx.counters.streams_refused.saturating_add(1);
        let Some(entry) = self.entries.get(&id) else { return };
        // Over QUIC, the reset of a peer that has read everything can replace its answer.
        if self.session.reset_code(id).is_some_and(|code| entry.is_whole_receipt(code)) {
            self.end_output(id, Outcome::Confirmed);
        } else if entry.released && entry.current_purpose(id, &self.session) != Purpose::Untracked {
            self.end_output(id, Outcome::Lost(UndeliveredCause::Broken));
        }

        let Some(entry) = self.entries.get_mut(&id) else { return };
        if entry.unaccepted && reason == RefuseReason::Unsupported {
            // Our `na` is the better answer, and a reset would overtake it.
            let _ = self.session.finish(id);
        } else {
            self.session.reset(id, codes::stream::NEGOTIATION_FAILED);
        }

        self.deadlines.remove(entry.deadline, id);
        if entry.unaccepted
            && matches!(reason, RefuseReason::Reset(_))
            && let Some(session) = self.session.yamux_mut()
        {
            session.count_unwanted_reset();
        }

        if let (true, Some(handshake)) = (entry.internal, &mut cx.handshake) {
            handshake.stream_refused(reason.clone());
        }

        if entry.is_held() {
            entry.finish_when_agreed = false;
            entry.state = EntryState::Refused(reason.clone());
            cx.events.push(Event::Refused { id, reason });
            entry.wake_readable(id, cx.events);
            entry.wake_watcher(id, cx.events);
        } else {
            self.forget(id, cx.events);
        }
    }

    /// Stops holding back the answer to the peer's proposal, because the application has written data that carries it.
    pub(in crate::connection) fn answered(&mut self, id: StreamId) {
        if !self.deadlines.is_empty()
            && let Some(entry) = self.entries.get_mut(&id).filter(|entry| entry.is_agreed())
        {
            entry.answer_held = false;
            self.deadlines.remove(entry.deadline, id);
        }
    }

    /// Sends the answer that was held back: the application waits for more input, and the peer may wait for the
    /// answer.
    pub(in crate::connection) fn flush_answer(&mut self, id: StreamId) {
        self.answered(id);
        self.session.uncork(id);
    }

    /// Sends all answers that were held back.
    pub(in crate::connection) fn answer_all(&mut self) {
        for (id, _) in self.entries.iter().filter(|(_, entry)| entry.is_agreed()) {
            self.session.uncork(*id);
        }
    }
}
