//! The state of a host that the kernel and the host's tokio runtime share.
//!
//! Tokio does not tell when it has work. But it passes the time until its next timer to `epoll_wait`, and writes to an
//! `eventfd` whenever that wait must end early. So a host needs no ticks, and costs nothing while it waits.

use std::{
    cell::RefCell,
    collections::BTreeMap,
    os::fd::RawFd,
    sync::{Arc, Mutex, OnceLock},
    task::{Context, Poll, Waker},
    time::Duration,
};

use super::threads::{Threads, is_blocking_thread, lock};
use crate::host::{self, Host};

/// After this many rounds of tasks without rest, [`BUSY_TIME`] passes. A task that yields until a deadline needs that.
const MAX_ROUNDS: u32 = 16;
const BUSY_TIME: Duration = Duration::from_millis(1);

/// The hosts that are up, by the `eventfd` of their runtime.
static ALIVE: Mutex<BTreeMap<RawFd, Arc<Life>>> = Mutex::new(BTreeMap::new());

thread_local! {
    static CURRENT: RefCell<Option<Arc<Life>>> = const { RefCell::new(None) };
}

/// A host from its start until it crashes.
pub(super) struct Life {
    pub(super) host: Arc<Host>,
    pub(super) threads: Threads,
    eventfd: OnceLock<RawFd>,
    state: Mutex<State>,
}

enum State {
    /// Tokio is not running. The waker belongs to the simulator's task that runs it, unless that is already scheduled.
    Asleep(Option<Waker>),
    /// Tokio runs its tasks. The waker makes it return.
    Running { rounds: u32, waker: Waker },
    /// Tokio is about to return, and needs to run again after this time.
    Parked(Option<Duration>),
}

impl Life {
    pub(super) fn new(host: Arc<Host>) -> Arc<Self> {
        let threads = Threads::new(host.runtime.clone());
        Arc::new(Self { host, threads, eventfd: OnceLock::new(), state: Mutex::new(State::Asleep(None)) })
    }

    pub(super) fn current() -> Option<Arc<Self>> {
        CURRENT.try_with(|current| current.borrow().clone()).ok().flatten()
    }

    pub(super) fn all() -> Vec<Arc<Self>> {
        lock(&ALIVE).values().cloned().collect()
    }

    pub(super) fn with_eventfd(fd: RawFd) -> Option<Arc<Self>> {
        lock(&ALIVE).get(&fd).cloned()
    }

    /// Makes this the current life until the guard is dropped.
    pub(super) fn enter(self: &Arc<Self>) -> Entered {
        Entered { previous: CURRENT.replace(Some(self.clone())), _host: self.host.enter() }
    }

    /// The first `eventfd` of a life is that of its runtime.
    pub(super) fn eventfd_created(self: Arc<Self>, fd: RawFd) {
        if self.eventfd.set(fd).is_ok() {
            lock(&ALIVE).insert(fd, self);
        }
    }

    pub(super) fn end(&self) {
        if let Some(fd) = self.eventfd.get() {
            lock(&ALIVE).remove(fd);
        }
    }

    /// Schedules the simulator's task that runs tokio and the threads.
    pub(super) fn wake(&self) {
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
