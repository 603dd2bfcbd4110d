//! The sending end of streams with acknowledgements: begins or resumes a session, and reads its receipts.

use alloc::vec::Vec;
use core::{
    task::{Poll, ready},
    time::Duration,
};

use bytes::Bytes;

use super::{End, Sender, Turn};
use crate::{
    Instant,
    channel::{
        DropReason, Epoch,
        machine::frames::{self, Feedback, FrameReader, RECEIPT_LEN, REJECTION_LEN, Receipt, Rejection, UNDECLARED},
    },
    machine::{Failure, Io},
    node::{Undelivered, UndeliveredCause},
    stream_id::StreamId,
    yamux::Account,
};

/// Bytes of unacknowledged messages that each peer can have. More is borrowed from the node, in steps of this size.
const MIN_WINDOW: usize = 256 * 1024;
/// Maximum number of bytes of unacknowledged messages for one peer, plus the rest of one message. It fills 1 Gbit/s at a
/// round trip of 130 ms. Stops a peer that reads and never acknowledges from filling memory.
const MAX_WINDOW: usize = 16 * 1024 * 1024;
/// Number of unacknowledged messages at which sending stops. Each takes an entry when it is handed back.
const MAX_UNACKNOWLEDGED: u64 = 256 * 1024;
/// Receipts that are read in one turn. Then the other peers get theirs.
const RECEIPTS_PER_TURN: usize = 64;
/// How long a sender that is leaving its connection waits for a peer that has all its messages and takes none.
const TAKE_TIMEOUT: Duration = Duration::from_secs(2);
/// The same once the peer has taken one in that time, and so is slow and not idle.
const SLOW_TAKE_TIMEOUT: Duration = Duration::from_secs(10);
/// The same for "at least once". It outlasts keep-alive, so a peer that was killed is redialed and gets the rest again.
const PATIENT_TAKE_TIMEOUT: Duration = Duration::from_secs(45);

/// The state that outlives the streams of a session.
pub(super) struct Session {
    last: Receipt,
    /// The connection of the latest stream.
    epoch: Epoch,
}

/// The state of one stream with acknowledgements.
pub(super) struct Link {
    reader: FrameReader<RECEIPT_LEN, REJECTION_LEN>,
    /// The new session that the receiver has offered.
    offer: Option<Receipt>,
    /// Whether the greeting names an earlier session.
    is_resuming: bool,
    /// The channel's format at the time of the greeting.
    pub(super) format: Option<u8>,
    /// The end of the last run of rejected messages on this stream.
    rejected_until: u64,
    /// The part of the greeting that the stream has not taken.
    greeting: Bytes,
    /// Set once this half is finished: when to check whether the peer still takes messages.
    leaves_at: Option<Instant>,
    /// Until when a closed channel waits for a peer that has all messages, if their connection stays open.
    kept_until: Instant,
    has_more_receipts: bool,
}

/// The number of bytes that can be unacknowledged.
#[derive(Default)]
pub(super) struct Window {
    loan: Option<Account>,
    borrowed: usize,
}

impl Link {
    pub(super) fn new() -> Self {
        Self {
            reader: FrameReader::new(),
            offer: None,
            is_resuming: false,
            format: None,
            rejected_until: 0,
            greeting: Bytes::new(),
            leaves_at: None,
            kept_until: Instant::EPOCH,
            has_more_receipts: false,
        }
    }

    pub(super) fn has_greeted(&self) -> bool {
        self.offer.is_some()
    }

    pub(super) fn deadline(&self) -> Option<Instant> {
        if self.has_more_receipts { Some(Instant::EPOCH) } else { self.leaves_at }
    }
}

impl Window {
    /// Returns the room beside `used` bytes. If there is none, it borrows more.
    fn room(&mut self, io: &mut Io<'_>, used: usize) -> usize {
        while used >= self.len() {
            let loan = self.loan.get_or_insert_with(|| Account::new(io.transport.memory()));
            if !loan.borrow(MIN_WINDOW, MAX_WINDOW - MIN_WINDOW) {
                break;
            }
            self.borrowed = self.borrowed.saturating_add(MIN_WINDOW);
        }
        self.len().saturating_sub(used)
    }

    fn len(&self) -> usize {
        MIN_WINDOW.saturating_add(self.borrowed)
    }
}

impl Sender {
    /// Agrees with the receiver on the session of a new stream, and on the first message to send.
    pub(super) fn poll_session(&mut self, turn: &mut Turn<'_, '_>, stream: StreamId) -> Poll<Result<(), Failure>> {
        let offer = match self.link.offer {
            Some(offer) => offer,
            None => {
                let offer = Receipt::offer(ready!(self.poll_receipt(turn, stream))?.session);
                let resumed = self.last_receipt().filter(|_| self.outbox.unacknowledged() > 0);
                let format = turn.setup.format.filter(|_| turn.io.transport.usability(stream.connection).is_septa);
                self.link.format = turn.setup.format;
                self.link.is_resuming = resumed.is_some();
                self.link.greeting = frames::greeting(resumed.unwrap_or(offer).session, format.unwrap_or(UNDECLARED));
                *self.link.offer.insert(offer)
            }
        };
        ready!(frames::poll_write(turn.io.transport, stream, &mut self.link.greeting))?;

        let epoch = Epoch::of(stream.connection);
        if self.link.is_resuming {
            let response = ready!(self.poll_receipt(turn, stream));
            if response == Err(Failure::Violation) {
                self.end_session(turn, UndeliveredCause::Broken);
            }
            let response = response?;
            let last = self.last_receipt().ok_or(Failure::Violation)?;
            if response.can_follow(last, self.outbox.sent_in_session()) {
                self.outbox.acknowledge(response.taken);
                self.outbox.rewind(response.received);
                self.session = Some(Session { last: response, epoch });
                return Poll::Ready(Ok(()));
            }
            if response != offer {
                self.end_session(turn, UndeliveredCause::Broken);
                return Poll::Ready(Err(Failure::Violation));
            }
        }

        self.end_session(turn, UndeliveredCause::Forgotten);
        self.outbox.begin_session(epoch);
        self.session = Some(Session { last: offer, epoch });
        Poll::Ready(Ok(()))
    }

    fn last_receipt(&self) -> Option<Receipt> {
        self.session.as_ref().map(|session| session.last)
    }

    /// Reads the next receipt, and handles the rejections before it. There is at most one for each sent message.
    fn poll_receipt(&mut self, turn: &mut Turn<'_, '_>, stream: StreamId) -> Poll<Result<Receipt, Failure>> {
        loop {
            match Feedback::decode(ready!(self.link.reader.poll(turn.io.transport, stream))?) {
                Feedback::Receipt(receipt) => return Poll::Ready(Ok(receipt)),
                Feedback::Rejection(rejection) => self.handle_rejection(turn, rejection)?,
            }
        }
    }

    /// Hands back the messages that the peer could not decode.
    fn handle_rejection(&mut self, turn: &mut Turn<'_, '_>, rejection: Rejection) -> Result<(), Failure> {
        let last = &mut self.session.as_mut().ok_or(Failure::Violation)?.last;
        if !rejection.can_follow(*last, self.outbox.sent_in_session()) || rejection.end <= self.link.rejected_until {
            // After a gap, any of the unacknowledged messages may have been rejected.
            return Err(Failure::Violation);
        }
        self.link.rejected_until = rejection.end;
        if rejection.end <= last.taken {
            return Ok(());
        }

        let start = rejection.start.max(last.taken);
        let mut rejected = self.outbox.take_rejected(start..rejection.end);
        last.taken = rejection.end;
        last.received = last.received.max(rejection.end);

        let report = self.report(turn.setup, rejected.len() as u64, UndeliveredCause::Rejected);
        // An earlier process of the peer may have taken those that were sent again.
        let position =
            self.outbox.stats().sent_messages.saturating_sub(self.outbox.sent_in_session()).saturating_add(start);
        let repeats = usize::try_from(self.repeats_until.saturating_sub(position)).unwrap_or(usize::MAX);
        let in_doubt: Vec<Bytes> = rejected.drain(..repeats.min(rejected.len())).collect();

        turn.reports.lose(self.peer, Undelivered { is_in_doubt: !in_doubt.is_empty(), ..report });
        turn.reports.hand_back(self.peer, in_doubt, rejected);
        Ok(())
    }

    /// Frees the messages that the peer has acknowledged. Returns how the stream has ended, if it has.
    pub(super) fn read_receipts(&mut self, turn: &mut Turn<'_, '_>, stream: StreamId) -> Option<End> {
        self.link.has_more_receipts = false;
        for _ in 0..RECEIPTS_PER_TURN {
            let before = self.last_receipt()?;
            let polled = self.poll_receipt(turn, stream);
            let session = self.session.as_mut()?;
            let receipt = match polled {
                Poll::Pending => return None,
                Poll::Ready(Ok(receipt)) if receipt.can_follow(session.last, self.outbox.sent_in_session()) => receipt,
                Poll::Ready(Ok(_)) => return Some(End::Lost(Failure::Violation)),
                Poll::Ready(Err(Failure::Closed))
                    if self.link.leaves_at.is_some() && self.outbox.unacknowledged() == 0 =>
                {
                    return Some(End::Graceful);
                }
                Poll::Ready(Err(failure)) => return Some(End::Lost(failure)),
            };
            if let Some(leaves_at) = self.link.leaves_at.filter(|_| receipt != before) {
                let timeout = match (receipt.taken > before.taken, turn.setup.is_at_least_once) {
                    (false, _) => TAKE_TIMEOUT,
                    (true, false) => SLOW_TAKE_TIMEOUT,
                    (true, true) => PATIENT_TAKE_TIMEOUT,
                };
                self.link.leaves_at = Some(turn.io.now.saturating_add(timeout).max(leaves_at));
            }
            session.last = receipt;
            self.outbox.acknowledge(receipt.taken);
            if self.outbox.kept_bytes() < MIN_WINDOW {
                self.window = Window::default();
            }
        }
        self.link.has_more_receipts = true;
        None
    }

    /// Whether receipts wait that tell more than a failed write does.
    pub(super) fn has_more_receipts(&self) -> bool {
        self.link.has_more_receipts
    }

    /// The number of bytes that can be written before the peer has to acknowledge some.
    pub(super) fn window_room(&mut self, io: &mut Io<'_>) -> usize {
        if self.outbox.unacknowledged() >= MAX_UNACKNOWLEDGED {
            return 0;
        }
        self.window.room(io, self.outbox.kept_bytes())
    }

    /// Finishes a stream that has taken its last message, and waits for the peer's application to take them.
    pub(super) fn await_last_receipt(&mut self, turn: &mut Turn<'_, '_>, stream: StreamId) -> Option<End> {
        let io = &mut *turn.io;
        let Some(session) = self.session.as_ref().filter(|_| self.outbox.unacknowledged() > 0) else {
            return Some(End::Graceful);
        };
        // A full inbox leaves the rest in the stream, so receipts cannot tell an idle reader from a line that is down.
        let has_all = session.last.received == self.outbox.sent_in_session()
            || (session.last.waiting() > 0 && io.transport.confirm_arrival(stream));
        // A reader that is only busy must not cost a program its messages because the program has dropped the handle.
        let is_kept = self.outbox.is_finished()
            && io.now < self.link.kept_until
            && !io.transport.usability(stream.connection).is_closing;
        match self.link.leaves_at {
            None => {
                self.link.kept_until = io.now.saturating_add(turn.setup.options.keep);
                io.transport.finish(stream);
            }
            Some(at) if io.now < at => return None,
            Some(_) if has_all && !is_kept && !io.transport.has_shutdown_begun() => return Some(End::NotTaken),
            Some(_) => {}
        }
        self.link.leaves_at = Some(io.now.saturating_add(TAKE_TIMEOUT));
        None
    }

    /// Ends a session that cannot be resumed. The messages in doubt are handed back, or queued again.
    pub(super) fn end_session(&mut self, turn: &mut Turn<'_, '_>, cause: UndeliveredCause) {
        let Some(Session { last, epoch }) = self.session.take() else { return };
        self.window = Window::default();
        let was_begun = self.outbox.begun_left() > 0;
        match cause {
            UndeliveredCause::Forgotten | UndeliveredCause::PeerClosed if turn.setup.is_at_least_once => {
                self.repeats_until = self.repeats_until.max(self.outbox.stats().sent_messages);
                self.outbox.rewind(last.taken);
            }
            // Its last receipt is final, so the later messages are not in doubt.
            UndeliveredCause::PeerClosed => self.outbox.rewind(last.received),
            _ => {}
        }

        let in_doubt = self.outbox.end_session();
        // The peer may have rejected that very message by its length, and would do so for ever.
        let is_begun_dropped = was_begun && cause == UndeliveredCause::Rejected;
        let unsent = if is_begun_dropped { self.outbox.take_queued(1, DropReason::StreamLost) } else { Vec::new() };
        let count = in_doubt.len().saturating_add(unsent.len());
        if count == 0 {
            return;
        }

        self.hand_back(turn.reports, self.report(turn.setup, count as u64, cause), in_doubt, unsent);
        if cause != UndeliveredCause::PeerClosed {
            turn.streams.inboxes.report_lost(self.peer, epoch, &mut turn.streams.readers);
        }
    }
}
