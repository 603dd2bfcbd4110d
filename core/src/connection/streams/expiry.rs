//! Expired deadlines of streams.

use super::{Context, Entry, EntryState, Mux, Streams};
use crate::{
    Instant,
    connection::{RefuseReason, codes},
    yamux::{Delivery, DeliveryStatus, StreamId},
};

impl Streams {
    /// Refuses streams whose negotiation took too long, and sends answers that were held back long enough.
    pub(in crate::connection) fn expire_negotiations(&mut self, now: Instant, cx: &mut Context<'_>) {
        self.retry_deferred(now, cx.events);
        while let Some(id) = self.deadlines.pop_due(now) {
            if self.internal(id).is_some() {
                self.reset_internal(id, codes::stream::NO_ERROR);
            } else if let Some(entry) = self.entries.get_mut(&id).filter(|entry| entry.is_agreed()) {
                entry.answer_held = false;
                self.flush_answer(id);
                self.end_slack(id);
            } else if let Some(deadline) = self.later_deadline(id, now, cx).or_else(|| self.extend_proposal(id, cx)) {
                self.deadlines.insert(deadline, id);
            } else {
                self.refuse(id, RefuseReason::TimedOut, cx);
            }
        }
    }

    /// Returns the new deadline of a proposal whose owner still waits, or whose answer may be unread after a stall.
    fn extend_proposal(&mut self, id: StreamId, cx: &Context<'_>) -> Option<Instant> {
        let entry = self.entries.get_mut(&id).filter(|entry| entry.is_proposal())?;
        // The timer keeps running, because the owner can release the stream before the answer.
        entry.deadline = if entry.has_own_timeout && entry.is_held() {
            cx.negotiation_deadline()
        } else {
            entry.grace.extend(entry.deadline, cx.now)?
        };
        Some(entry.deadline)
    }

    /// Returns the new deadline of a negotiation whose last message from this end may have been delayed.
    ///
    /// The time for the answer counts from when the peer has the message. Only other data can delay it for that long.
    fn later_deadline(&mut self, id: StreamId, now: Instant, cx: &Context<'_>) -> Option<Instant> {
        // A QUIC stream also opens all with a lower id, whose first bytes can be queued after the data of others.
        if let Mux::Quic(session) = &self.session
            && session.may_be_delayed(id, cx.negotiation_timeout)
        {
            let entry = self.entries.get_mut(&id)?;
            entry.deadline = cx.negotiation_deadline();
            return Some(entry.deadline);
        }

        let has_sent = self.session.stream_stats(id).is_some_and(|stats| stats.bytes_sent > 0);
        let entry = self.entries.get_mut(&id).filter(|entry| entry.is_proposal() || has_sent)?;
        let was_blocked = entry.is_proposal()
            && cx.blocked_at.is_some_and(|at| at.saturating_add(cx.negotiation_timeout) >= entry.deadline);
        if matches!(entry.delivery, Delivery::Sent) && !was_blocked && !self.session.may_have_backlog() {
            return None;
        }
        entry.deadline = match self.session.check_delivery(&mut entry.delivery, now) {
            DeliveryStatus::Again(at) => at,
            DeliveryStatus::Arrived => cx.negotiation_deadline(),
            DeliveryStatus::Over => return None,
        };
        Some(entry.deadline)
    }
}

impl Entry {
    /// Whether this end has proposed a protocol and waits for the answer.
    fn is_proposal(&self) -> bool {
        !self.unaccepted && matches!(self.state, EntryState::Negotiating(_))
    }
}
