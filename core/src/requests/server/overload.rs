//! Learns the callers' timeouts from the requests that expire in the queue, so that no work is begun too late.
//!
//! A request does not carry its deadline. But a caller with a timeout gives up one request after another at the same age.
//!
//! * Once a peer has done so, its requests are refused when they have waited for a quarter of that age.
//! * Once many peers have done so before their turn, the same holds for the time that any peer waits for its turn. So callers
//!   that come only once are served in time too, and a few impatient ones cost the others nothing.
//!
//! A caller can have more time than that, or have cancelled in a steady rhythm. So a Septa client sends a refused request
//! again if it has cost little of its time, and a timeout has to show again after a while.
//!
//! All is forgotten when the application runs out of requests, as CoDel leaves its dropping state with an empty queue.

use core::time::Duration;

use crate::{Instant, PeerId, collections::OrdMap};

/// A younger request has not expired in this queue. Its cancellation may have arrived with it, after a stall.
const MIN_AGE: Duration = Duration::from_millis(20);
/// The part of its timeout that a request can wait. The rest is for its handler and its response.
const MAX_WAIT_PERCENT: u32 = 25;
/// The number of its lengths for which refusals keep a timeout known, without another request expiring.
const MAX_RENEWALS: u32 = 8;
/// The number of peers that must have given up requests before their timeout counts for others.
const MIN_CROWD: usize = 8;
/// Maximum number of peers whose timeouts are known. Stops ever new peers from filling memory.
const MAX_PEERS: usize = 4096;

#[derive(Default)]
pub(super) struct Overload {
    peers: OrdMap<PeerId, Timeout>,
    /// The timeout of the peers that have given up before their turn.
    crowd: Option<Timeout>,
}

/// The peers whose requests can wait less long than before.
pub(super) enum Affected {
    None,
    Peer,
    All,
}

#[derive(Clone, Copy)]
struct Timeout {
    /// The age at which the latest request was given up, or the first one until a second has confirmed it.
    age: Duration,
    given_up_at: Instant,
    /// That time, or when a request was last refused for it.
    seen_at: Instant,
    is_confirmed: bool,
}

impl Overload {
    #[inline]
    pub(super) fn is_empty(&self) -> bool {
        self.peers.is_empty() && self.crowd.is_none()
    }

    /// Handles a request that was given up at `age`. Returns whose waiting requests need a new look.
    pub(super) fn handle_abandoned(&mut self, now: Instant, peer: PeerId, age: Duration, had_turn: bool) -> Affected {
        if age < MIN_AGE {
            return Affected::None;
        }
        if self.peers.len() >= MAX_PEERS && !self.peers.contains_key(&peer) {
            self.peers.retain(|_, timeout| timeout.is_current(now));
            if self.peers.len() >= MAX_PEERS {
                self.peers.pop_first();
            }
        }

        let is_shorter = self.peers.entry(peer).or_insert(Timeout::new(now, age)).observe(now, age);
        if !had_turn && self.is_crowd(now) && self.crowd.get_or_insert(Timeout::new(now, age)).observe(now, age) {
            return Affected::All;
        }
        if is_shorter { Affected::Peer } else { Affected::None }
    }

    /// Returns when to refuse a peer's oldest request, if requests have been expiring.
    pub(super) fn limit(
        &self,
        now: Instant,
        peer: &PeerId,
        arrived: Instant,
        last_turn: Option<Instant>,
    ) -> Option<Instant> {
        if let Some(timeout) = self.peers.get(peer).and_then(|timeout| timeout.known(now)) {
            return Some(arrived.saturating_add(percent(timeout, MAX_WAIT_PERCENT)));
        }

        // A request that has outlived the crowd's timeout has a longer one.
        let age = now.saturating_duration_since(arrived);
        let timeout = self.crowd?.known(now).filter(|timeout| age < percent(*timeout, 125))?;
        let since = last_turn.map_or(arrived, |at| at.max(arrived));
        Some(since.saturating_add(percent(timeout, MAX_WAIT_PERCENT)))
    }

    /// Notes that the overload goes on, although requests no longer expire.
    pub(super) fn handle_refusal(&mut self, now: Instant, peer: &PeerId) {
        for timeout in self.peers.get_mut(peer).into_iter().chain(&mut self.crowd) {
            timeout.renew(now);
        }
    }

    fn is_crowd(&self, now: Instant) -> bool {
        self.peers.values().filter(|timeout| timeout.is_current(now)).take(MIN_CROWD).count() == MIN_CROWD
    }

    /// Handles an application that has room and no request. Only the peers that are at their own limit stay overloaded.
    pub(super) fn handle_idle(&mut self, is_at_max: impl Fn(&PeerId) -> bool) {
        self.peers.retain(|peer, _| is_at_max(peer));
        self.crowd = None;
    }
}

impl Timeout {
    fn new(now: Instant, age: Duration) -> Self {
        Self { age, given_up_at: now, seen_at: now, is_confirmed: false }
    }

    fn is_current(&self, now: Instant) -> bool {
        now.saturating_duration_since(self.seen_at) <= self.age.saturating_mul(2)
    }

    fn known(&self, now: Instant) -> Option<Duration> {
        (self.is_confirmed && self.is_current(now)).then_some(self.age)
    }

    fn renew(&mut self, now: Instant) {
        let is_recent = now.saturating_duration_since(self.given_up_at) < self.age.saturating_mul(MAX_RENEWALS);
        if is_recent && self.known(now).is_some() {
            self.seen_at = now;
        }
    }

    /// Returns true if the timeout has become known, or clearly shorter.
    fn observe(&mut self, now: Instant, age: Duration) -> bool {
        let before = self.known(now);

        // Requests that are cancelled together, or that were made together, prove no timeout.
        let interval = now.saturating_duration_since(self.seen_at);
        let is_apart = interval.saturating_mul(16) >= self.age;
        let is_same_age = age.abs_diff(self.age) <= percent(interval, 50).min(percent(self.age, 25));

        if self.is_current(now) && (self.is_confirmed || (is_apart && is_same_age)) {
            *self = Self { is_confirmed: true, ..Self::new(now, age) };
        } else if interval >= percent(self.age, 50) {
            *self = Self::new(now, age);
        }
        self.known(now).is_some_and(|after| before.is_none_or(|before| after < percent(before, 90)))
    }
}

fn percent(duration: Duration, percent: u32) -> Duration {
    duration.checked_div(100).unwrap_or_default().saturating_mul(percent)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::testing::swarm::peer_id;

    const SECOND: Duration = Duration::from_secs(1);

    fn at(seconds: u32) -> Instant {
        Instant::EPOCH.saturating_add(SECOND * seconds)
    }

    /// Returns the longest wait after a peer has given up requests at these times and ages, in seconds.
    fn max_wait_after(abandoned: &[(u32, u32)]) -> Option<Duration> {
        let mut overload = Overload::default();
        for (time, age) in abandoned {
            overload.handle_abandoned(at(*time), peer_id(1), SECOND * *age, true);
        }
        let now = at(abandoned.last()?.0);
        Some(overload.limit(now, &peer_id(1), now, None)?.saturating_duration_since(now))
    }

    #[test]
    fn only_the_same_age_at_different_times_is_a_timeout() {
        assert_eq!(max_wait_after(&[(20, 8), (21, 8)]), Some(SECOND * 2));
        assert_eq!(max_wait_after(&[(20, 8), (20, 8), (20, 7)]), None, "cancelled together");
        assert_eq!(max_wait_after(&[(20, 8), (21, 9), (22, 10), (30, 18), (33, 21)]), None, "made together");
        assert_eq!(max_wait_after(&[(20, 8), (40, 8)]), None, "too long ago");
    }

    #[test]
    fn only_the_timeout_of_many_peers_counts_for_another() {
        for (peers, expected) in [(MIN_CROWD - 1, None), (MIN_CROWD, Some(at(32)))] {
            let mut overload = Overload::default();
            for (time, peer) in (10..=30).zip((0..peers).cycle()) {
                overload.handle_abandoned(at(time), peer_id(peer), SECOND * 8, false);
            }
            assert_eq!(overload.limit(at(30), &peer_id(99), at(30), None), expected);
        }
    }

    #[test]
    fn the_timeouts_of_a_bounded_number_of_peers_are_known_and_old_ones_give_way() {
        let mut overload = Overload::default();
        for peer in 0..=MAX_PEERS {
            overload.handle_abandoned(at(10), peer_id(peer), SECOND, true);
        }
        assert_eq!(overload.peers.len(), MAX_PEERS);
        overload.handle_abandoned(at(20), peer_id(MAX_PEERS + 1), SECOND, true);
        assert_eq!(overload.peers.len(), 1);
    }
}
