//! Finds the data that the peer's graceful close has overtaken.
//!
//! Peers usually close right after the last data that they expect, before anything could confirm it. So the end that
//! closes tells how much it has received of each stream that it still reads. A reader that gives up its inbound
//! stream before that tells it in the code of the reset.
//!
//! An upload that has arrived whole and has no response yet gets a receipt, too. It tells whether the upload was read.

use alloc::vec::Vec;

use super::{Entry, Streams};
use crate::{
    collections::RareList,
    connection::{codes, event::Wake, mux::Mux},
    node::UndeliveredCause,
    yamux::{MAX_RECEIPTS, Outcome, OutputState, Outstanding, Purpose, ReadError, Receipt, StreamId},
};

/// The length in the receipt of an upload that a shutdown leaves unread. A true length includes the negotiation.
const UNREAD_LEN: u32 = 0;
/// Maximum number of such receipts. One is enough for a report, so they leave room for the others.
const MAX_UNREAD: usize = 8;

/// The number of released streams whose receipts are kept. If a close overtakes any data, it overtakes the latest.
const MAX_LAST_RELEASED: usize = 4;

/// The number of receipts of machines that a close repeats. A node runs few machines.
const MAX_ABANDONED: usize = 4;

/// The latest released streams, each with the receipt that would confirm it.
#[derive(Default)]
pub(super) struct LastReleased(RareList<(Receipt, OutputState)>);

impl LastReleased {
    pub(super) fn push(&mut self, whole: Receipt, state: OutputState) {
        self.0.push_latest((whole, state), MAX_LAST_RELEASED, |_, _| false);
    }

    /// Forgets a stream that has its outcome, so that the receipts of a close do not report it again.
    pub(super) fn remove(&mut self, id: StreamId) {
        for kept in self.0.take().into_iter().filter(|(whole, _)| whole.stream != id.get()) {
            self.0.push(kept);
        }
    }

    fn find(&self, id: StreamId) -> Option<&(Receipt, OutputState)> {
        self.0.as_slice().iter().find(|(whole, _)| whole.stream == id.get())
    }

    /// For an earlier stream, the state names no protocol.
    pub(super) fn state_of(&self, id: StreamId) -> OutputState {
        self.find(id).map(|(_, state)| state.clone()).unwrap_or_default()
    }
}

impl Entry {
    /// The receipt that would confirm all tracked output. `None` if there is no such output.
    pub(super) fn whole_receipt(&self, id: StreamId) -> Option<Receipt> {
        let len = wrapped(self.tracked_len()).wrapping_add(self.negotiation_len);
        (self.purpose != Purpose::Untracked && self.tracked_len() > 0).then_some(Receipt { stream: id.get(), len })
    }

    /// Whether the application would miss further input. It does not if it has stopped reading after a response.
    fn expects_input(&self) -> bool {
        let is_satisfied = self.finished && self.has_read_since_write && self.readable == Wake::Idle;
        self.purpose != Purpose::Untracked && !self.released && !is_satisfied
    }

    /// Whether the peer has opened the stream for the application, and still waits for the end of this half.
    fn is_unanswered(&self) -> bool {
        self.purpose == Purpose::Expected && !self.finished
    }

    pub(super) fn written_len(&self) -> u64 {
        self.traffic.sent.saturating_add(self.negotiation_len.into())
    }

    /// Whether it must be reported that the last `missing` bytes of the output have not arrived.
    fn is_loss(&self, missing: u32) -> bool {
        // The owner of a stream that delays the close reports for itself.
        let is_tracked = self.purpose != Purpose::Untracked && self.tracked_len() > 0 && !self.delays_close;
        is_tracked && self.traffic.sent.saturating_sub(missing.into()) < self.tracked_len()
    }

    /// Whether the code of the peer's reset says that all output has arrived.
    pub(super) fn is_whole_receipt(&self, code: u32) -> bool {
        codes::stream::missing(code, self.written_len()) == Some(0)
    }

    /// Decides on a one-way stream whose first input is a reset with a receipt.
    #[inline]
    pub(super) fn outcome_of_receipt(&self, id: StreamId, session: &mut Mux) -> Option<Outcome> {
        if self.traffic.received > 0 || self.tracked_len() == 0 {
            return None;
        }
        let Err(ReadError::Reset(code)) = session.peek(id) else { return None };
        match codes::stream::missing(code, self.written_len())? {
            0 => Some(Outcome::Confirmed),
            missing => self.is_loss(missing).then_some(Outcome::Lost(UndeliveredCause::Broken)),
        }
    }
}

impl Streams {
    /// Returns the receipts for a close that is sent now. Those that can show a loss come first.
    pub(in crate::connection) fn receipts(&mut self) -> Vec<Receipt> {
        if !self.is_septa {
            return Vec::new();
        }
        // This takes QUIC's last input, which can complete an upload.
        let unfinished = self.receipts_of_unfinished();
        let (mut receipts, read): (Vec<_>, Vec<_>) =
            self.receipts_of_uploads().into_iter().partition(|receipt| receipt.len == UNREAD_LEN);

        receipts.truncate(MAX_UNREAD);
        receipts.extend(unfinished);
        // After a move to another connection, the sender recovers by itself.
        if self.draining != Some(codes::connection::SUPPLANTED) {
            receipts.extend_from_slice(self.abandoned.as_slice());
        }
        receipts.truncate(MAX_RECEIPTS);

        // A full list tells the peer that signs of a loss may be missing.
        let room = (MAX_RECEIPTS - 1).saturating_sub(receipts.len());
        receipts.extend(read.into_iter().take(room));
        receipts
    }

    /// Returns the receipts of the streams that only the peer has finished. The latest streams come first.
    fn receipts_of_uploads(&mut self) -> Vec<Receipt> {
        let is_shutdown = self.draining == Some(codes::connection::SHUTDOWN);
        let mut receipts = Vec::new();
        for (id, entry) in self.entries.iter() {
            if !entry.is_unanswered() || self.session.is_receiving(*id) {
                continue;
            }
            let Some(stats) = self.session.stream_stats(*id) else { continue };
            let len = match self.session.peek(*id) {
                Ok([]) => with_end(stats.bytes_received),
                // After any other close, the application is still there to read the rest.
                Ok(_) if is_shutdown => UNREAD_LEN,
                _ => continue,
            };
            receipts.push(Receipt { stream: id.get(), len });
        }
        receipts.reverse();
        receipts
    }

    /// Returns the receipts of the streams on which the peer can still send. The oldest streams come first.
    fn receipts_of_unfinished(&mut self) -> Vec<Receipt> {
        let mut receipts = Vec::new();
        for (id, _) in self.entries.iter().filter(|(_, entry)| entry.expects_input()) {
            if let Mux::Quic(session) = &mut self.session {
                session.fill(*id, usize::MAX);
            }
            if let Some(stats) = self.session.stream_stats(*id).filter(|_| self.session.is_receiving(*id)) {
                receipts.push(Receipt { stream: id.get(), len: wrapped(stats.bytes_received) });
            }
            if receipts.len() == MAX_RECEIPTS {
                break;
            }
        }
        receipts
    }

    fn receipts_of_peer(&self) -> &[Receipt] {
        match &self.session {
            Mux::Yamux(session) => session.remote_close.as_ref().map_or(&[][..], |close| &close.receipts),
            Mux::Quic(session) => session.quic.receipts_of_close(),
        }
    }

    /// Whether the peer's reset or close confirms all output of a stream.
    pub(in crate::connection) fn has_receipt(&self, id: StreamId) -> bool {
        let Some(entry) = self.entries.get(&id) else { return false };
        let whole = Receipt { stream: id.get(), len: wrapped(entry.written_len()) };
        self.session.reset_code(id).is_some_and(|code| entry.is_whole_receipt(code))
            || self.receipts_of_peer().contains(&whole)
    }

    /// Stops tracking the uploads that the peer's close has confirmed as read.
    pub(super) fn confirm_read_uploads(&mut self) {
        let is_read = |receipt: &Receipt| {
            let id = StreamId::new(receipt.stream)?;
            (with_end(self.session.stream_stats(id)?.bytes_sent) == receipt.len).then_some(id)
        };
        let read: Vec<StreamId> = self.receipts_of_peer().iter().filter_map(is_read).collect();

        for id in read {
            self.session.untrack(id);
            if let Some(entry) = self.entries.get_mut(&id) {
                entry.purpose = Purpose::Untracked;
                entry.output.end(Outcome::Confirmed);
            }
        }
    }

    /// The streams of which the peer's receipts show that it lacks data of the application.
    pub(super) fn overtaken(&self) -> Vec<StreamId> {
        let receipts = self.receipts_of_peer();
        let short = receipts.iter().filter(|receipt| self.is_short(**receipt, receipts.len() < MAX_RECEIPTS));
        short.filter_map(|receipt| StreamId::new(receipt.stream)).collect()
    }

    /// `has_all` tells whether the peer had room for all its receipts.
    fn is_short(&self, receipt: Receipt, has_all: bool) -> bool {
        let Some(id) = StreamId::new(receipt.stream) else { return false };
        if let Some(entry) = self.entries.get(&id) {
            return entry.is_loss(wrapped(entry.written_len()).wrapping_sub(receipt.len));
        }
        if receipt.len == UNREAD_LEN && self.session.purpose(id) == Purpose::Unsolicited {
            return true;
        }
        if let Some((whole, _)) = self.last_released.find(id) {
            return (1..u32::MAX / 2).contains(&whole.len.wrapping_sub(receipt.len));
        }
        // The receipts of the latest streams may be among those that are left out.
        !has_all && self.session.outstanding_of_released() >= Outstanding::Unconfirmed
    }

    /// Returns the code for an inbound stream that the application drops unfinished.
    pub(super) fn code_of_drop(&mut self, id: StreamId) -> Option<u32> {
        let entry = self.entries.get(&id).filter(|entry| self.is_septa && entry.purpose == Purpose::Expected)?;
        match self.session.peek(id) {
            Ok([_, ..]) => Some(codes::stream::UNREAD),
            Ok([]) | Err(ReadError::Blocked) if entry.has_buffered_input => Some(codes::stream::UNREAD),
            Ok([]) | Err(ReadError::Blocked) => Some(self.receipt_code(id)),
            Err(_) => None,
        }
    }

    /// Returns the code for an inbound stream that a machine gives up. A close repeats it, because it can overtake the reset.
    pub(in crate::connection) fn code_of_abandon(&mut self, id: StreamId) -> u32 {
        if let Some(stats) = self.session.stream_stats(id).filter(|_| self.is_septa) {
            let receipt = Receipt { stream: id.get(), len: wrapped(stats.bytes_received) };
            self.abandoned.push_latest(receipt, MAX_ABANDONED, |_, _| false);
        }
        self.receipt_code(id)
    }

    /// Returns the code for the reset of a stream whose reader gives it up.
    pub(super) fn receipt_code(&self, id: StreamId) -> u32 {
        let stats = self.session.stream_stats(id).filter(|_| self.is_septa);
        stats.map_or(codes::stream::NO_ERROR, |stats| codes::stream::receipt(stats.bytes_received))
    }
}

/// The length in the receipt of an upload that was read. As in TCP, its end counts as one byte.
fn with_end(len: u64) -> u32 {
    wrapped(len).wrapping_add(1)
}

#[allow(clippy::cast_possible_truncation, reason = "windows keep the difference of two counts far below 2^32")]
fn wrapped(len: u64) -> u32 {
    len as u32
}
