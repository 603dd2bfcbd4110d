//! Notices that the machine has slept. The runtime's clock usually stands still then, while the calendar goes on.

use std::{
    sync::atomic::{AtomicI64, Ordering},
    task::Context,
    time::Duration,
};

use septa_core::Instant;

use crate::runtime::{BoxFuture, Runtime};

/// The calendar must gain more seconds than this. A smaller step is usually a correction, and peers outlast it.
const MIN_SLEEP_SECS: i64 = 10;

/// The seconds by which the calendar was ahead of the clock when they were last compared.
pub(crate) struct Lead(AtomicI64);

impl Lead {
    pub(crate) fn new(runtime: &dyn Runtime) -> Self {
        Self(AtomicI64::new(lead(runtime, runtime.now())))
    }

    /// Whether the machine has slept, and [`check`](Self::check) has not handled that yet.
    pub(crate) fn has_slept(&self, runtime: &dyn Runtime, now: Instant) -> bool {
        lead(runtime, now) - self.0.load(Ordering::Acquire) > MIN_SLEEP_SECS
    }

    /// Calls `wake` if the machine has slept since the last check.
    pub(crate) fn check(&self, runtime: &dyn Runtime, now: Instant, wake: impl FnOnce()) {
        let lead = lead(runtime, now);
        if lead - self.0.load(Ordering::Acquire) > MIN_SLEEP_SECS {
            wake();
        }
        self.0.store(lead, Ordering::Release);
    }
}

fn lead(runtime: &dyn Runtime, now: Instant) -> i64 {
    let secs = |time: Duration| i64::try_from(time.as_secs()).unwrap_or(i64::MAX);
    secs(runtime.unix_time()) - secs(now - Instant::EPOCH)
}

/// Wakes a task as often as the interfaces are listed, for a node that does not list them.
#[derive(Default)]
pub(crate) struct Ticker(Option<BoxFuture<'static, ()>>);

impl Ticker {
    pub(crate) fn poll(&mut self, cx: &mut Context<'_>, runtime: &dyn Runtime, is_needed: bool) {
        if !is_needed {
            self.0 = None;
            return;
        }
        while self.0.get_or_insert_with(|| runtime.interfaces_changed()).as_mut().poll(cx).is_ready() {
            self.0 = None;
        }
    }
}
