//! Retiring a connection that another one has replaced: it closes once its streams have ended or become idle.
//!
//! A call carries no data while its handler works, so silence alone does not make a stream of the application idle.

use super::{Entry, EntryState, Streams};
use crate::{
    Instant,
    connection::{mux::Mux, negotiation::BASIC},
    yamux::StreamId,
};

/// Number of checks per [`retire_timeout`](crate::connection::Config::retire_timeout). An idle stream is therefore
/// detected at most a quarter of the timeout late.
pub(in crate::connection) const CHECKS: u32 = 4;

/// Number of silent checks while data waits for a slow line or reader, which moves it only in large steps.
const SLOW_CHECKS: u32 = 6 * CHECKS;

/// Number of silent checks while the application has work on the connection: 30 minutes by default. Stops a stream
/// that never ends from keeping the connection.
const WORK_CHECKS: u32 = 180 * CHECKS;

/// State of a retiring connection.
#[derive(Clone, Copy, Debug)]
pub(in crate::connection) struct Retiring {
    /// Code of the GoAway to send.
    pub(in crate::connection) code: u32,
    /// Whether streams that the peer opened before it could know must have arrived. From then on, the connection
    /// closes when it has no streams.
    pub(in crate::connection) is_due: bool,
    since: Instant,
    /// Bytes that the live streams had carried by the last check.
    moved: u64,
    /// Successive checks that found no byte moved.
    silent: u32,
}

impl Retiring {
    pub(in crate::connection) fn new(code: u32, now: Instant) -> Self {
        Self { code, is_due: false, since: now, moved: 0, silent: 0 }
    }

    /// Updates the bytes that the live streams have carried. Returns true if they have not changed for
    /// `max_checks` checks.
    pub(in crate::connection) fn is_silent(&mut self, moved: u64, max_checks: u32) -> bool {
        let is_same = core::mem::replace(&mut self.moved, moved) == moved;
        self.silent = if is_same && self.is_due { self.silent.saturating_add(1) } else { 0 };
        self.silent >= max_checks
    }
}

impl Streams {
    /// Whether a retiring connection can close now.
    pub(in crate::connection) fn is_retired(&self) -> bool {
        self.retiring.as_ref().is_some_and(|retiring| retiring.is_due)
            && self.draining.is_none()
            && self.entries.is_empty()
    }

    /// Returns after how many silent checks a retiring connection closes. Pings the peer if that depends on it.
    pub(in crate::connection) fn check_work(&mut self, is_inside_record: bool) -> u32 {
        // A relay cannot see whether a circuit carries a call.
        if self.entries.iter().any(|(id, entry)| entry.is_relayed || self.has_work(*id, entry)) {
            // Many connections are replaced because they are dead. Their calls should fail soon.
            let is_heard = self.retiring.as_ref().is_some_and(|it| self.session.last_received() > it.since);
            // Without keep-alive there is no ping, so silence proves nothing.
            if is_heard || !self.session.probe() {
                return WORK_CHECKS;
            }
        }
        if is_inside_record || self.has_queued_data() { SLOW_CHECKS } else { CHECKS }
    }

    /// Whether closing would cut off the application. Built-in protocols and channels continue on another connection.
    pub(super) fn has_work(&self, id: StreamId, entry: &Entry) -> bool {
        let is_open = self.session.is_receiving(id) || self.session.is_sending(id);
        entry.purpose.is_of_application() && !entry.is_idle && !is_basic(entry) && is_open
    }

    /// Whether written data waits for the line or the peer, or received data for the application.
    pub(super) fn has_queued_data(&self) -> bool {
        match &self.session {
            Mux::Yamux(session) => {
                session.has_data_under_way() || (session.may_have_backlog() && !session.can_confirm())
            }
            Mux::Quic(session) => session.has_data_under_way(),
        }
    }

    /// Bytes that the live streams have carried in either direction.
    pub(in crate::connection) fn moved(&self) -> u64 {
        let counted = self.entries.iter().filter(|(_, entry)| !is_basic(entry));
        let stats = counted.filter_map(|(id, _)| self.session.stream_stats(*id));
        stats.fold(0, |sum: u64, stats| sum.saturating_add(stats.bytes_sent).saturating_add(stats.bytes_received))
    }
}

/// Whether a stream is of ping or identify. Peers ping on every connection, for as long as it lasts.
fn is_basic(entry: &Entry) -> bool {
    matches!(&entry.state, EntryState::Agreed(protocol) if BASIC.contains(protocol))
}
