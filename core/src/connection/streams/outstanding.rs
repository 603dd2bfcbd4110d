//! Decides which streams carry data of the application, and whether the peer has it.

use alloc::vec::Vec;

use super::{Entry, EntryState, Streams};
use crate::{
    connection::{Tracking, mux::Mux},
    node::UndeliveredCause,
    yamux::{MAX_DISCARDED, Outcome, Outstanding, Purpose, StreamId},
};

/// Up to this many bytes of output, any response shows that they have arrived. More can still be on a slow line.
const MAX_ANSWERED_LEN: u64 = 4 * 1024;
/// Replaces [`MAX_DISCARDED`] for a download that the application has given up. A response that is nearly complete still
/// ends without a reset.
pub(super) const MAX_DISCARDED_DOWNLOAD: u64 = 64 * 1024;

impl Entry {
    pub(in crate::connection) fn set_tracking(&mut self, tracking: Tracking, id: StreamId, session: &mut Mux) {
        self.is_of_machine = tracking != Tracking::Application;
        self.is_work = tracking == Tracking::Application;
        self.output.is_own = tracking == Tracking::Application && self.purpose == Purpose::Unsolicited;
        self.is_relayed = tracking == Tracking::Relayed;
        self.carries_responses |= tracking == Tracking::Responses;
        self.carries_forwards |= tracking == Tracking::Forwards;
        self.best_effort_from = match tracking {
            Tracking::Application | Tracking::Reported | Tracking::Responses => None,
            Tracking::BestEffort | Tracking::Gossip | Tracking::Forwards | Tracking::Untracked | Tracking::Relayed => {
                Some(self.tracked_len())
            }
            Tracking::Refusals => return self.excuse_further_output(id, session),
        };
        match tracking {
            Tracking::Gossip | Tracking::Forwards => self.purpose = Purpose::Gossip,
            Tracking::Untracked | Tracking::Relayed => self.purpose = Purpose::Untracked,
            Tracking::Responses if self.purpose == Purpose::Untracked => self.purpose = Purpose::Expected,
            _ => {}
        }
    }

    /// Stops tracking the further output, unless earlier output is still queued.
    fn excuse_further_output(&mut self, id: StreamId, session: &mut Mux) {
        if let Mux::Quic(session) = session
            && !self.finished
        {
            session.check_acknowledged(id);
        }

        match session.outstanding(id, self.current_purpose(id, session)) {
            Outstanding::Nothing => self.best_effort_from = Some(0),
            Outstanding::Unconfirmed => {
                self.best_effort_from = Some(self.tracked_len());
                self.purpose = Purpose::Answered;
            }
            Outstanding::Gossip | Outstanding::Unanswered | Outstanding::Unsent => {}
        }
    }

    /// The length of the output without its best-effort tail.
    pub(in crate::connection) fn tracked_len(&self) -> u64 {
        self.best_effort_from.unwrap_or(self.traffic.sent)
    }

    /// Whether the output is only subscriptions, control messages and messages that the peer has other sources for.
    ///
    /// A close waits for those, but their loss is no loss of the application.
    fn is_foreign_gossip(&self) -> bool {
        self.purpose == Purpose::Gossip && self.tracked_len() == 0 && !self.carries_forwards
    }

    /// For gossip with messages of the application, the bytes after the last one. `None` if no receipt could show more.
    fn gossip_tail(&self) -> Option<u16> {
        let tail = self.traffic.sent.saturating_sub(self.tracked_len());
        u16::try_from(tail).ok().filter(|_| self.purpose == Purpose::Gossip && self.tracked_len() > 0)
    }

    /// The purpose of the output so far, which needs no tracking once the peer's response has confirmed it.
    pub(super) fn current_purpose(&self, id: StreamId, session: &Mux) -> Purpose {
        if self.output.is_given_up() {
            return Purpose::Untracked;
        }
        // Gossip also carries messages outside its backlog that a close should wait for.
        if self.traffic.sent == 0 || (self.tracked_len() == 0 && self.purpose != Purpose::Gossip) {
            return Purpose::Untracked;
        }
        if self.purpose == Purpose::Unsolicited && self.best_effort_from.is_some() {
            return Purpose::Gossip;
        }
        if self.purpose != Purpose::Unsolicited || !self.has_read_since_write {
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

    /// Whether the peer has opened the stream, and its output is tracked.
    fn is_response(&self) -> bool {
        matches!(self.purpose, Purpose::Expected | Purpose::Answered)
    }

    /// Whether a release cancels the response: the request was short, and its response was wanted.
    ///
    /// In any other case, the peer may write while it still works through an upload.
    fn is_download(&self) -> bool {
        let is_request = self.purpose == Purpose::Unsolicited && self.traffic.sent <= MAX_ANSWERED_LEN;
        is_request && (self.has_read_since_write || self.awaits_response)
    }

    /// The bytes of input that the stream can discard after its release.
    pub(super) fn max_discarded(&self) -> u64 {
        if self.is_download() { MAX_DISCARDED_DOWNLOAD } else { MAX_DISCARDED }
    }

    /// Whether the peer has rejected the output, and no call has returned that.
    fn has_unseen_rejection(&self, id: StreamId, session: &Mux) -> bool {
        let purpose = self.current_purpose(id, session);
        if self.is_of_machine || purpose != Purpose::Unsolicited {
            return false;
        }
        match session.reset_code(id) {
            Some(code) => purpose.is_rejected_by(code, self.written_len()),
            None => matches!(self.state, EntryState::Refused(_)) && self.output.outcome().is_none(),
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
        let live = self.entries.iter().map(|(id, entry)| self.awaited_by_close(*id, entry));
        live.fold(self.session.outstanding_of_released(), Ord::max)
    }

    /// The state of a stream's output if it is finished, or during a close. Excludes a stream that delays the close, whose
    /// owner reports for itself.
    fn awaited_by_close(&self, id: StreamId, entry: &Entry) -> Outstanding {
        match entry.current_purpose(id, &self.session) {
            Purpose::Untracked => Outstanding::Nothing,
            _ if entry.delays_close && !entry.released => Outstanding::Nothing,
            _ if entry.finish_when_agreed => Outstanding::Unsent,
            purpose if entry.finished || self.draining.is_some() => self.session.outstanding(id, purpose),
            _ => Outstanding::Nothing,
        }
    }

    /// The state of a stream's output, if its loss is reported.
    fn reported_if_lost(&self, id: StreamId, entry: &Entry) -> Outstanding {
        if entry.is_foreign_gossip() {
            Outstanding::Nothing
        } else if entry.carries_responses {
            self.session.outstanding(id, entry.current_purpose(id, &self.session))
        } else {
            self.awaited_by_close(id, entry)
        }
    }

    /// The state of all output whose loss is reported. Looks at every stream.
    pub(in crate::connection) fn outstanding_of_application(&self) -> Outstanding {
        let live = self.entries.iter().map(|(id, entry)| self.reported_if_lost(*id, entry));
        live.fold(self.session.outstanding_of_released(), Ord::max)
    }

    /// The streams with such output that is at least as doubtful as `least`.
    pub(super) fn in_doubt(&self, least: Outstanding) -> Vec<StreamId> {
        let held = self.entries.iter().filter(|(id, entry)| self.reported_if_lost(**id, entry) >= least);
        let mut released = self.session.released();
        released.retain(|id| self.session.outstanding(*id, self.session.purpose(*id)) >= least);
        held.map(|(id, _)| *id).chain(released).collect()
    }

    /// The streams with unconfirmed output whose owners wait for their end.
    ///
    /// Any other owner of an unfinished stream learns of a loss from its next call. These may make none.
    pub(super) fn watched_in_doubt(&self) -> Vec<StreamId> {
        let is_in_doubt = |id: StreamId, entry: &Entry| {
            self.session.outstanding(id, entry.current_purpose(id, &self.session)) >= Outstanding::Unconfirmed
        };
        let watched = self.entries.iter().filter(|(_, entry)| entry.is_watched && !entry.finished);
        watched.filter(|(id, entry)| is_in_doubt(**id, entry)).map(|(id, _)| *id).collect()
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

    /// Stops tracking the output that has left on the streams that the peer has opened.
    pub(in crate::connection) fn excuse_sent_responses(&mut self) {
        let mut responses = self.session.released();
        responses.retain(|id| self.session.output_state(*id).is_some_and(|state| state.is_response));
        responses.extend(self.entries.iter().filter(|(_, entry)| entry.is_response()).map(|(id, _)| *id));
        for id in responses {
            let purpose = self.entries.get(&id).map_or_else(|| self.session.purpose(id), |entry| entry.purpose);
            if self.session.outstanding(id, purpose) != Outstanding::Unsent {
                self.end_output(id, Outcome::Cancelled);
            }
        }

        if let Some(session) = self.session.yamux_mut() {
            session.excuse_forgotten_responses();
        }
    }

    /// Notes the losses of a stream that the application releases, or tells the peer of its own.
    pub(super) fn check_release(&mut self, id: StreamId, is_finished: bool) {
        if self.entries.get(&id).is_some_and(|entry| entry.has_unseen_rejection(id, &self.session)) {
            self.end_output(id, Outcome::Lost(UndeliveredCause::Broken));
        } else if !is_finished && self.would_reset_lose_data(id) {
            self.end_output(id, Outcome::Lost(UndeliveredCause::Unfinished));
        }

        if !is_finished && let Some(code) = self.code_of_drop(id) {
            self.session.reset(id, code);
        }
    }

    /// Leaves the output of a released stream to the session, and cancels a download that the application gives up.
    pub(super) fn hand_over(&mut self, id: StreamId, entry: &mut Entry) {
        entry.track(id, &mut self.session);
        if let Some(state) = self.session.output_state(id) {
            *state = entry.output.take();
            state.gossip_tail = entry.gossip_tail();
            state.is_response = entry.is_response();
        }

        // Only Septa is known to keep the request after a reset.
        let can_cancel = self.is_septa && !self.lost && self.session.is_receiving(id);
        if can_cancel && entry.finished && entry.is_download() && !entry.is_of_machine {
            // The peer's reset in return is no rejection.
            if self.session.purpose(id) == Purpose::Unsolicited {
                self.session.track(id, Purpose::Expected);
            }
            self.session.stop(id, self.receipt_code(id));
        }
    }

    /// The streams that the peer has rejected, and that the application holds and is not reading.
    pub(super) fn unseen_rejections(&self) -> Vec<StreamId> {
        let unwatched = self.entries.iter().filter(|(_, entry)| !entry.awaits_response && !entry.delays_close);
        unwatched.filter(|(id, entry)| entry.has_unseen_rejection(**id, &self.session)).map(|(id, _)| *id).collect()
    }

    /// Whether a reset of an unfinished stream cuts an upload, or can keep written data from the peer's application.
    fn would_reset_lose_data(&mut self, id: StreamId) -> bool {
        let Some(entry) = self.entries.get(&id).filter(|entry| !entry.delays_close) else { return false };
        let purpose = entry.current_purpose(id, &self.session);
        if !purpose.is_of_application() {
            return false;
        }
        if self.session.outstanding(id, purpose) == Outstanding::Unsent {
            return true;
        }
        if entry.has_read_since_write {
            return false;
        }
        // The peer gets an error instead of the end, even if it has all the data.
        if entry.is_upload() && self.session.reset_code(id).is_none() {
            return true;
        }

        // Only Septa is known to keep unread data after a reset, and only of a stream that it has accepted.
        let keeps_unread = self.is_septa && entry.is_agreed();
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
