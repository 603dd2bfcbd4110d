//! The receive windows of a connection and of its streams.
//!
//! Even the smallest window of a stream is too large to guarantee for each. So the connection's window bounds the
//! memory. It grows by loans from the node's pool, for data in flight and for data that waits for a reader.

use core::time::Duration;

use crate::{
    Instant,
    yamux::{Account, Config, INITIAL_WINDOW},
};

/// The library grants a stream more credit each time that this much was read: an eighth of its full window.
pub const STREAM_WINDOW: u32 = MAX_STREAM_WINDOW / 8;
/// The window of a new stream. It must exceed [`STREAM_WINDOW`], or the peer would never get more credit.
pub const MIN_STREAM_WINDOW: u32 = STREAM_WINDOW + INITIAL_WINDOW;
/// The full window of a stream, unless [`max_window`](Config::max_window) is less. It fills 500 Mbit/s at 200 ms.
pub const MAX_STREAM_WINDOW: u32 = 16 * 1024 * 1024;
/// The receive window of a connection without loans. The peer can make the library hold that much out of order.
pub const BASE_WINDOW: usize = 1024 * 1024;

/// The window of one stream.
#[derive(Default, Debug)]
pub(super) struct StreamWindow {
    /// The part of the full window that the peer is not granted.
    pub(super) withheld: u32,
    /// An upper bound on the offset that updates have granted. Zero before the first update.
    granted: u64,
    /// [`Window::total`] when the size was last chosen.
    total_before: u64,
}

#[derive(Debug)]
pub(super) struct Window {
    /// The full window of a stream.
    per_stream: u32,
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
    /// All bytes taken from the library.
    total: u64,
}

impl Window {
    pub(super) fn new(config: &Config, now: Instant) -> Self {
        Self {
            per_stream: config.max_window.min(MAX_STREAM_WINDOW),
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
            total: 0,
        }
    }

    /// Follows a stream that has reached `offset` by `taken` bytes. Returns the most that the library can hold of it.
    ///
    /// Its window is chosen twice for each update of the library, so that it is never outdated by a whole update.
    pub(super) fn update_stream(&self, stream: &mut StreamWindow, offset: u64, taken: usize) -> usize {
        let period = u64::from(self.per_stream / 16);
        if offset.checked_rem(period).is_some_and(|beyond| beyond < taken as u64) {
            let of_all = self.total.saturating_sub(stream.total_before);
            stream.total_before = self.total;
            stream.withheld = self.per_stream.saturating_sub(self.stream_window(of_all, period));
        }

        if offset >= u64::from(self.per_stream / 8) {
            let window = self.per_stream.saturating_sub(stream.withheld);
            stream.granted = stream.granted.max(offset.saturating_add(window.into()));
        }

        let granted = stream.granted.max(self.per_stream.min(MIN_STREAM_WINDOW).into());
        usize::try_from(granted.saturating_sub(offset)).unwrap_or(usize::MAX)
    }

    /// The window of a stream that has carried `own` of the connection's last `of_all` bytes.
    ///
    /// A reader can pause at any time, and its whole window then fills. So a stream gets only its share of the data in
    /// flight, and none once paused streams hold a quarter of the budget.
    fn stream_window(&self, of_all: u64, own: u64) -> u32 {
        if self.lagging > self.budget / 4 {
            return MIN_STREAM_WINDOW;
        }

        let in_flight = BASE_WINDOW.saturating_add(self.in_flight) as u64;
        let share = in_flight.saturating_mul(own).checked_div(of_all.max(own)).unwrap_or_default();
        u32::try_from(share).unwrap_or(u32::MAX).saturating_add(MIN_STREAM_WINDOW)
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
        self.total = self.total.saturating_add(taken as u64);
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
            self.in_flight.saturating_mul(2).max(self.step).min(self.per_stream as usize)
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

#[cfg(test)]
mod tests {
    use super::*;

    const MIB: usize = 1024 * 1024;

    #[test]
    fn a_stream_gets_its_share_of_a_fast_line_unless_many_are_paused() {
        let least = MIN_STREAM_WINDOW as usize;
        for (streams, lagging, expected) in [(1, 31 * MIB, 16 * MIB), (17, 0, least + MIB), (1, 32 * MIB, least)] {
            let mut window = Window { in_flight: 16 * MIB, lagging, ..Window::new(&Config::default(), Instant::EPOCH) };
            let mut stream = StreamWindow::default();
            window.total = streams * MIB as u64;
            assert_eq!(window.update_stream(&mut stream, MIB as u64, MIB), least - MIB);

            window.total *= 2;
            assert_eq!(window.update_stream(&mut stream, 2 * MIB as u64, MIB), expected);
        }
    }
}
