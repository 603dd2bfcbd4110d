//! Decides which streams carry data of the application, and whether the peer has it.

use super::{Entry, EntryState, Streams};
use crate::{
    connection::{Tracking, mux::Mux},
    node::UndeliveredCause,
    yamux::{MAX_DISCARDED, Outstanding, Purpose, StreamId},
};

/// Up to this many bytes of output, any response shows that they have arrived. More can still be on a slow line.
const MAX_ANSWERED_LEN: u64 = 4 * 1024;
/// Replaces [`MAX_DISCARDED`] for a download that the application has given up. A response that is nearly complete still
/// ends without a reset.
const MAX_DISCARDED_DOWNLOAD: u64 = 64 * 1024;

impl Entry {
    pub(in crate::connection) fn set_tracking(&mut self, tracking: Tracking) {
        self.best_effort_from = (tracking != Tracking::Reported).then(|| self.tracked_len());
        match tracking {
            Tracking::Reported | Tracking::BestEffort => {}
            Tracking::Gossip => self.purpose = Purpose::Gossip,
            Tracking::Untracked => self.purpose = Purpose::Untracked,
        }
    }

    /// The length of the output without its best-effort tail.
    pub(in crate::connection) fn tracked_len(&self) -> u64 {
        self.best_effort_from.unwrap_or(self.traffic.sent)
    }

    /// Whether the output is only subscriptions, control messages and forwarded messages.
    ///
    /// A close waits for those, but their loss is no loss of the application.
    fn is_foreign_gossip(&self) -> bool {
        self.purpose == Purpose::Gossip && self.tracked_len() == 0
    }

    /// The purpose of the output so far, which needs no tracking once the peer's response has confirmed it.
    pub(super) fn current_purpose(&self, id: StreamId, session: &Mux) -> Purpose {
        // Gossip also carries messages outside its backlog that a close should wait for.
        if self.traffic.sent == 0 || (self.tracked_len() == 0 && self.purpose != Purpose::Gossip) {
            return Purpose::Untracked;
        }
        if self.purpose == Purpose::Unsolicited && self.best_effort_from.is_some() {
            return Purpose::Gossip;
        }
        if self.purpose != Purpose::Unsolicited || !self.has_response {
            return self.purpose;
        }
        let is_complete = self.finished && !session.is_receiving(id);
        let is_answered = self.delays_close || is_complete || self.traffic.sent <= MAX_ANSWERED_LEN;
        if is_answered && session.outstanding(id, self.purpose) != Outstanding::Unsent {
            Purpose::Untracked
        } else {
            Purpose::Expected
        }
    }

    /// The bytes of input that the stream can discard after its release.
    ///
    /// After a short request whose response was wanted, a release is a cancellation. In any other case, the peer may
    /// write while it still works through an upload.
    pub(super) fn max_discarded(&self) -> u64 {
        let is_request = self.purpose == Purpose::Unsolicited && self.traffic.sent <= MAX_ANSWERED_LEN;
        if is_request && (self.has_response || self.awaits_response) { MAX_DISCARDED_DOWNLOAD } else { MAX_DISCARDED }
    }

    /// Whether the peer has rejected the output, and no call has returned that.
    fn has_unseen_rejection(&self, id: StreamId, session: &Mux) -> bool {
        let purpose = self.current_purpose(id, session);
        if self.knows_reset || purpose != Purpose::Unsolicited {
            return false;
        }
        match session.reset_code(id) {
            Some(code) => purpose.is_rejected_by(code, self.written_len()),
            None => matches!(self.state, EntryState::Refused(_)),
        }
    }

    /// Lets the session report the loss of a finished stream's output.
    pub(super) fn track(&self, id: StreamId, session: &mut Mux) {
        if self.finished && !self.is_foreign_gossip() {
            session.track(id, self.current_purpose(id, session));
        }
    }
}

impl Streams {
    /// The state of the output that a close waits for. Looks at every stream.
    pub(in crate::connection) fn outstanding(&self) -> Outstanding {
        self.outstanding_of(|_| true)
    }

    /// The state of the output whose loss is reported. Looks at every stream.
    pub(in crate::connection) fn outstanding_of_application(&self) -> Outstanding {
        self.outstanding_of(|entry| !entry.is_foreign_gossip()).max(self.outstanding_responses())
    }

    /// The state of the output of finished streams, and during a close of all. Excludes streams that delay the close,
    /// whose owners report for themselves.
    fn outstanding_of(&self, is_included: fn(&Entry) -> bool) -> Outstanding {
        let of_entry = |id: StreamId, entry: &Entry| match entry.current_purpose(id, &self.session) {
            Purpose::Untracked => Outstanding::Nothing,
            _ if entry.delays_close && !entry.released => Outstanding::Nothing,
            _ if entry.finish_when_agreed => Outstanding::Unsent,
            purpose if entry.finished || self.draining.is_some() => self.session.outstanding(id, purpose),
            _ => Outstanding::Nothing,
        };
        let included = self.entries.iter().filter(|(_, entry)| is_included(entry));
        let live = included.map(|(id, entry)| of_entry(*id, entry));
        live.fold(self.session.outstanding_of_released(), Ord::max)
    }

    /// Whether an end without a close can lose output. True without a look if there are more than `max_streams`.
    pub(in crate::connection) fn may_have_undelivered(&self, max_streams: usize) -> bool {
        let is_outstanding = |id: StreamId, entry: &Entry| match entry.current_purpose(id, &self.session) {
            Purpose::Untracked => false,
            _ if entry.is_foreign_gossip() => false,
            purpose => entry.finish_when_agreed || self.session.outstanding(id, purpose) != Outstanding::Nothing,
        };
        self.session.stream_count() > max_streams
            || self.entries.iter().any(|(id, entry)| is_outstanding(*id, entry))
            || self.session.outstanding_of_released() != Outstanding::Nothing
    }

    /// The state of the responses on streams that stay open. Looks at every stream.
    fn outstanding_responses(&self) -> Outstanding {
        let streams = self.entries.iter().filter(|(_, entry)| entry.carries_responses);
        let states =
            streams.map(|(id, entry)| self.session.outstanding(*id, entry.current_purpose(*id, &self.session)));
        states.max().unwrap_or_default()
    }

    /// Notes the losses of a stream that the application releases, or tells the peer of its own.
    pub(super) fn check_release(&mut self, id: StreamId, is_finished: bool) {
        if self.entries.get(&id).is_some_and(|entry| entry.has_unseen_rejection(id, &self.session)) {
            *self.session.loss() = Some(UndeliveredCause::Broken);
        } else if !is_finished && self.would_reset_lose_data(id) {
            *self.session.loss() = Some(UndeliveredCause::Unfinished);
        }

        if !is_finished && let Some(code) = self.code_of_drop(id) {
            self.session.reset(id, code);
        }
    }

    /// Whether the peer has rejected a stream that the application holds and is not reading. Looks at every stream.
    pub(in crate::connection) fn has_unseen_rejection(&self) -> bool {
        let mut unwatched = self.entries.iter().filter(|(_, entry)| !entry.awaits_response && !entry.delays_close);
        unwatched.any(|(id, entry)| entry.has_unseen_rejection(*id, &self.session))
    }

    /// Whether a reset of an unfinished stream can keep written data from the peer's application.
    fn would_reset_lose_data(&mut self, id: StreamId) -> bool {
        let Some(entry) = self.entries.get(&id).filter(|entry| !entry.delays_close) else { return false };
        let purpose = entry.current_purpose(id, &self.session);
        if !purpose.is_of_application() {
            return false;
        }
        if self.session.outstanding(id, purpose) == Outstanding::Unsent {
            return true;
        }
        if entry.has_response {
            return false;
        }

        // Only Septa is known to keep unread data after a reset, and only of a stream that it has accepted.
        let keeps_unread = self.takes_early_end && entry.is_agreed();
        if !keeps_unread && self.session.is_receiving(id) {
            return true;
        }
        match &mut self.session {
            // The reset follows the frames.
            Mux::Yamux(_) => false,
            Mux::Quic(session) => session.would_reset_lose_data(id),
        }
    }
}
