//! The threads of `spawn_blocking`. One thread of the process runs at a time, until it blocks, so their order is fixed.
//!
//! They never end. After a crash of their host they stay blocked, as the threads of a killed process do nothing more.

use std::{
    cell::OnceCell,
    sync::{
        Arc, Condvar, Mutex, MutexGuard, PoisonError,
        atomic::{AtomicBool, AtomicU64, Ordering},
    },
    thread,
    time::Duration,
};

use septa_core::Instant;
use septa_driver::Runtime;
use septa_sim_libc::set_kernel;

/// A wait of this length counts as one without a timeout. Idle threads wait longer for more work.
pub(super) const FOREVER: Duration = Duration::from_secs(100 * 365 * 86_400);

const NAME_PREFIX: &str = "blocking-";

thread_local! {
    static THIS_THREAD: OnceCell<Arc<Thread>> = const { OnceCell::new() };
}

/// Runs `work` with the real operating system.
pub(super) fn with_real_kernel<T>(work: impl FnOnce() -> T) -> T {
    let simulated = set_kernel(None);
    let result = work();
    set_kernel(simulated);
    result
}

pub(super) fn is_blocking_thread() -> bool {
    THIS_THREAD.with(|this| this.get().is_some())
}

/// The threads of one life of a host. Their locks are real, so the methods need the [real kernel](with_real_kernel).
pub(super) struct Threads {
    runtime: Arc<dyn Runtime>,
    all: Mutex<Vec<Arc<Thread>>>,
    /// The next thread that is started belongs to tokio.
    is_one_expected: AtomicBool,
    /// The end of the last sleep in a task, in nanoseconds. Virtual time cannot pass within a step, so the host's system
    /// clocks run ahead to that time, and then stand until it has come.
    busy_until: AtomicU64,
}

impl Threads {
    pub(super) fn new(runtime: Arc<dyn Runtime>) -> Self {
        Self { runtime, all: Mutex::default(), is_one_expected: AtomicBool::new(false), busy_until: AtomicU64::new(0) }
    }

    /// Returns the time of the host's monotonic system clock.
    pub(super) fn now(&self) -> Instant {
        self.runtime.now().max(Instant::from_nanos(self.busy_until.load(Ordering::Relaxed)))
    }

    /// Returns that time, and the host's time since 1970.
    pub(super) fn clocks(&self) -> (Instant, Duration) {
        let now = self.now();
        (now, self.runtime.unix_time() + now.saturating_duration_since(self.runtime.now()))
    }

    /// Adds a thread that tokio is about to start, and returns its name.
    pub(super) fn expect_one(&self) -> String {
        self.is_one_expected.store(true, Ordering::Relaxed);
        let mut all = lock(&self.all);
        all.push(Arc::new(Thread { state: Mutex::new(State::Woken), changed: Condvar::new() }));
        format!("{NAME_PREFIX}{}", all.len() - 1)
    }

    pub(super) fn take_expected(&self) -> bool {
        self.is_one_expected.swap(false, Ordering::Relaxed)
    }

    /// Holds a new thread until its first turn.
    pub(super) fn arrive(&self) {
        let index = thread::current().name().and_then(|name| name.strip_prefix(NAME_PREFIX)?.parse::<usize>().ok());
        let thread = lock(&self.all)[index.expect("`expect_one` has named the thread")].clone();
        THIS_THREAD.with(|this| this.get_or_init(|| thread).wait_for_turn());
    }

    /// Gives a turn to each thread that can continue. Returns false if there was none.
    pub(super) fn run(&self) -> bool {
        let mut has_run = false;
        let all = lock(&self.all).clone();
        for thread in all {
            has_run |= thread.run_if_due(self.now());
        }
        has_run
    }

    /// Returns when a thread can continue without being woken.
    pub(super) fn next_deadline(&self) -> Option<Instant> {
        let deadline_of = |thread: &Arc<Thread>| match *lock(&thread.state) {
            State::Blocked { deadline, .. } => deadline,
            State::Woken | State::Running { .. } => Some(self.now()),
        };
        lock(&self.all).iter().filter_map(deadline_of).min()
    }

    /// Blocks the calling thread. Returns whether it was woken, or `None` if the whole host would wait forever.
    pub(super) fn wait(&self, futex: Option<usize>, timeout: Option<Duration>) -> Option<bool> {
        let deadline = timeout.filter(|timeout| *timeout < FOREVER).map(|timeout| self.now().saturating_add(timeout));
        match THIS_THREAD.with(|this| this.get().cloned()) {
            Some(thread) => Some(thread.block(futex, deadline)),
            None => self.wait_in_task(futex.is_some(), deadline),
        }
    }

    /// A task blocks the thread of the simulation, so only the host's other threads can continue meanwhile.
    fn wait_in_task(&self, can_be_woken: bool, deadline: Option<Instant>) -> Option<bool> {
        loop {
            // The user of a futex expects spurious wakes, and checks its condition again.
            if self.run() && can_be_woken {
                return Some(true);
            }
            if deadline.is_some_and(|deadline| deadline <= self.now()) {
                return Some(false);
            }
            let next = deadline.into_iter().chain(self.next_deadline()).min()?;
            self.busy_until.fetch_max(next.as_nanos(), Ordering::Relaxed);
        }
    }

    /// Wakes up to `count` threads that wait for a futex, and returns their number.
    pub(super) fn wake(&self, address: usize, count: usize) -> usize {
        let mut woken = 0;
        for thread in lock(&self.all).iter() {
            let mut state = lock(&thread.state);
            if woken < count && matches!(*state, State::Blocked { futex, .. } if futex == Some(address)) {
                *state = State::Woken;
                woken += 1;
            }
        }
        woken
    }
}

/// A channel could not pass the turn: it parks its thread, and the program may be in the middle of doing that.
struct Thread {
    state: Mutex<State>,
    changed: Condvar,
}

enum State {
    Blocked { futex: Option<usize>, deadline: Option<Instant> },
    Woken,
    Running { was_woken: bool },
}

impl Thread {
    fn run_if_due(&self, now: Instant) -> bool {
        let mut state = lock(&self.state);
        *state = match *state {
            State::Woken => State::Running { was_woken: true },
            State::Blocked { deadline: Some(deadline), .. } if deadline <= now => State::Running { was_woken: false },
            _ => return false,
        };
        self.changed.notify_all();
        drop(self.changed.wait_while(state, |state| matches!(state, State::Running { .. })));
        true
    }

    /// Ends this thread's turn, and waits for the next. Returns true if the thread was woken.
    fn block(&self, futex: Option<usize>, deadline: Option<Instant>) -> bool {
        *lock(&self.state) = State::Blocked { futex, deadline };
        self.changed.notify_all();
        self.wait_for_turn()
    }

    fn wait_for_turn(&self) -> bool {
        let mut state = lock(&self.state);
        loop {
            if let State::Running { was_woken } = *state {
                return was_woken;
            }
            state = self.changed.wait(state).unwrap_or_else(PoisonError::into_inner);
        }
    }
}

pub(super) fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}
