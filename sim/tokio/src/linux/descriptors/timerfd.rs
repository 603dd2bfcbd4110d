//! A timer that an event loop can watch. It follows the monotonic clock, so a later step of the wall clock is ignored.

use std::{
    sync::{Arc, Mutex},
    task::{Context, Waker},
    time::Duration,
};

use septa_core::Instant;
use septa_driver::runtime::Timer;
use septa_sim_libc::{Answer, Clock, Errno, TimerSetting, c};

use super::{
    blocking::WOULD_BLOCK,
    object::Object,
    wait_queue::{Events, READABLE, WaitQueue},
};
use crate::platform::{life::Life, threads::lock};

pub(super) struct TimerFd {
    pub(super) clock: Clock,
    life: Arc<Life>,
    state: Mutex<State>,
    queue: WaitQueue,
    waker: Waker,
}

struct State {
    /// The first expiry that has not been read.
    deadline: Option<Instant>,
    interval: Duration,
    timer: Box<dyn Timer>,
}

impl State {
    /// Returns the number of unread expiries, and the next one after `now`.
    fn expiries(&self, now: Instant) -> (u64, Option<Instant>) {
        let Some(first) = self.deadline.filter(|deadline| *deadline <= now) else { return (0, self.deadline) };
        if self.interval.is_zero() {
            return (1, None);
        }
        let late = now.saturating_duration_since(first).as_nanos();
        let interval = self.interval.as_nanos();
        let since_last = Duration::from_nanos((late % interval) as u64);
        (1 + (late / interval) as u64, Some(now.saturating_add(self.interval - since_last)))
    }
}

impl TimerFd {
    pub(super) fn new(life: Arc<Life>, clock: Clock) -> Self {
        let state = State { deadline: None, interval: Duration::ZERO, timer: life.host.runtime.timer() };
        let queue = WaitQueue::default();
        Self { clock, life, state: Mutex::new(state), waker: queue.waker(READABLE), queue }
    }

    pub(super) fn setting(&self) -> TimerSetting {
        let now = self.life.threads.now();
        let state = lock(&self.state);
        let (_, next) = state.expiries(now);
        TimerSetting { value: next.unwrap_or(now).saturating_duration_since(now), interval: state.interval }
    }

    pub(super) fn set(&self, setting: TimerSetting, elapsed: Duration) {
        let deadline = self.life.threads.now().saturating_add(setting.value.saturating_sub(elapsed));
        lock(&self.state).interval = setting.interval;
        self.arm((!setting.value.is_zero()).then_some(deadline));
    }

    fn arm(&self, deadline: Option<Instant>) {
        let mut state = lock(&self.state);
        state.deadline = deadline;
        state.timer.reset(deadline);
        if state.timer.poll_expired(&mut Context::from_waker(&self.waker)).is_ready() {
            self.queue.notify(READABLE);
        }
    }
}

impl Object for TimerFd {
    fn describe(&self) -> String {
        "a timerfd".to_owned()
    }

    fn read(&self, buffer: &mut [u8]) -> Answer {
        let out = buffer.first_chunk_mut().ok_or(Errno(c::EINVAL))?;
        let (count, next) = lock(&self.state).expiries(self.life.threads.now());
        self.arm(next);
        if count == 0 {
            return Err(WOULD_BLOCK);
        }
        *out = count.to_ne_bytes();
        Ok(out.len())
    }

    fn readiness(&self) -> Events {
        let deadline = lock(&self.state).deadline;
        if deadline.is_some_and(|deadline| deadline <= self.life.threads.now()) {
            return READABLE;
        }
        // A fault of the host's clock can ring the alarm early.
        self.arm(deadline);
        0
    }

    fn wait_queue(&self) -> Option<&WaitQueue> {
        Some(&self.queue)
    }

    fn abandon(&self) {
        self.arm(None);
    }
}
