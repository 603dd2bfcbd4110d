//! The receiving end of streams with acknowledgements: offers a session, resumes an older one, and writes receipts.

use core::{task::Poll, time::Duration};

use bytes::{Buf, Bytes};

use super::{End, Streams};
use crate::{
    PeerId,
    channel::{
        inboxes::InboxKey,
        machine::{
            frames::{self, FrameReader, Receipt, SESSION_LEN, TYPED_GREETING_LEN, UNDECLARED},
            sessions::{SessionKey, Sessions},
            setup::Setup,
        },
    },
    connection::codes::stream::{NO_ERROR, PROTOCOL_VIOLATION},
    machine::{Failure, Io, Status},
    stream_id::StreamId,
};

/// Longest delay of a receipt while the application lags behind, so that one receipt covers many messages.
const RECEIPT_DELAY: Duration = Duration::from_millis(10);

/// The state of an inbound stream with acknowledgements.
pub(super) struct Receipts {
    pub(super) session: SessionKey,
    /// `None` once the sender has named its session.
    greeting: Option<FrameReader<SESSION_LEN, TYPED_GREETING_LEN>>,
    /// The last receipt. With `None`, the sender waits for one.
    last: Option<Receipt>,
    /// The end of the last run of rejected messages that this stream has told of.
    rejected_until: u64,
    /// The part of the last frame that the stream has not taken. No more is queued for a peer that does not read.
    unsent: Bytes,
}

impl Streams {
    /// Begins a new session on a stream that was just accepted.
    pub(super) fn offer_session(&mut self, io: &mut Io<'_>, inbox: InboxKey, stream: StreamId) {
        let peer = inbox.peer();
        let mut id = session_id(io, peer, stream);
        while self.sessions.contains(&(peer, id)) {
            id = id.wrapping_add(1);
        }
        self.sessions.attach((peer, id), stream, inbox);
        let receipts = Receipts {
            session: (peer, id),
            greeting: Some(FrameReader::new()),
            last: None,
            rejected_until: 0,
            unsent: Bytes::new(),
        };
        self.receipts.insert(stream, receipts);
    }

    /// Reads the id of the session that the sender continues. True once messages follow.
    pub(super) fn read_greeting(
        &mut self,
        io: &mut Io<'_>,
        setup: &Setup,
        inbox: InboxKey,
        stream: StreamId,
    ) -> Result<bool, End> {
        let Some(receipts) = self.receipts.get_mut(&stream) else { return Ok(true) };
        let Some(greeting) = &mut receipts.greeting else { return Ok(true) };
        let Poll::Ready(greeting) = greeting.poll(io.transport, stream) else {
            return if self.inboxes.is_closed() { Err(End::Closed) } else { Ok(false) };
        };
        let mut greeting = match greeting {
            Ok(greeting) => greeting,
            Err(Failure::Violation) => return Err(End::Violation),
            Err(_) => return Err(End::Reset),
        };
        let wanted = (inbox.peer(), greeting.get_u64());
        let format = greeting.first().copied().unwrap_or(UNDECLARED);
        receipts.greeting = None;

        let offered = receipts.session;
        if wanted != offered {
            receipts.last = None;
        }
        let session = if self.sessions.contains(&wanted) { wanted } else { offered };
        if session != offered {
            self.sessions.forget(&offered);
            receipts.session = wanted;
            // The sender repeats all that has not arrived by now, so the rest of its older stream holds duplicates.
            if let Some(older) = self.sessions.stream(&wanted) {
                self.end_reading(io, setup, older, End::Replaced);
                self.release(io, older, Some(NO_ERROR));
            }
            self.sessions.attach(wanted, stream, inbox);
        }

        let is_septa = format != UNDECLARED || io.transport.usability(stream.connection).is_septa;
        self.sessions.describe(&session, format, is_septa);
        Ok(true)
    }

    /// Writes a receipt if one is due. Gives up a stream that is no longer read once it needs no more receipts.
    pub(super) fn acknowledge(&mut self, io: &mut Io<'_>, stream: StreamId) {
        let Some(receipts) = self.receipts.get_mut(&stream) else { return };
        let is_read = self.table.get(&stream).is_some_and(|entry| entry.inbox.is_some());
        let Some(receipt) = self.sessions.receipt(&receipts.session, &self.inboxes) else {
            if !is_read {
                self.release(io, stream, Some(PROTOCOL_VIOLATION));
            }
            return;
        };

        let is_final = !is_read && (receipt.waiting() == 0 || self.inboxes.is_closed());
        let has_caught_up = |last: Receipt| receipt.taken.saturating_sub(last.taken) >= receipt.waiting();
        if receipts.last.is_some_and(|last| last != receipt && !has_caught_up(last)) && !is_final {
            if !self.delayed.is_set(stream) {
                self.delayed.set(stream, io.now.saturating_add(RECEIPT_DELAY));
            }
            return;
        }
        self.delayed.stop(stream);
        self.inboxes.watch(&receipts.session.0);
        let is_written = receipts.write(io, stream, &self.sessions, receipt);

        if is_final && is_written {
            // The end of this half tells the sender that no later message will be delivered.
            io.transport.finish(stream);
            self.release(io, stream, None);
        } else if is_final || (!is_read && io.transport.poll_lost(stream).is_ready()) {
            self.release(io, stream, Some(NO_ERROR));
        }
    }

    /// Schedules a turn for each stream that may be owed a receipt.
    pub(in crate::channel::machine) fn schedule_receipts(&mut self, io: &Io<'_>) {
        while let Some(peer) = self.inboxes.poll_taken() {
            for stream in self.sessions.streams_of(peer) {
                self.readers.due.push(stream);
            }
        }
        while let Some(stream) = self.delayed.pop_due(io.now) {
            if let Some(receipts) = self.receipts.get_mut(&stream) {
                receipts.last = None;
                self.readers.due.push(stream);
            }
        }
    }

    /// Acknowledges nothing more of the session of an inbox, because the application will not get all its messages.
    pub(in crate::channel::machine) fn forget_session(&mut self, inbox: &InboxKey) {
        let Some(session) = self.sessions.find(inbox) else { return };
        if let Some(stream) = self.sessions.stream(&session) {
            self.readers.due.push(stream);
        }
        self.sessions.forget(&session);
    }

    /// The code of the format that the sender of an inbox has named.
    #[cfg(feature = "typed")]
    pub(in crate::channel::machine) fn declared_format(&self, inbox: &InboxKey) -> u8 {
        self.sessions.format(inbox)
    }

    /// Rejects only the message that was last taken from an inbox. Returns false if its sender needs a reset.
    #[cfg(feature = "typed")]
    pub(in crate::channel::machine) fn reject_last(&mut self, inbox: &InboxKey) -> bool {
        // Without a session nothing is acknowledged, so the message can be skipped.
        self.sessions.find(inbox).is_none_or(|session| self.sessions.reject_last(&session, &self.inboxes))
    }

    /// Whether a stream belongs to a session that was forgotten.
    pub(super) fn has_lost_session(&self, stream: StreamId) -> bool {
        self.receipts.get(&stream).is_some_and(|receipts| !self.sessions.contains(&receipts.session))
    }
}

impl Receipts {
    /// Writes the new rejections, and `receipt` unless it was the last. False if the stream has not taken all of it.
    fn write(&mut self, io: &mut Io<'_>, stream: StreamId, sessions: &Sessions, receipt: Receipt) -> bool {
        while frames::poll_write(io.transport, stream, &mut self.unsent) == Poll::Ready(Ok(())) {
            if let Some(rejection) = sessions.next_rejection(&self.session, self.rejected_until) {
                self.rejected_until = rejection.end;
                self.unsent = rejection.encode();
                continue;
            }
            if self.last.replace(receipt) == Some(receipt) {
                return true;
            }
            self.unsent = receipt.encode();
        }
        false
    }
}

/// Returns an id that no earlier channel or process has given to the peer. It need not be secret.
///
/// A channel has no seed, but the channel binding of each connection is random. The time covers a connection that has
/// already ended, and the stream a channel that is opened again on the same connection.
fn session_id(io: &mut Io<'_>, peer: PeerId, stream: StreamId) -> u64 {
    let connection = match io.transport.status(&peer) {
        Status::Established { connection, .. } => connection,
        _ => stream.connection,
    };
    let binding = io.transport.arrival(connection).and_then(|to| to.channel_binding.first_chunk().copied());
    u64::from_be_bytes(binding.unwrap_or_default()) ^ io.now.as_nanos() ^ u64::from(stream.stream.get()).reverse_bits()
}
