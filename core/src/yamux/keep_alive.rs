//! Keep-alive pings and the round-trip time they measure (yamux spec, ping).

use core::time::Duration;

use super::{KeepAlive, KeepAliveTimeout};
use crate::Instant;

/// Longest round trip that is reported. Limits what a remote gains by delaying its pongs: larger windows and longer
/// timeouts.
pub const MAX_RTT: Duration = Duration::from_secs(1);

/// How often a session shows that it is reading while its pong is queued behind the remote's data.
const SIGN_OF_LIFE_SECS: u64 = 5;

/// Identifies a keep-alive ping. Once it is answered, everything sent before it has arrived.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug, Default)]
pub(crate) struct PingId(u32);

#[derive(Debug)]
enum State {
    /// Keep-alive is off.
    Off,
    Waiting {
        next: Instant,
    },
    /// Nothing was sent yet. The first ping leaves with the first frames, so that it costs no write of its own. If
    /// there are none by `latest`, it leaves alone.
    First {
        latest: Instant,
    },
    /// The next ping is to be framed. Its timeout does not begin before `scheduled`.
    Due {
        scheduled: Instant,
    },
    /// A ping was sent; the remote must send something by `until`.
    Sent {
        at: Instant,
        until: Instant,
        /// Periods of [`SIGN_OF_LIFE_SECS`] from `at` to the last input. Wraps around.
        periods: u8,
    },
}

impl State {
    const DUE: Self = Self::Due { scheduled: Instant::EPOCH };
}

/// Sends one ping with the first frames and one each interval, never two at once: peers abort on bursts.
#[derive(Debug)]
pub(super) struct Pinger {
    state: State,
    /// Value of the last ping that was sent.
    value: u32,
    /// The last round trip in nanoseconds, or `u32::MAX`. A quarter of the size of a `Duration`.
    rtt: u32,
    /// The session's traffic when the last ping was sent.
    traffic_at_ping: u32,
    /// The same for the last ping that was answered. All of that traffic has left the line.
    confirmed_traffic: u32,
}

impl Pinger {
    pub(super) fn new(config: Option<KeepAlive>, now: Instant) -> Self {
        let first = |keep_alive: KeepAlive| State::First { latest: now.saturating_add(keep_alive.interval) };
        Self {
            state: config.map_or(State::Off, first),
            value: 0,
            rtt: u32::MAX,
            traffic_at_ping: 0,
            confirmed_traffic: 0,
        }
    }

    pub(super) fn rtt(&self) -> Option<Duration> {
        (self.rtt != u32::MAX).then(|| Duration::from_nanos(self.rtt.into()))
    }

    /// The part of `traffic` that is newer than the last answered ping.
    pub(super) fn unconfirmed(&self, traffic: u32) -> u32 {
        traffic.wrapping_sub(self.confirmed_traffic)
    }

    pub(super) fn is_due(&self) -> bool {
        matches!(self.state, State::Due { .. })
    }

    /// Whether a ping leaves together with other frames, if there are any.
    pub(super) fn can_piggyback(&self) -> bool {
        matches!(self.state, State::Due { .. } | State::First { .. })
    }

    /// Makes the first ping due without waiting for other frames.
    pub(super) fn ping_now(&mut self) {
        if let State::First { .. } = self.state {
            self.state = State::DUE;
        }
    }

    /// Makes a ping due unless one is in flight. Returns false if keep-alive is off.
    pub(super) fn probe(&mut self) -> bool {
        if let State::First { .. } | State::Waiting { .. } = self.state {
            self.state = State::DUE;
        }
        !matches!(self.state, State::Off)
    }

    /// Makes the next ping due ahead of its time.
    pub(super) fn advance(&mut self) {
        if let State::First { latest: scheduled } | State::Waiting { next: scheduled } = self.state {
            self.state = State::Due { scheduled };
        }
    }

    /// Makes a ping due unless one is in flight, even if keep-alive is off.
    pub(super) fn force(&mut self) {
        if !self.is_pending() {
            self.state = State::DUE;
        }
    }

    /// Whether a ping is due or in flight.
    pub(super) fn is_pending(&self) -> bool {
        matches!(self.state, State::Due { .. } | State::Sent { .. })
    }

    /// Returns the value of the ping that is framed now. `keep_alive` is the value passed to [`new`](Self::new).
    pub(super) fn sent(&mut self, now: Instant, keep_alive: Option<KeepAlive>, traffic: u32) -> u32 {
        self.traffic_at_ping = traffic;
        self.value = self.value.wrapping_add(1);
        let start = if let State::Due { scheduled } = self.state { scheduled.max(now) } else { now };
        self.state =
            State::Sent { at: now, until: start.saturating_add(keep_alive.unwrap_or_default().timeout), periods: 0 };
        self.value
    }

    /// Handles a pong. Returns false, and changes nothing, if it answers no ping in flight. `keep_alive` as for
    /// [`sent`](Self::sent).
    pub(super) fn pong(&mut self, value: u32, now: Instant, keep_alive: Option<KeepAlive>) -> bool {
        let State::Sent { at, .. } = self.state else { return false };
        if value != self.value {
            return false;
        }
        self.confirmed_traffic = self.traffic_at_ping;
        self.rtt = u32::try_from(now.saturating_duration_since(at).min(MAX_RTT).as_nanos()).unwrap_or(u32::MAX);
        self.state = match keep_alive {
            Some(keep_alive) => State::Waiting { next: at.saturating_add(keep_alive.interval).max(now) },
            None => State::Off,
        };
        true
    }

    /// Restarts the timeout of the ping in flight: any received data proves that the remote is alive, even if its pong
    /// is queued after other data. `keep_alive` as for [`sent`](Self::sent).
    #[inline]
    pub(super) fn heard(&mut self, now: Instant, keep_alive: Option<KeepAlive>) {
        if let State::Sent { until, .. } = &mut self.state {
            *until = now.saturating_add(keep_alive.unwrap_or_default().timeout).max(*until);
        }
    }

    /// Returns true if input at `now` makes a sign of life due: the remote's ping may be as late as its pong.
    #[inline]
    pub(super) fn take_sign_of_life(&mut self, now: Instant) -> bool {
        let State::Sent { at, periods, .. } = &mut self.state else { return false };
        let [current, ..] = (now.saturating_duration_since(*at).as_secs() / SIGN_OF_LIFE_SECS).to_le_bytes();
        core::mem::replace(periods, current) != current
    }

    /// The next ping that will be sent; `None` if keep-alive is off.
    pub(super) fn next_ping(&self) -> Option<PingId> {
        (!matches!(self.state, State::Off)).then_some(self.upcoming())
    }

    /// The ping whose pong would confirm what is framed now.
    pub(super) fn upcoming(&self) -> PingId {
        PingId(self.value.wrapping_add(1))
    }

    /// Whether this ping or a later one was answered.
    pub(super) fn is_answered(&self, ping: PingId) -> bool {
        self.last_pong().wrapping_sub(ping.0) <= u32::MAX / 2
    }

    /// The value of the last ping that was answered.
    pub(super) fn last_pong(&self) -> u32 {
        self.value.wrapping_sub(matches!(self.state, State::Sent { .. }).into())
    }

    pub(super) fn poll_timeout(&self) -> Option<Instant> {
        match self.state {
            State::Off | State::Due { .. } => None,
            State::Waiting { next } | State::First { latest: next } => Some(next),
            State::Sent { until, .. } => Some(until),
        }
    }

    /// Returns true if an interval has passed and a ping became due.
    pub(super) fn handle_timeout(&mut self, now: Instant) -> Result<bool, KeepAliveTimeout> {
        match self.state {
            State::Waiting { next } | State::First { latest: next } if next <= now => {
                self.state = State::DUE;
                Ok(true)
            }
            State::Sent { until, .. } if until <= now => Err(KeepAliveTimeout),
            _ => Ok(false),
        }
    }
}
