//! Retiring a connection that another one has replaced: it closes once its streams have ended or become idle.

use super::{EntryState, Streams};
use crate::connection::{mux::Mux, negotiation::BASIC};

/// Number of checks per [`retire_timeout`](crate::connection::Config::retire_timeout). An idle stream is therefore
/// detected at most a quarter of the timeout late.
pub(in crate::connection) const CHECKS: u32 = 4;

/// Number of silent checks while data waits for a slow line or reader, which moves it only in large steps.
const SLOW_CHECKS: u32 = 6 * CHECKS;

/// State of a retiring connection.
#[derive(Clone, Copy, Debug)]
pub(in crate::connection) struct Retiring {
    /// Code of the GoAway to send.
    pub(in crate::connection) code: u32,
    /// Whether streams that the peer opened before it could know must have arrived. From then on, the connection
    /// closes when it has no streams.
    pub(in crate::connection) is_due: bool,
    /// Bytes that the live streams had carried by the last check.
    moved: u64,
    /// Successive checks that found no byte moved.
    silent: u32,
}

impl Retiring {
    pub(in crate::connection) fn new(code: u32) -> Self {
        Self { code, is_due: false, moved: 0, silent: 0 }
    }

    /// Updates the bytes that the live streams have carried. Returns true if they have not changed for [`CHECKS`]
    /// checks, or for [`SLOW_CHECKS`] if data is on its way.
    pub(in crate::connection) fn is_silent(&mut self, moved: u64, is_slow: bool) -> bool {
        let is_same = core::mem::replace(&mut self.moved, moved) == moved;
        self.silent = if is_same && self.is_due { self.silent.saturating_add(1) } else { 0 };
        self.silent >= if is_slow { SLOW_CHECKS } else { CHECKS }
    }
}

impl Streams {
    /// Whether a retiring connection can close now.
    pub(in crate::connection) fn is_retired(&self) -> bool {
        self.retiring.as_ref().is_some_and(|retiring| retiring.is_due)
            && self.draining.is_none()
            && self.entries.is_empty()
    }

    /// Whether written data waits for the line or the peer, or received data for the application.
    pub(in crate::connection) fn has_queued_data(&self) -> bool {
        match &self.session {
            Mux::Yamux(session) => {
                session.has_data_under_way() || (session.may_have_backlog() && !session.can_confirm())
            }
            Mux::Quic(session) => session.has_data_under_way(),
        }
    }

    /// Bytes that the live streams have carried in either direction. Excludes ping and identify: peers ping on every
    /// connection, for as long as it lasts.
    pub(in crate::connection) fn moved(&self) -> u64 {
        let is_basic = |state: &EntryState| matches!(state, EntryState::Agreed(protocol) if BASIC.contains(protocol));
        let counted = self.entries.iter().filter(|(_, entry)| !is_basic(&entry.state));
        let stats = counted.filter_map(|(id, _)| self.session.stream_stats(*id));
        stats.fold(0, |sum: u64, stats| sum.saturating_add(stats.bytes_sent).saturating_add(stats.bytes_received))
    }
}
