//! The receive window of a connection.
//!
//! The window of a QUIC stream is fixed, and too large to guarantee for each. So the connection's window bounds the
//! memory, and grows by loans from the node's pool.

use core::time::Duration;

use crate::{Instant, yamux::Account};

/// The receive window of each stream, unless [`max_window`](crate::yamux::Config::max_window) is less.
pub const STREAM_WINDOW: u32 = 2 * 1024 * 1024;
/// The receive window of a connection without loans. The peer can make the library hold that much out of order.
pub const BASE_WINDOW: usize = 1024 * 1024;

#[derive(Debug)]
pub(super) struct Window {
    per_stream: usize,
    max_loan: usize,
    loan: usize,
    /// Streams whose reader lags. Each can hold a stream's window, which the others must not lack.
    pub(super) lagging: usize,
    /// Whether the base window may be what limits the peer.
    is_fast: bool,
    /// Bytes taken from the library since `since`.
    taken: usize,
    since: Instant,
}

impl Window {
    pub(super) fn new(per_stream: usize, max_loan: usize, now: Instant) -> Self {
        Self { per_stream, max_loan, loan: 0, lagging: 0, is_fast: false, taken: 0, since: now }
    }

    /// Counts bytes that were taken from the library. Returns the new window if it has changed.
    pub(super) fn update(&mut self, now: Instant, rtt: Duration, taken: usize, account: &mut Account) -> Option<usize> {
        self.taken = self.taken.saturating_add(taken);
        if self.taken >= BASE_WINDOW / 2 {
            self.is_fast = now.saturating_duration_since(self.since) < rtt.saturating_mul(2);
            self.taken = 0;
            self.since = now;
        }

        let held = self.lagging.saturating_mul(self.per_stream);
        // The library announces credit only in eighths of the window, so the other streams need that much.
        let spare = (held / 7).saturating_sub(BASE_WINDOW / 2).max(if self.is_fast { self.per_stream } else { 0 });
        let wanted = held.saturating_add(spare);
        let before = self.loan;
        while self.loan < wanted && account.borrow(self.per_stream, self.max_loan) {
            self.loan = self.loan.saturating_add(self.per_stream);
        }

        // Credit cannot be taken back, so a loan is repaid only as the peer uses it.
        let repaid = before.saturating_sub(wanted).min(taken);
        account.give_back(repaid);
        self.loan = self.loan.saturating_sub(repaid);
        (self.loan != before).then(|| BASE_WINDOW.saturating_add(self.loan))
    }

    /// Whether lagging streams can hold all credit, because no more can be borrowed.
    pub(super) fn is_exhausted(&self) -> bool {
        self.lagging.saturating_mul(self.per_stream) > self.loan
    }
}
