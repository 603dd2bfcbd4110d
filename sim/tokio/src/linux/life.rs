//! The state of a host that the kernel and the host's tokio runtime share.
//!
//! Tokio does not tell when its next timer is due, but passes that time to `epoll_wait` when it has no task left to run.
//! So a host needs no ticks.

use std::{
    cell::RefCell,
    sync::{Arc, Mutex},
    task::{Context, Poll, Waker},
    time::Duration,
};

use super::threads::{Threads, is_blocking_thread, lock};
use crate::host::{self, Host};

/// After this many rounds of tasks without rest, [`BUSY_TIME`] passes. A task that yields until a deadline needs that.
const MAX_ROUNDS: u32 = 16;
const BUSY_TIME: Duration = Duration::from_millis(1);

/// The hosts that are up, in the order of their start.
static ALIVE: Mutex<Vec<Arc<Life>>> = Mutex::new(Vec::new());

thread_local! {
    static CURRENT: RefCell<Option<Arc<Life>>> = const { RefCell::new(None) };
}

/// A host from its start until it crashes.
pub(super) struct Life {
    pub(super) host: Arc<Host>,
    pub(super) threads: Threads,
    state: Mutex<State>,
}

enum State {
    /// Tokio is not running. The waker belongs to the simulator's task that runs it, if that task needs waking.
    Asleep(Option<Waker>),
    /// Tokio runs its tasks. The waker makes it return.
    Running { rounds: u32, waker: Waker },
    /// Tokio is about to return, and needs to run again after this time.
    Parked(Option<Duration>),
}

impl Life {
    pub(super) fn begin(host: Arc<Host>) -> Arc<Self> {
        let threads = Threads::new(host.runtime.clone());
        let life = Arc::new(Self { host, threads, state: Mutex::new(State::Asleep(None)) });
        lock(&ALIVE).push(life.clone());
        life
    }

    pub(super) fn current() -> Option<Arc<Self>> {
        CURRENT.try_with(|current| current.borrow().clone()).ok().flatten()
    }

    pub(super) fn all() -> Vec<Arc<Self>> {
        lock(&ALIVE).clone()
    }

    /// Makes this the current life until the guard is dropped.
    pub(super) fn enter(self: &Arc<Self>) -> Entered {
        Entered { previous: CURRENT.replace(Some(self.clone())), _host: self.host.enter() }
    }

    pub(super) fn end(self: &Arc<Self>) {
        lock(&ALIVE).retain(|life| !Arc::ptr_eq(life, self));
    }

    /// Schedules the simulator's task that runs tokio and the threads.
    pub(super) fn wake(&self) {
        #[cfg(test)]
        if super::tests::ARE_WAKES_LOST.load(std::sync::atomic::Ordering::Relaxed) {
            return;
        }
        if let State::Asleep(waker) = &mut *lock(&self.state)
            && let Some(waker) = waker.take()
        {
            waker.wake();
        }
    }

    pub(super) fn sleep(&self, waker: &Waker) {
        *lock(&self.state) = State::Asleep(Some(waker.clone()));
    }

    /// Is the main future of tokio. It returns the time until tokio's next timer, once no task can run.
    pub(super) fn poll_parked(&self, cx: &Context<'_>) -> Poll<Option<Duration>> {
        let mut state = lock(&self.state);
        match *state {
            State::Asleep(_) => *state = State::Running { rounds: 0, waker: cx.waker().clone() },
            State::Running { .. } => {}
            State::Parked(timeout) => return Poll::Ready(timeout),
        }
        Poll::Pending
    }

    /// Handles a call of `epoll_wait`. Returns false if the caller is not this host's runtime.
    pub(super) fn tokio_parks(&self, mut timeout: Option<Duration>) -> bool {
        if is_blocking_thread() {
            return false;
        }
        let mut state = lock(&self.state);
        let State::Running { rounds, waker } = &mut *state else { return false };
        if timeout == Some(Duration::ZERO) {
            *rounds += 1;
            if *rounds < MAX_ROUNDS {
                return true;
            }
            timeout = Some(BUSY_TIME);
        }
        waker.wake_by_ref();
        *state = State::Parked(timeout);
        true
    }

    /// See [`Threads::wait`].
    pub(super) fn wait(&self, futex: Option<usize>, timeout: Option<Duration>) -> Option<bool> {
        if !is_blocking_thread() {
            // The threads run during this wait, and can get new deadlines.
            self.wake();
        }
        self.threads.wait(futex, timeout)
    }

    /// See [`Threads::wake`].
    pub(super) fn wake_threads(&self, futex: usize, count: usize) -> usize {
        let woken = self.threads.wake(futex, count);
        if woken > 0 {
            self.wake();
        }
        woken
    }
}

pub(super) struct Entered {
    previous: Option<Arc<Life>>,
    _host: host::Entered,
}

impl Drop for Entered {
    fn drop(&mut self) {
        CURRENT.set(self.previous.take());
    }
}
