//! Makes a blocking call out of one that reports `EAGAIN`.

use std::{
    sync::{
        Arc, Weak,
        atomic::{AtomicBool, Ordering},
    },
    task::Wake,
    time::Duration,
};

use septa_sim_libc::{Answer, Errno, c};

use super::wait_queue::{Events, WaitQueue};
use crate::platform::{life::Life, refusal::refuse, threads::is_blocking_thread};

pub(super) const WOULD_BLOCK: Errno = Errno(c::EAGAIN);

/// Repeats `attempt` after each notification, until it has another result than `EAGAIN` or the timeout has passed.
///
/// A task that would have to wait for an object fails the run, since no other host could run meanwhile.
pub(crate) fn block_on<T>(
    call: &'static str,
    queues: &[(&WaitQueue, Events)],
    timeout: Option<Duration>,
    mut attempt: impl FnMut() -> Answer<T>,
) -> Answer<T> {
    let first = attempt();
    if !matches!(first, Err(WOULD_BLOCK)) {
        return first;
    }
    if timeout == Some(Duration::ZERO) {
        // An event loop polls like this while it has other work, which must not stop the clock or the other threads.
        if let Some(life) = Life::current().filter(|_| is_blocking_thread()) {
            life.yield_now();
        }
        return first;
    }
    let Some(life) = Life::current().filter(|_| is_blocking_thread() || queues.is_empty()) else {
        let remedy = "Use the async form of the call, or `spawn_blocking`, or make the program a `Test::process`";
        return Err(refuse(&format!("made a blocking call of `{call}` within a task. {remedy}")));
    };

    let deadline = timeout.map(|timeout| life.threads.now().saturating_add(timeout));
    let sleeper = Arc::new(Sleeper { life: Arc::downgrade(&life), is_notified: AtomicBool::new(false) });
    let _subscriptions =
        Vec::from_iter(queues.iter().map(|(queue, events)| queue.subscribe(*events, sleeper.clone().into())));
    loop {
        let result = attempt();
        let rest = deadline.map(|deadline| deadline.saturating_duration_since(life.threads.now()));
        if !matches!(result, Err(WOULD_BLOCK)) || rest == Some(Duration::ZERO) {
            return result;
        }
        // An attempt can notify its own queue, while this thread does not wait yet.
        let rest = if sleeper.is_notified.load(Ordering::Relaxed) { Some(Duration::ZERO) } else { rest };
        if life.wait_in(call, Some(sleeper.address()), rest).is_none() {
            return Err(refuse(&format!("called `{call}` within a task, with nothing to wait for. Await `pending()`")));
        }
        sleeper.is_notified.store(false, Ordering::Relaxed);
    }
}

/// Returns the result of `poll` or `epoll_wait`, for which a timeout is no error.
pub(super) fn count_or_zero(answer: Answer) -> Answer {
    if answer == Err(WOULD_BLOCK) { Ok(0) } else { answer }
}

/// A blocked thread. It waits for its own address, as for a futex.
struct Sleeper {
    life: Weak<Life>,
    is_notified: AtomicBool,
}

impl Sleeper {
    fn address(self: &Arc<Self>) -> usize {
        Arc::as_ptr(self).addr()
    }
}

impl Wake for Sleeper {
    fn wake(self: Arc<Self>) {
        if !self.is_notified.swap(true, Ordering::Relaxed)
            && let Some(life) = self.life.upgrade()
        {
            life.wake_threads(self.address(), 1);
        }
    }
}
