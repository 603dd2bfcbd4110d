//! Decides which streams a shutdown waits for, and which ones the peer has certainly not handled.

use core::time::Duration;

use super::{Entry, EntryState, Streams};
use crate::{
    Instant, ProtocolId, Role,
    connection::{
        RefuseReason,
        codes::stream::{NOT_HANDLED, RESOURCE_LIMIT, SHUTDOWN},
        event::Wake,
        mux::Mux,
    },
    yamux::{Outstanding, Purpose, StreamId, WriteError},
};

/// How long a stream can carry nothing before it counts as idle. Stops idle peers from delaying a shutdown.
const MAX_PAUSE: Duration = Duration::from_secs(2);

impl Entry {
    /// Counts a write as work, although a read is pending. Writes are not told the time, so it is filled in later.
    #[inline]
    pub(in crate::connection) fn note_write(&mut self) {
        if is_blocked(self.readable) {
            self.active_at = Instant::NEVER;
        }
    }

    fn busy_until(&mut self, now: Instant, awaits_input: bool) -> Instant {
        // A quiet one-way feed looks like an upload that has paused, so only the application can tell them apart.
        let is_paused_call = self.is_drained && self.has_response;
        // The peer's time runs only while the application waits for it.
        self.active_at = if awaits_input && !is_paused_call { self.active_at.min(now) } else { Instant::NEVER };
        self.active_at.saturating_add(MAX_PAUSE)
    }
}

fn is_blocked(wake: Wake) -> bool {
    matches!(wake, Wake::Armed | Wake::Overtaken)
}

impl Streams {
    /// Gives the [writes](Entry::note_write) since the last call their time. Looks at every stream.
    pub(in crate::connection) fn date_writes(&mut self, now: Instant) {
        for entry in self.entries.values_mut() {
            entry.active_at = entry.active_at.min(now);
        }
    }

    /// Returns until when a stream counts as work, unless more input comes.
    pub(in crate::connection) fn busy_until(&mut self, id: StreamId, now: Instant, awaits_input: bool) -> Instant {
        self.entries.get_mut(&id).map_or(Instant::NEVER, |entry| entry.busy_until(now, awaits_input))
    }

    /// Returns the latest such time of the unfinished inbound streams that `is_work` selects.
    pub(in crate::connection) fn inbound_busy_until(
        &mut self,
        now: Instant,
        role: Role,
        is_work: &dyn Fn(StreamId, &ProtocolId) -> bool,
    ) -> Instant {
        let mut latest = Instant::EPOCH;
        for (id, entry) in &mut self.entries {
            let EntryState::Agreed(protocol) = &entry.state else { continue };
            let is_inbound = id.is_dialer_initiated() != (role == Role::Dialer);
            let is_taken = is_inbound && entry.is_held() && is_work(*id, protocol);
            if !is_taken || entry.finished || self.session.lost(*id) != WriteError::Blocked {
                continue;
            }

            let awaits_input =
                is_blocked(entry.readable) && !is_blocked(entry.writable) && self.session.is_receiving(*id);
            latest = latest.max(entry.busy_until(now, awaits_input));
        }
        latest
    }

    /// Whether an outbound stream has failed before the peer's application could see it.
    pub(in crate::connection) fn is_unhandled(&self, id: StreamId) -> bool {
        // Other implementations use the same codes, but promise nothing by them.
        let Some(entry) = self.entries.get(&id).filter(|_| self.takes_early_end) else { return false };
        match (&entry.state, &self.session) {
            (EntryState::Refused(RefuseReason::Reset(NOT_HANDLED | SHUTDOWN)), _) => true,
            (EntryState::Refused(RefuseReason::Reset(RESOURCE_LIMIT)), Mux::Yamux(_)) => true,
            (EntryState::Negotiating(_), Mux::Yamux(session)) => {
                session.remote_close.as_ref().is_some_and(|close| close.has_answered_all)
            }
            (_, Mux::Yamux(_)) => false,
            (_, Mux::Quic(session)) => session.quic.last_stream_of_close().is_some_and(|last| id.get() > last),
        }
    }

    /// Stops tracking the further output of a stream, unless earlier output is still queued.
    pub(in crate::connection) fn excuse_output(&mut self, id: StreamId) {
        let Some((session, entry)) = self.held(id) else { return };
        if let Mux::Quic(session) = session
            && !entry.finished
        {
            session.check_acknowledged(id);
        }

        match session.outstanding(id, entry.current_purpose(id, session)) {
            Outstanding::Nothing => entry.best_effort_from = Some(0),
            Outstanding::Unconfirmed => {
                entry.best_effort_from = Some(entry.tracked_len());
                entry.purpose = Purpose::Answered;
            }
            Outstanding::Gossip | Outstanding::Unanswered | Outstanding::Unsent => {}
        }
    }
}
