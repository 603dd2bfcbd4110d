//! The receive window of a connection.
//!
//! The library has one window size for all streams, which is too large to guarantee for each. So the connection's window
//! bounds the memory. It grows by loans from the node's pool, for data in flight and for data that waits for a reader.

use core::time::Duration;

use crate::{
    Instant,
    yamux::{Account, Config},
};

/// The credit of a stream beyond its queue, until that much was read.
///
/// A stream that is never read therefore holds little. The library's first update, after an eighth of
/// [`MAX_STREAM_WINDOW`], grants the full window.
pub const STREAM_WINDOW: u32 = MAX_STREAM_WINDOW / 8;
/// The full window of a stream, unless [`max_window`](Config::max_window) is less. It fills 500 Mbit/s at 200 ms.
pub const MAX_STREAM_WINDOW: u32 = 16 * 1024 * 1024;
/// The receive window of a connection without loans. The peer can make the library hold that much out of order.
pub const BASE_WINDOW: usize = 1024 * 1024;

#[derive(Debug)]
pub(super) struct Window {
    /// The full window of a stream.
    per_stream: usize,
    /// The size of one loan.
    step: usize,
    /// Maximum number of bytes in loans and in the queues of streams.
    budget: usize,
    /// The part of the window that is borrowed.
    loan: usize,
    /// Borrowed bytes by which the window has shrunk, but for which the peer still has credit.
    owed: usize,
    /// The sum of the windows of streams whose reader lags. The other streams must not lack what those hold.
    pub(super) lagging: usize,
    /// An upper bound on the unread bytes in the library, which does not report them.
    buffered: usize,
    /// The loan that the rate of the line calls for.
    in_flight: usize,
    rtt: Duration,
    min_rtt: Duration,
    /// Bytes taken from the library since `since`.
    taken: usize,
    since: Instant,
}

impl Window {
    pub(super) fn new(config: &Config, now: Instant) -> Self {
        Self {
            per_stream: config.max_window.min(MAX_STREAM_WINDOW) as usize,
            step: config.max_window.clamp(1, STREAM_WINDOW) as usize,
            budget: config.memory_budget.saturating_sub(BASE_WINDOW),
            loan: 0,
            owed: 0,
            lagging: 0,
            buffered: 0,
            in_flight: 0,
            rtt: Duration::ZERO,
            min_rtt: Duration::MAX,
            taken: 0,
            since: now,
        }
    }

    /// The most that the library can hold of a stream from which `taken` bytes were taken.
    pub(super) fn of_stream(&self, taken: u64) -> usize {
        if taken < self.per_stream as u64 / 8 { self.step } else { self.per_stream }
    }

    /// Whether the queues of streams can take `more` bytes, within the connection's budget and the node's.
    pub(super) fn has_room(&self, more: usize, account: &Account) -> bool {
        account.has_room(more) && account.used().saturating_add(self.borrowed()).saturating_add(more) <= self.budget
    }

    fn borrowed(&self) -> usize {
        self.loan.saturating_add(self.owed)
    }

    /// Counts datagrams that the library has received.
    pub(super) fn handle_received(&mut self, len: usize, rtt: Option<Duration>) {
        self.buffered = self.buffered.saturating_add(len).min(self.borrowed().saturating_add(BASE_WINDOW));
        if let Some(rtt) = rtt {
            self.rtt = rtt;
            self.min_rtt = self.min_rtt.min(rtt);
        }
    }

    /// Counts bytes that were taken from the library. Returns the new window if it has changed.
    pub(super) fn update(
        &mut self,
        now: Instant,
        taken: usize,
        set_aside: usize,
        account: &mut Account,
    ) -> Option<usize> {
        self.buffered = self.buffered.saturating_sub(taken);
        self.follow_rate(now, taken, account);

        // Credit cannot be taken back, so a loan is repaid only as the peer uses it.
        let repaid = self.owed.min(taken);
        account.give_back(repaid);
        self.owed = self.owed.saturating_sub(repaid);

        let wanted = self.wanted(set_aside);
        let before = self.loan;
        while self.loan < wanted && account.borrow(self.step, self.budget.saturating_sub(account.used())) {
            self.loan = self.loan.saturating_add(self.step);
        }

        let surplus = before.saturating_sub(wanted).min(taken);
        self.loan = self.loan.saturating_sub(surplus);
        self.owed = self.owed.saturating_add(surplus);
        (self.loan != before).then(|| BASE_WINDOW.saturating_add(self.loan))
    }

    /// Whether lagging streams can hold all credit, because no more can be borrowed.
    pub(super) fn is_exhausted(&self) -> bool {
        self.lagging.min(self.buffered) > self.loan
    }

    /// Doubles the room for data in flight if half of it was used within two round trips, and halves it if not.
    fn follow_rate(&mut self, now: Instant, taken: usize, account: &Account) {
        self.taken = self.taken.saturating_add(taken);
        if self.taken < BASE_WINDOW.saturating_add(self.in_flight) / 2 {
            return;
        }

        let took = now.saturating_duration_since(self.since);
        self.taken = 0;
        self.since = now;

        self.in_flight = if took >= self.rtt.saturating_mul(2) {
            if self.in_flight > self.step { self.in_flight / 2 } else { 0 }
        } else if took < self.min_rtt.saturating_mul(2) && !account.is_half_lent() {
            self.in_flight.saturating_mul(2).max(self.step).min(self.per_stream)
        } else {
            // A queue on the line is no reason to grow. And an idle connection keeps its loan, so half of the pool is
            // left for lagging streams.
            self.in_flight.max(self.step)
        };
    }

    fn wanted(&self, set_aside: usize) -> usize {
        let held = if self.lagging == 0 { 0 } else { self.buffered.min(self.lagging.saturating_add(set_aside)) };
        // The library announces credit only in eighths of the window, so the other streams need that much.
        let spare = (held / 7).saturating_sub(BASE_WINDOW / 2);
        held.saturating_add(spare.max(self.in_flight)).next_multiple_of(self.step)
    }
}
