//! Discards the rest of a response whose caller has dropped it.
//!
//! A Septa caller resets such a stream at once, and any other discards some more input first. The writer gets the same
//! slack from both, so a response that is nearly complete ends without an error.

use super::{Context, Entry, Streams, outstanding::MAX_DISCARDED_DOWNLOAD};
use crate::{
    connection::codes,
    yamux::{Outcome, Purpose, StreamId, WriteError},
};

impl Streams {
    /// Begins the slack if the caller has dropped the stream. It ends after the `linger_timeout`.
    pub(super) fn check_dropped_download(&mut self, id: StreamId, cx: &Context<'_>) {
        let is_response = |purpose, is_finished: bool| purpose == Purpose::Expected && !is_finished;
        let Some(entry) = self.entries.get_mut(&id).filter(|entry| is_response(entry.purpose, entry.finished)) else {
            return;
        };
        let Err(WriteError::Reset(code)) = self.session.arrival(id) else { return };
        let Some(missing) = codes::stream::most_missing(code, entry.written_len()) else { return };
        if entry.is_of_machine || entry.discarded.is_some() {
            return;
        }

        entry.count_discarded(missing);
        entry.answer_held = false;
        self.deadlines.remove(entry.deadline, id);
        entry.deadline = cx.now.saturating_add(cx.linger_timeout);
        self.deadlines.insert(entry.deadline, id);
    }

    pub(super) fn end_slack(&mut self, id: StreamId) {
        if let Some(entry) = self.entries.get_mut(&id) {
            entry.is_slack_over = entry.discarded.is_some();
        }
    }

    /// Takes a write of `len` bytes that has met the reset. Returns false if the stream has no slack.
    #[cold]
    pub(in crate::connection) fn discard(&mut self, id: StreamId, len: usize) -> bool {
        let Some(entry) = self.entries.get_mut(&id).filter(|entry| entry.has_slack()) else { return false };
        entry.count_discarded(len.try_into().unwrap_or(u64::MAX));
        entry.output.end(Outcome::Cancelled);
        true
    }
}

impl Entry {
    pub(super) fn has_slack(&self) -> bool {
        self.discarded.is_some() && !self.is_slack_over
    }

    fn count_discarded(&mut self, len: u64) {
        let total = len.saturating_add(self.discarded.unwrap_or(0).into());
        self.discarded = Some(total.try_into().unwrap_or(u32::MAX));
        self.is_slack_over = total > MAX_DISCARDED_DOWNLOAD;
    }
}
