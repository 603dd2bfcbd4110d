//! Makes a loop of calls that are always ready yield, so that it cannot starve the node's tasks.

use std::{
    future::poll_fn,
    pin::pin,
    sync::atomic::{AtomicU32, AtomicU64, Ordering::Relaxed},
    task::{Context, Poll, ready},
    time::Duration,
};

use septa_core::Instant;

use crate::runtime::Runtime;

/// How long a loop can run before it yields. A limit on calls alone would cut the batches of a fast loop short.
const TIME_SLICE: Duration = Duration::from_millis(5);
/// Calls for each reading of the clock, which costs about as much as a small message. The first begins the slice.
const CALLS_PER_CHECK: u32 = 16;

/// Measures a run of calls. Threads that race can lose a count, which only moves a yield.
#[derive(Debug, Default)]
pub(crate) struct Budget {
    calls: AtomicU32,
    /// The start of the slice, in nanoseconds.
    since: AtomicU64,
}

impl Budget {
    /// Begins a new run, because other tasks have had a turn.
    #[inline]
    pub(crate) fn reset(&self) {
        self.calls.store(0, Relaxed);
    }

    /// Counts a call. If its task has to yield first, this wakes it and returns `Pending`.
    #[inline]
    pub(crate) fn poll_proceed(&self, runtime: &dyn Runtime, cx: &Context<'_>) -> Poll<()> {
        let calls = self.calls.load(Relaxed).wrapping_add(1);
        self.calls.store(calls, Relaxed);
        if calls.is_multiple_of(CALLS_PER_CHECK) { self.check(calls, runtime.now(), cx) } else { Poll::Ready(()) }
    }

    /// Calls `poll`, unless the task has to yield first.
    #[inline]
    pub(crate) fn poll<T>(
        &self,
        runtime: &dyn Runtime,
        cx: &mut Context<'_>,
        poll: impl FnOnce(&mut Context<'_>) -> Poll<T>,
    ) -> Poll<T> {
        ready!(self.poll_proceed(runtime, cx));
        let polled = poll(cx);
        if polled.is_pending() {
            self.reset();
        }
        polled
    }

    /// Awaits `future`. A yield comes before it is polled, so it stays cancel safe.
    pub(crate) async fn run<F: Future>(&self, runtime: &dyn Runtime, future: F) -> F::Output {
        let mut future = pin!(future);
        poll_fn(|cx| self.poll(runtime, cx, |cx| future.as_mut().poll(cx))).await
    }

    fn check(&self, calls: u32, now: Instant, cx: &Context<'_>) -> Poll<()> {
        if calls == CALLS_PER_CHECK {
            self.since.store(now.as_nanos(), Relaxed);
        }
        let end = Instant::from_nanos(self.since.load(Relaxed)).saturating_add(TIME_SLICE);
        // A no-op waker has no data. Its caller, such as `now_or_never`, would take a yield for an empty queue.
        if now < end || cx.waker().data().is_null() {
            return Poll::Ready(());
        }

        self.reset();
        cx.waker().wake_by_ref();
        Poll::Pending
    }
}
