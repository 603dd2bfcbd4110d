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
        machine::frames::{self, FrameReader, RECEIPT_LEN, Receipt},
    },
    machine::{Failure, Io},
    node::UndeliveredCause,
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
/// How long a sender that is leaving waits for a peer that has all its messages and takes none.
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
    reader: FrameReader<RECEIPT_LEN>,
    /// The new session that the receiver has offered.
    offer: Option<Receipt>,
    /// The part of the greeting that the stream has not taken.
    greeting: Bytes,
    /// Set once this half is finished: when to check whether the peer still takes messages.
    leaves_at: Option<Instant>,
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
            greeting: Bytes::new(),
            leaves_at: None,
            has_more_receipts: false,
        }
    }

    pub(super) fn deadline(&self) -> Option<Instant> {
        if self.has_more_receipts { Some(Instant::EPOCH) } else { self.leaves_at }
    }

    fn poll_receipt(&mut self, io: &mut Io<'_>, stream: StreamId) -> Poll<Result<Receipt, Failure>> {
        self.reader.poll(io.transport, stream).map_ok(Receipt::decode)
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
        let resumed = self.session.as_ref().map(|session| session.last).filter(|_| self.outbox.unacknowledged() > 0);
        let offer = match self.link.offer {
            Some(offer) => offer,
            None => {
                let offer = Receipt::offer(ready!(self.link.poll_receipt(turn.io, stream))?.session);
                self.link.greeting = frames::greeting(resumed.unwrap_or(offer).session);
                *self.link.offer.insert(offer)
            }
        };
        ready!(frames::poll_write(turn.io.transport, stream, &mut self.link.greeting))?;

        let epoch = Epoch::of(stream.connection);
        if let Some(last) = resumed {
            let response = ready!(self.link.poll_receipt(turn.io, stream))?;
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

    /// Frees the messages that the peer has acknowledged. Returns how the stream has ended, if it has.
    pub(super) fn read_receipts(&mut self, turn: &mut Turn<'_, '_>, stream: StreamId) -> Option<End> {
        let session = self.session.as_mut()?;
        self.link.has_more_receipts = false;
        for _ in 0..RECEIPTS_PER_TURN {
            let receipt = match self.link.poll_receipt(turn.io, stream) {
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
            if let Some(leaves_at) = self.link.leaves_at.filter(|_| receipt != session.last) {
                let timeout = match (receipt.taken > session.last.taken, turn.setup.is_at_least_once) {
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
    pub(super) fn await_last_receipt(&mut self, io: &mut Io<'_>, stream: StreamId) -> Option<End> {
        let Some(session) = self.session.as_ref().filter(|_| self.outbox.unacknowledged() > 0) else {
            return Some(End::Graceful);
        };
        // A full inbox leaves the rest in the stream, so receipts cannot tell an idle reader from a line that is down.
        let has_all = session.last.received == self.outbox.sent_in_session()
            || (session.last.waiting() > 0 && io.transport.confirm_arrival(stream));
        match self.link.leaves_at {
            None => io.transport.finish(stream),
            Some(at) if io.now < at => return None,
            Some(_) if has_all => return Some(End::NotTaken),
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
