//! The clocks of a host.

use std::{
    cell::Cell,
    sync::{
        Arc, Mutex, PoisonError,
        atomic::{AtomicBool, Ordering},
    },
    task::Waker,
    time::Duration,
};

use septa_core::Instant;

use crate::{
    event::Event,
    ids::{HostId, NO_HOST},
    plan::FaultKind,
    rng::LazyRng,
    schedule::{Alarm, AlarmId, Schedule},
    sink::Sink,
};

const MILLION: u128 = 1_000_000;

/// The local time of a host. It equals true time until a fault changes it.
pub(crate) struct Clock {
    schedule: Arc<Schedule>,
    sink: Arc<Sink>,
    host: HostId,
    /// No pause or drift has struck it. Programs read the time often, and such a clock needs no lock for that.
    is_true: AtomicBool,
    state: Mutex<State>,
}

struct State {
    rng: LazyRng,
    /// The true time and the local time of the last change of rate.
    since: (Instant, Instant),
    rate: Rate,
    /// The number of active pauses.
    pauses: u32,
    /// The true time at which the clock stopped. After the pause, the time at which that ended.
    paused_at: Instant,
    /// Set once the host has slept.
    sleep: Option<Box<Sleep>>,
    /// The sum of all active drifts, in parts per million.
    ppm: i64,
    /// The offset of the wall clock, in seconds.
    calendar: i64,
    /// The maximum delay of alarms, for each active fault.
    lateness: Vec<Duration>,
    /// `None` until the first fault.
    unseen: Option<Box<Unseen>>,
}

/// The sleeps of a host, in which only its wall clock advances.
struct Sleep {
    /// The number of active ones.
    count: u32,
    /// The true time at which the first of those began.
    since: Instant,
    /// The length of those that have ended.
    total: Duration,
}

/// Faults whose effect no task has observed yet.
#[derive(Default)]
struct Unseen {
    /// The fault ID and the true start time of each active pause.
    pauses: Vec<(u64, Instant)>,
    /// The number of calendar jumps, and their sum in seconds.
    jumps: (u64, i64),
    /// The fault ID and the true start time of each drift.
    drifts: Vec<(u64, Instant)>,
    /// The clock gained or lost time before the last change of rate.
    has_drifted: bool,
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Rate {
    True,
    Paused,
    /// The speed in millionths of true time. Only 64 bits, because each host has a clock.
    Millionths(u64),
}

impl Clock {
    pub(crate) fn new(schedule: Arc<Schedule>, sink: Arc<Sink>, host: HostId, rng: LazyRng) -> Self {
        let state = State {
            rng,
            since: (Instant::EPOCH, Instant::EPOCH),
            rate: Rate::True,
            pauses: 0,
            paused_at: Instant::EPOCH,
            sleep: None,
            ppm: 0,
            calendar: 0,
            lateness: Vec::new(),
            unseen: None,
        };
        Self { schedule, sink, host, is_true: AtomicBool::new(true), state: Mutex::new(state) }
    }

    pub(crate) fn schedule(&self) -> &Schedule {
        &self.schedule
    }

    /// Counts an expired timer, unless it is one of the simulator's own.
    pub(crate) fn count_timer(&self) {
        if self.host != NO_HOST {
            self.sink.emit(Event::TimerExpired);
        }
    }

    /// Returns the local time, and counts the faults that made it wrong.
    pub(crate) fn now(&self) -> Instant {
        let now = self.schedule.now();
        if self.is_true.load(Ordering::Relaxed) {
            return now;
        }
        let (shown, seen) = self.lock(|state| (state.shown_at(now), state.see(now)));
        self.count(seen);
        shown
    }

    /// Returns the time since 1970 on the host's wall clock.
    pub(crate) fn unix_time(&self) -> Duration {
        let ran = self.now().saturating_duration_since(Instant::EPOCH).saturating_add(self.schedule.date());
        let (ahead, slept, jumps) = self.lock(|state| {
            let jumps = state.unseen.as_mut().map(|unseen| std::mem::take(&mut unseen.jumps));
            (
                state.calendar,
                state.sleep.as_ref().map_or(Duration::ZERO, |sleep| sleep.total),
                jumps.unwrap_or_default(),
            )
        });
        let ran = ran.saturating_add(slept);
        // Jumps that cancel out between two readings have no effect.
        if jumps.1 != 0 {
            (0..jumps.0).for_each(|_| self.sink.fired(FaultKind::CalendarJump, self.host));
        }
        let by = Duration::from_secs(ahead.unsigned_abs());
        if ahead < 0 { ran.saturating_sub(by) } else { ran.saturating_add(by) }
    }

    fn count(&self, seen: Seen) {
        (0..seen.pauses).for_each(|_| self.sink.fired(FaultKind::ClockPause, self.host));
        (0..seen.drifts).for_each(|_| self.sink.fired(FaultKind::ClockDrift, self.host));
    }

    /// Stops the clock until [`resume`](Self::resume) was called for every pause.
    pub(crate) fn pause(&self, fault: u64) {
        self.set(|state, now| {
            if state.pauses == 0 {
                state.paused_at = now;
            }
            state.pauses += 1;
            state.unseen().pauses.push((fault, now));
        });
    }

    /// Ends a pause. After the last one, the clock jumps ahead by the time that it missed.
    pub(crate) fn resume(&self, fault: u64) {
        self.set(|state, now| {
            state.pauses = state.pauses.saturating_sub(1);
            // A pause of zero length has no effect.
            state.unseen().pauses.retain(|pause| *pause != (fault, now));
            if state.pauses == 0 {
                let missed = now.saturating_duration_since(state.paused_at);
                state.since.1 = state.since.1.saturating_add(missed);
                state.paused_at = now;
            }
        });
    }

    /// Stops the clock until [`wake`](Self::wake) was called for every sleep.
    pub(crate) fn suspend(&self) {
        self.set(|state, now| {
            let sleep =
                state.sleep.get_or_insert_with(|| Box::new(Sleep { count: 0, since: now, total: Duration::ZERO }));
            if sleep.count == 0 {
                sleep.since = now;
            }
            sleep.count += 1;
        });
    }

    /// Ends a sleep. After the last one, only the wall clock jumps ahead.
    pub(crate) fn wake(&self) {
        self.set(|state, now| {
            let Some(sleep) = &mut state.sleep else { return };
            sleep.count -= 1;
            if sleep.count == 0 {
                sleep.total += now.saturating_duration_since(sleep.since);
            }
        });
    }

    /// Whether the clock has stood still at any true time after `start`.
    pub(crate) fn was_paused_after(&self, start: Instant) -> bool {
        self.lock(|state| state.pauses > 0 || state.paused_at > start)
    }

    /// Changes the speed by `ppm` parts per million.
    pub(crate) fn drift(&self, fault: u64, ppm: i32) {
        self.set(|state, now| {
            state.ppm = state.ppm.saturating_add(ppm.into());
            if ppm != 0 {
                state.unseen().drifts.push((fault, now));
            }
        });
    }

    /// Ends a [`drift`](Self::drift). The clock keeps the time that it gained or lost.
    pub(crate) fn stop_drift(&self, fault: u64, ppm: i32) {
        self.set(|state, now| {
            state.ppm = state.ppm.saturating_sub(ppm.into());
            state.unseen().drifts.retain(|drift| *drift != (fault, now));
        });
    }

    /// Moves the wall clock. Zero seconds do not count as a jump.
    pub(crate) fn jump(&self, seconds: i64) {
        if seconds == 0 {
            return;
        }
        self.lock(|state| {
            state.calendar = state.calendar.saturating_add(seconds);
            let (count, sum) = &mut state.unseen().jumps;
            (*count, *sum) = (*count + 1, sum.saturating_add(seconds));
        });
    }

    /// Delays each new alarm by a random time of at most `by`.
    pub(crate) fn start_lateness(&self, by: Duration) {
        self.lock(|state| state.lateness.push(by));
    }

    /// Ends a [`start_lateness`](Self::start_lateness). After the last one, pending alarms lose their delay too.
    pub(crate) fn stop_lateness(&self, by: Duration) {
        let (since, rate, is_over) = self.lock(|state| {
            if let Some(place) = state.lateness.iter().position(|other| *other == by) {
                state.lateness.remove(place);
            }
            (state.since, state.rate, state.lateness.is_empty())
        });
        if is_over {
            self.schedule.hurry_alarms(self.host, |deadline| true_time(since, rate, deadline));
        }
    }

    fn set(&self, change: impl FnOnce(&mut State, Instant)) {
        self.is_true.store(false, Ordering::Relaxed);
        let now = self.schedule.now();
        let (since, rate, was_paused) = self.lock(|state| {
            let was_paused = state.pauses > 0;
            let is_drifting = state.is_drifting(now);
            state.unseen().has_drifted |= is_drifting;
            state.since = (now, state.shown_at(now));
            change(state, now);
            state.rate = state.rate();
            (state.since, state.rate, was_paused && state.pauses == 0)
        });
        let is_overdue = Cell::new(false);
        self.schedule.move_alarms(self.host, |deadline| {
            is_overdue.set(is_overdue.get() || deadline < since.1);
            true_time(since, rate, deadline)
        });
        if was_paused {
            // Later readings cannot show the pause, so it only counts if it delayed an alarm.
            let unseen = self.lock(|state| std::mem::take(&mut state.unseen().pauses));
            let pauses = if is_overdue.get() { unseen.len() } else { 0 };
            self.count(Seen { pauses, drifts: 0 });
        }
    }

    pub(crate) fn set_alarm(&self, deadline: Instant, waker: Waker) -> AlarmId {
        let (at, late) = self.lock(|state| {
            let late = state.draw_lateness();
            (true_time(state.since, state.rate, deadline), late)
        });
        let alarm = Alarm { waker, host: self.host, deadline, is_late: !late.is_zero() };
        self.schedule.set(at.map(|at| at.saturating_add(late)), alarm)
    }

    fn lock<T>(&self, f: impl FnOnce(&mut State) -> T) -> T {
        f(&mut self.state.lock().unwrap_or_else(PoisonError::into_inner))
    }
}

/// The number of faults of each kind whose effect was observed.
#[derive(Default)]
struct Seen {
    pauses: usize,
    drifts: usize,
}

impl State {
    /// Takes the faults that a reading at `now` observes.
    fn see(&mut self, now: Instant) -> Seen {
        let mut seen = Seen::default();
        let is_drifting = self.is_drifting(now);
        let Some(unseen) = &mut self.unseen else { return seen };
        if !unseen.pauses.is_empty() {
            let before = unseen.pauses.len();
            unseen.pauses.retain(|(_, began)| *began >= now);
            seen.pauses = before - unseen.pauses.len();
        }
        if !unseen.drifts.is_empty() && (unseen.has_drifted || is_drifting) {
            let before = unseen.drifts.len();
            unseen.drifts.retain(|(_, began)| *began >= now);
            seen.drifts = before - unseen.drifts.len();
        }
        unseen.has_drifted &= !unseen.drifts.is_empty();
        seen
    }

    fn unseen(&mut self) -> &mut Unseen {
        self.unseen.get_or_insert_default()
    }

    /// Whether the clock has gained or lost time at its current rate.
    fn is_drifting(&self, now: Instant) -> bool {
        let passed = now.saturating_duration_since(self.since.0);
        matches!(self.rate, Rate::Millionths(_)) && self.shown_at(now) != self.since.1.saturating_add(passed)
    }

    fn rate(&self) -> Rate {
        let sleeps = self.sleep.as_ref().map_or(0, |sleep| sleep.count);
        match (self.pauses + sleeps, self.ppm) {
            (0, 0) => Rate::True,
            // Drift never reverses a clock, and slows it by a factor of 1,000 at most.
            (0, ppm) => Rate::Millionths(u64::try_from(ppm.saturating_add(1_000_000)).unwrap_or(0).max(1_000)),
            _ => Rate::Paused,
        }
    }

    /// Returns the local time at a true time, which must not precede the last change of rate.
    fn shown_at(&self, now: Instant) -> Instant {
        let passed = now.saturating_duration_since(self.since.0);
        match self.rate {
            Rate::True => self.since.1.saturating_add(passed),
            Rate::Paused => self.since.1,
            Rate::Millionths(rate) => {
                self.since.1.saturating_add(nanos(passed.as_nanos().saturating_mul(rate.into()) / MILLION))
            }
        }
    }

    fn draw_lateness(&mut self) -> Duration {
        match self.lateness.iter().max().map_or(0, Duration::as_nanos) {
            0 => Duration::ZERO,
            most => nanos(u128::from(self.rng.next_u64()) % (most + 1)),
        }
    }
}

/// The first true time at which a clock shows `deadline`, if it ever does at this rate.
fn true_time(since: (Instant, Instant), rate: Rate, deadline: Instant) -> Option<Instant> {
    let left = deadline.saturating_duration_since(since.1);
    let takes = match rate {
        Rate::True => left,
        Rate::Paused if left.is_zero() => left,
        Rate::Paused => return None,
        Rate::Millionths(rate) => nanos((left.as_nanos().saturating_mul(MILLION)).div_ceil(rate.into())),
    };
    Some(since.0.saturating_add(takes))
}

fn nanos(nanos: u128) -> Duration {
    Duration::from_nanos(u64::try_from(nanos).unwrap_or(u64::MAX))
}
