//! Notices within seconds that a connection in use has fallen silent, so that its node can look for another path.
//!
//! Silence closes nothing here. The end that only receives is watched too, because often only that end can dial.
//!
//! A path can die in one direction, so over QUIC only acknowledgements are signs of life. Those of TCP are hidden, and
//! a pong can wait behind data. There all input counts, unless the peer has acknowledged nothing since a silence.

use core::{mem, time::Duration};

use super::{
    Connection, Timer,
    mux::Mux,
    phase::Phase,
    stall::{Doubt, READ_TIME},
};
use crate::{
    Instant,
    link::Silence,
    yamux::{BACKLOG, Outstanding},
};

/// Time between two checks. Silence is counted in checks, so that a pause of this process does not count.
pub(super) const TICK: Duration = Duration::from_secs(1);
/// Checks without a sign of life before the peer is pinged. One more makes the connection silent.
pub(super) const QUIET_TICKS: u8 = 2;
/// So many bytes between two checks can mean a full line, on which a pong is late.
const BUSY_LEN: u32 = 500;

#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
enum State {
    /// Without keep-alive, silence proves nothing.
    #[default]
    Off,
    /// No data waits. The timer expires only if a keep-alive ping is not answered.
    Idle,
    /// Streams have carried data since the peer last answered a ping.
    Active,
    Silent(Silence),
}

/// The counters are truncated, since only their changes matter.
#[derive(Debug, Default)]
pub(super) struct Watchdog {
    state: State,
    /// Whether it is watched even without streams.
    is_pinned: bool,
    /// Whether the node has yet to learn that the silence has begun or ended.
    pub(super) has_changed: bool,
    /// Whether a ping has followed the last traffic.
    has_pinged: bool,
    /// Whether input has ended a silence, but no acknowledgement has followed.
    may_be_one_way: bool,
    /// Whether the last sign of life has left output of the application unconfirmed, without a ping.
    has_unconfirmed: bool,
    pub(super) doubt: Doubt,
    /// Whether the machine has slept before the last doubt.
    has_slept: bool,
    quiet_ticks: u8,
    checked: Counts,
    /// Bytes that had been sent when it was last idle.
    sent_when_idle: u32,
}

#[derive(Clone, Copy, Debug, Default)]
struct Counts {
    input: u32,
    acks: u32,
    sent: u32,
    received: u32,
    /// Stream data in either direction.
    traffic: u32,
}

impl Watchdog {
    pub(super) fn new(has_keep_alive: bool, is_pinned: bool) -> Self {
        Self { state: if has_keep_alive { State::Idle } else { State::Off }, is_pinned, ..Self::default() }
    }

    pub(super) fn silence(&self) -> Option<Silence> {
        if let State::Silent(silence) = self.state { Some(silence) } else { None }
    }

    fn activate(&mut self) {
        self.may_be_one_way = self.silence() == Some(Silence::Unexplained);
        self.has_changed |= self.silence().is_some();
        self.state = State::Active;
        self.quiet_ticks = 0;
    }
}

impl Connection {
    /// Whether input or output can start the watchdog's timer.
    #[inline]
    pub(super) fn is_watchdog_asleep(&self) -> bool {
        self.reporting.as_ref().is_some_and(|it| matches!(it.watchdog.state, State::Idle | State::Silent(_)))
    }

    /// Follows all input and output.
    #[inline]
    pub(super) fn watch(&mut self) {
        if self.is_watchdog_asleep() {
            self.wake_watchdog();
        }
    }

    /// Counts a full transport that has made room as a sign of life.
    pub(super) fn watch_unblocked(&mut self) {
        if let Some(reporting) = &mut self.reporting {
            // The next check then finds a change.
            reporting.watchdog.checked.acks = reporting.watchdog.checked.acks.wrapping_sub(1);
        }
        self.watch();
    }

    /// Makes an idle connection silent unless its probe is answered by the next check.
    pub(super) fn watch_probe(&mut self) {
        if self.reporting.as_ref().is_some_and(|it| it.watchdog.state == State::Idle) {
            self.await_answer();
        }
    }

    /// Begins a [doubt](super::stall) at `now`.
    #[cold]
    pub(super) fn begin_doubt(&mut self, now: Instant, has_slept: bool) {
        let was_in_doubt = self.is_in_doubt();
        let (Phase::Open(_), Some(reporting)) = (&self.phase, &mut self.reporting) else { return };
        let watchdog = &mut reporting.watchdog;
        if watchdog.state != State::Off {
            watchdog.activate();
            watchdog.doubt = Doubt::Reading;
            watchdog.has_slept = has_slept || (watchdog.has_slept && was_in_doubt);
            self.timers.set(Timer::Watchdog, now.saturating_add(READ_TIME));
        }
    }

    /// Pings if a doubt has had its time for reading. False otherwise.
    fn probe_doubt(&mut self) -> bool {
        let (Phase::Open(streams), Some(reporting)) = (&mut self.phase, &mut self.reporting) else { return false };
        if reporting.watchdog.doubt != Doubt::Reading {
            return false;
        }
        reporting.watchdog.doubt = Doubt::Probing(streams.session.last_pong());
        streams.session.probe();
        self.await_answer();
        true
    }

    /// Makes the connection silent unless the peer is heard by the next check.
    fn await_answer(&mut self) {
        let counts = self.counts();
        let Some(reporting) = &mut self.reporting else { return };
        let watchdog = &mut reporting.watchdog;
        watchdog.state = State::Active;
        watchdog.checked = counts;
        watchdog.has_pinged = true;
        watchdog.quiet_ticks = QUIET_TICKS;
        self.timers.set(Timer::Watchdog, self.now.saturating_add(TICK));
    }

    #[cold]
    fn wake_watchdog(&mut self) {
        let counts = self.counts();
        let is_alive = self.has_sign_of_life(counts);
        let (Phase::Open(streams), Some(reporting)) = (&mut self.phase, &mut self.reporting) else { return };
        let watchdog = &mut reporting.watchdog;
        let session = &mut streams.session;

        match watchdog.state {
            State::Silent(_) if !is_alive => {
                // The path may be back in both directions.
                if counts.input != watchdog.checked.input {
                    watchdog.checked.input = counts.input;
                    session.ping_early();
                }
            }
            // On a slow line, the sender needs signs of life before its first record is complete.
            State::Idle if counts.traffic == watchdog.checked.traffic && !self.records.is_inside_record() => {
                watchdog.checked = counts;
                watchdog.may_be_one_way = false;
                watchdog.sent_when_idle = counts.sent;
                if session.stream_count() == 0 && !watchdog.is_pinned {
                    return self.timers.stop(Timer::Watchdog);
                }

                let interval = session.ping_interval(self.config.yamux.keep_alive.unwrap_or_default());
                let overdue = session.last_received().saturating_add(interval).saturating_add(TICK);
                self.timers.set(Timer::Watchdog, overdue.max(self.now.saturating_add(TICK)));
            }
            _ => {
                watchdog.activate();
                self.timers.set(Timer::Watchdog, self.now.saturating_add(TICK));
            }
        }
    }

    /// Pings for output that only a pong can confirm, so that a later break does not report it as undelivered.
    ///
    /// The ping for silence does the same, but never comes if the connection stays busy or has no stream left.
    fn confirm_output(&mut self) {
        let (Phase::Open(streams), Some(reporting)) = (&mut self.phase, &mut self.reporting) else { return };
        let was_unconfirmed = mem::take(&mut reporting.watchdog.has_unconfirmed);
        if !streams.session.yamux().is_some_and(|session| session.can_confirm()) {
            return;
        }
        let outstanding = streams.outstanding_of_application();
        if outstanding != Outstanding::Unconfirmed {
            return;
        }

        if was_unconfirmed || streams.session.stream_count() == 0 {
            streams.session.ping_early();
        } else {
            reporting.watchdog.has_unconfirmed = true;
        }
    }

    pub(super) fn watchdog_timed_out(&mut self) {
        if self.probe_doubt() {
            return;
        }

        let is_in_doubt = self.is_in_doubt();
        let counts = self.counts();
        let is_alive = self.has_sign_of_life(counts);
        if is_alive {
            self.confirm_output();
        }

        let (Phase::Open(streams), Some(reporting)) = (&mut self.phase, &mut self.reporting) else { return };
        let watchdog = &mut reporting.watchdog;
        let session = &mut streams.session;
        let before = mem::replace(&mut watchdog.checked, counts);
        watchdog.state = State::Active;
        watchdog.has_pinged &= counts.traffic == before.traffic;
        watchdog.may_be_one_way &= counts.acks == before.acks;

        // An end that only receives must ask for acknowledgements, and on a slow line ahead of time.
        if let Mux::Quic(session) = session
            && counts.traffic != before.traffic
            && (!is_alive || session.status.rtt >= TICK)
        {
            session.probe();
        }

        if is_alive {
            watchdog.quiet_ticks = 0;
            // The pong can wait behind the data that shows the peer to be alive.
            watchdog.doubt = Doubt::None;
            let is_inside_record = self.records.is_inside_record();
            let is_confirmed = watchdog.has_pinged && !session.awaits_response(self.role);
            if !is_inside_record && (is_confirmed || session.stream_count() == 0) {
                watchdog.state = State::Idle;
                return self.wake_watchdog();
            }

            // The sender's ping waits behind its data, so it would take a slow line for a dead one.
            let is_bulk = is_inside_record || (counts.traffic != before.traffic && session.may_have_backlog());
            let is_busy = counts.sent.wrapping_sub(before.sent) >= BUSY_LEN;
            if let Some(session) = session.yamux_mut().filter(|_| is_bulk && !is_busy) {
                session.send_sign_of_life();
            }
        } else if watchdog.quiet_ticks < QUIET_TICKS {
            watchdog.quiet_ticks = watchdog.quiet_ticks.saturating_add(1);
            if watchdog.quiet_ticks == QUIET_TICKS {
                watchdog.has_pinged = true;
                session.ping_early();
            }
        } else {
            let has_backlog = counts.sent.wrapping_sub(watchdog.sent_when_idle) >= BACKLOG
                && session.yamux().is_some_and(|session| !session.takes_signs_of_life && session.may_have_backlog());
            let is_receiving =
                counts.traffic != before.traffic && counts.received.wrapping_sub(before.received) >= BUSY_LEN;
            watchdog.state = State::Silent(match () {
                () if is_in_doubt && watchdog.has_slept => Silence::AfterSleep,
                () if has_backlog => Silence::Backlogged,
                () if is_receiving => Silence::Unacknowledged,
                () => Silence::Unexplained,
            });
            watchdog.has_changed = true;
            return;
        }
        self.timers.set(Timer::Watchdog, self.now.saturating_add(TICK));
    }

    /// Whether the peer has given a sign of life since the last check.
    fn has_sign_of_life(&self, counts: Counts) -> bool {
        let Some(reporting) = &self.reporting else { return false };
        let Watchdog { checked, may_be_one_way, .. } = reporting.watchdog;
        let input = counts.input.wrapping_sub(checked.input);
        let min_input = if may_be_one_way && !self.records.is_inside_record() { BUSY_LEN } else { 1 };
        counts.acks != checked.acks || (self.quic_ref().is_none() && input >= min_input)
    }

    /// A number that changes with all input. Part of a record counts, but a datagram that can be forged does not.
    #[allow(clippy::cast_possible_truncation, reason = "it wraps around")]
    pub(super) fn input_count(&self) -> u32 {
        self.quic_ref().map_or(self.counters.bytes_received, |session| session.status.frames_received) as u32
    }

    #[allow(clippy::cast_possible_truncation, reason = "they wrap around")]
    fn counts(&self) -> Counts {
        let session = self.streams().map(|streams| &streams.session);
        Counts {
            input: self.input_count(),
            acks: session.map_or(0, Mux::acks),
            sent: self.counters.bytes_sent as u32,
            received: self.counters.bytes_received as u32,
            traffic: session.map_or(0, Mux::traffic),
        }
    }
}
