//! Learns the callers' timeouts from the requests that expire in the queue, so that no work is begun too late.
//!
//! A request does not carry its deadline. But a caller with a timeout gives up one request after another at the same age.
//!
//! * Once a peer has done so, its requests are refused when they have waited for a quarter of that age.
//! * Once that happens to peers before their turn, a peer that has waited as long for its turn lets the others pass. Only
//!   its own timeouts get a request refused, because it can have more time than the crowd.
//!
//! A caller that cancels in a steady rhythm looks the same. That is harmless, because a Septa client sends a refused request
//! again while it has nearly all of its time, and a timeout has to show again after a while.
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
/// Maximum number of peers whose timeouts are known. Stops ever new peers from filling memory.
const MAX_PEERS: usize = 4096;

#[derive(Default)]
pub(super) struct Overload {
    peers: OrdMap<PeerId, Timeout>,
    /// The timeout of the peers that have given up before their turn.
    crowd: Option<Timeout>,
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

    /// Handles a request that was given up at `age`. Returns true if the peer's waiting requests need a new look.
    pub(super) fn handle_abandoned(&mut self, now: Instant, peer: PeerId, age: Duration, had_turn: bool) -> bool {
        if age < MIN_AGE {
            return false;
        }
        if !had_turn {
            self.crowd.get_or_insert(Timeout::new(now, age)).observe(now, age);
        }

        if self.peers.len() >= MAX_PEERS && !self.peers.contains_key(&peer) {
            self.peers.retain(|_, timeout| timeout.is_current(now));
            if self.peers.len() >= MAX_PEERS {
                self.peers.pop_first();
            }
        }
        let timeout = self.peers.entry(peer).or_insert(Timeout::new(now, age));
        let before = timeout.known(now);
        timeout.observe(now, age);
        timeout.known(now).is_some_and(|after| before.is_none_or(|before| after < percent(before, 90)))
    }

    /// Returns how long the requests of a peer can wait, if they have been expiring.
    #[inline]
    pub(super) fn max_wait(&self, now: Instant, peer: &PeerId) -> Option<Duration> {
        Some(percent(self.peers.get(peer)?.known(now)?, MAX_WAIT_PERCENT))
    }

    /// Notes that the overload of a peer goes on, although its requests no longer expire.
    pub(super) fn handle_refusal(&mut self, now: Instant, peer: &PeerId) {
        if let Some(timeout) = self.peers.get_mut(peer)
            && now.saturating_duration_since(timeout.given_up_at) < timeout.age.saturating_mul(MAX_RENEWALS)
        {
            timeout.seen_at = now;
        }
    }

    /// Whether peers have been giving up before their turn.
    #[inline]
    pub(super) fn is_crowded(&self, now: Instant) -> bool {
        self.crowd.is_some_and(|crowd| crowd.known(now).is_some())
    }

    /// Whether a request of this age is likely to expire soon, given how long its peer has waited for a turn.
    pub(super) fn is_likely_late(&self, now: Instant, age: Duration, waited_for_turn: Duration) -> bool {
        // A request that has outlived the crowd's timeout has a longer one.
        let is_late =
            |timeout: Duration| waited_for_turn > percent(timeout, MAX_WAIT_PERCENT) && age < percent(timeout, 125);
        self.crowd.and_then(|crowd| crowd.known(now)).is_some_and(is_late)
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

    fn observe(&mut self, now: Instant, age: Duration) {
        // Requests that are cancelled together, or that were made together, prove no timeout.
        let interval = now.saturating_duration_since(self.seen_at);
        let is_apart = interval.saturating_mul(16) >= self.age;
        let is_same_age = age.abs_diff(self.age) <= percent(interval, 50).min(percent(self.age, 25));

        if self.is_current(now) && (self.is_confirmed || (is_apart && is_same_age)) {
            *self = Self { is_confirmed: true, ..Self::new(now, age) };
        } else if interval >= percent(self.age, 50) {
            *self = Self::new(now, age);
        }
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
        overload.max_wait(at(abandoned.last()?.0), &peer_id(1))
    }

    #[test]
    fn only_the_same_age_at_different_times_is_a_timeout() {
        assert_eq!(max_wait_after(&[(20, 8), (21, 8)]), Some(SECOND * 2));
        assert_eq!(max_wait_after(&[(20, 8), (20, 8), (20, 7)]), None, "cancelled together");
        assert_eq!(max_wait_after(&[(20, 8), (21, 9), (22, 10), (30, 18), (33, 21)]), None, "made together");
        assert_eq!(max_wait_after(&[(20, 8), (40, 8)]), None, "too long ago");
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
