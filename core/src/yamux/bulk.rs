//! Starts a session's [`BacklogLimit`] when it sends bulk data, and applies it.

use alloc::boxed::Box;
use core::time::Duration;

use super::{
    Session,
    backlog::{BacklogLimit, INITIAL_MARK, InFlight, Unsent},
    session::OwnGoAway,
};

/// Length from which a transmission can be part of bulk data, in bytes. Shorter ones never change a limit.
pub const MIN_BULK_TRANSMIT: usize = 1024;
/// Traffic since the last answered keep-alive ping from which a session gets a limit, in bytes.
const MIN_TRAFFIC: u32 = 32 * 1024;
/// Below this round trip, a limit would cost more processor time than it saves delay.
const MIN_RTT: Duration = Duration::from_millis(5);
/// A transport that stays full for this long is slow, however short its round trip.
const MIN_BLOCKED: Duration = Duration::from_millis(20);

impl Session {
    /// Starts or adjusts the limit, after a transmission of at least [`MIN_BULK_TRANSMIT`] bytes.
    #[inline(never)]
    pub(crate) fn handle_bulk_transmit(&mut self) {
        let is_long = self.rtt() >= Some(MIN_RTT);
        match self.backlog_limit.as_deref_mut() {
            Some(BacklogLimit::Unsent(limit)) => limit.adjust(self.now, self.stats.bytes_sent),
            None if is_long => self.start_backlog_limit(),
            Some(BacklogLimit::InFlight { .. }) | None => {}
        }
    }

    /// Records that the transport was full for the time `blocked`.
    pub(super) fn record_blocked(&mut self, blocked: Duration) {
        match self.backlog_limit.as_deref_mut() {
            Some(BacklogLimit::Unsent(limit)) => limit.handle_unblocked(blocked),
            None if blocked >= MIN_BLOCKED => self.start_backlog_limit(),
            Some(BacklogLimit::InFlight { .. }) | None => {}
        }
    }

    fn start_backlog_limit(&mut self) {
        // A known round trip also shows that the remote answers pings.
        if let Some(rtt) = self.rtt()
            && self.pinger.unconfirmed(self.traffic()) >= MIN_TRAFFIC
        {
            let limit = InFlight::new(rtt, self.stats.bytes_sent);
            self.backlog_limit = Some(Box::new(BacklogLimit::InFlight { limit, has_tried_socket: false }));
            self.ready.favor_sparse_streams();
        }
    }

    /// See [`Connection::update_unsent_limit`](crate::Connection::update_unsent_limit).
    pub(crate) fn update_unsent_limit(&mut self, set: impl FnOnce(u32) -> bool) {
        let Some(backlog_limit) = self.backlog_limit.as_deref_mut() else { return };
        match backlog_limit {
            BacklogLimit::Unsent(limit) => {
                if let Some(mark) = limit.take_changed_mark() {
                    set(mark);
                }
            }
            BacklogLimit::InFlight { has_tried_socket: true, .. } => {}
            BacklogLimit::InFlight { has_tried_socket, .. } => {
                *has_tried_socket = true;
                if set(INITIAL_MARK) {
                    *backlog_limit = BacklogLimit::Unsent(Unsent::new(self.now, self.stats.bytes_sent));
                }
            }
        }
    }

    /// The maximum length of one transmission, if the line is known to be slow.
    #[inline]
    pub(crate) fn max_transmit(&self) -> Option<usize> {
        match self.backlog_limit.as_deref()? {
            BacklogLimit::Unsent(limit) => limit.max_transmit(),
            BacklogLimit::InFlight { .. } => None,
        }
    }

    /// Whether the next frames may include a ping, whose round trip is measured from the current time.
    pub(crate) fn transmit_needs_time(&self) -> bool {
        self.may_frame_control() || self.backlog_limit.is_some()
    }

    /// The number of body bytes that can be framed before a probe must be sent or answered.
    #[inline]
    pub(super) fn flight_room(&self) -> usize {
        match self.backlog_limit.as_deref() {
            // Data that does not precede a queued GoAway is lost.
            Some(BacklogLimit::InFlight { limit, .. }) if self.own_go_away == OwnGoAway::None => {
                limit.room(self.stats.bytes_sent)
            }
            _ => usize::MAX,
        }
    }

    /// Whether stream data has to wait for a pong.
    #[inline]
    pub(super) fn is_flight_full(&self) -> bool {
        matches!(self.backlog_limit.as_deref(), Some(BacklogLimit::InFlight { limit, .. }) if limit.is_full())
            && self.own_go_away == OwnGoAway::None
    }

    /// Returns the value of the probe that is framed now, unless too many are in flight.
    pub(super) fn next_probe(&mut self) -> Option<u32> {
        let BacklogLimit::InFlight { limit, .. } = self.backlog_limit.as_deref_mut()? else { return None };
        limit.send_probe(self.now, self.stats.bytes_sent)
    }

    /// Handles a pong. Returns false if it answers no probe.
    pub(super) fn handle_probe_pong(&mut self, value: u32) -> bool {
        let Some(BacklogLimit::InFlight { limit, .. }) = self.backlog_limit.as_deref_mut() else { return false };
        limit.handle_pong(self.now, value)
    }
}
