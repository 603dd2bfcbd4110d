//! The timers by which TCP notices a dead peer: retransmission and keep-alive.
//!
//! They run only while the peer cannot answer, so a healthy connection costs no steps.

use std::time::Duration;

use septa_core::Instant;

/// The time after which Linux stops retransmitting, with the default of `tcp_retries2`. See tcp(7).
const RETRANSMISSION_TIMEOUT: Duration = Duration::from_millis(924_600);

/// The settings of `SO_KEEPALIVE`.
#[derive(Clone, Copy, Debug)]
pub struct KeepAlive {
    /// The silence before the first probe.
    pub idle: Duration,
    /// The time between unanswered probes.
    pub interval: Duration,
    /// The number of unanswered probes that end the connection.
    pub probes: u32,
}

/// The socket options that decide when a silent peer counts as dead.
#[derive(Clone, Copy, Debug, Default)]
pub struct Timeouts {
    /// `None` sends no probes.
    pub keep_alive: Option<KeepAlive>,
    /// `TCP_USER_TIMEOUT`.
    pub user: Option<Duration>,
}

/// A period in which the peer's socket does not answer.
pub(super) struct Outage {
    pub(super) since: Instant,
    pub(super) last_heard: Instant,
    /// When the oldest unacknowledged data was sent.
    pub(super) unacknowledged_since: Option<Instant>,
    /// Since when the peer's host is reachable again, without the socket.
    pub(super) rebooted_since: Option<Instant>,
}

impl Outage {
    /// Returns when the connection times out.
    pub(super) fn deadline(&self, timeouts: Timeouts) -> Option<Instant> {
        if let Some(sent) = self.unacknowledged_since {
            return Some(sent.saturating_add(timeouts.user.unwrap_or(RETRANSMISSION_TIMEOUT)));
        }

        let keep_alive = timeouts.keep_alive?;
        let first = self.first_probe(keep_alive);
        Some(match timeouts.user {
            // It replaces the number of probes, but is only checked when another probe is due.
            Some(user) => {
                next_tick(first, keep_alive.interval, first.saturating_add(user.saturating_sub(keep_alive.idle)))
            }
            None => first.saturating_add(keep_alive.interval * keep_alive.probes),
        })
    }

    /// Returns when a probe reaches the rebooted peer, which answers with a reset.
    pub(super) fn rejected_probe(&self, timeouts: Timeouts) -> Option<Instant> {
        let keep_alive = timeouts.keep_alive?;
        let rebooted = self.rebooted_since?;
        let first = self.first_probe(keep_alive);
        Some(if rebooted <= first { first } else { next_tick(first, keep_alive.interval, rebooted) })
    }

    /// Each earlier probe was answered, and began a new idle period.
    fn first_probe(&self, keep_alive: KeepAlive) -> Instant {
        next_tick(self.last_heard, keep_alive.idle, self.since)
    }
}

/// Returns the first time from `earliest` on that is one or more whole periods after `start`.
fn next_tick(start: Instant, period: Duration, earliest: Instant) -> Instant {
    let periods = earliest.saturating_duration_since(start).as_nanos().div_ceil(period.as_nanos().max(1));
    start.saturating_add(period.saturating_mul(u32::try_from(periods.max(1)).unwrap_or(u32::MAX)))
}
