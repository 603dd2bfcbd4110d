//! Turns the events of mio and the passing of time into wake-ups.

use std::{
    collections::BTreeMap,
    io,
    sync::{
        Arc, Mutex, MutexGuard, PoisonError,
        atomic::{AtomicU64, Ordering},
    },
    task::{Context, Poll, Waker},
};

use mio::{Events, Interest, Registry, Token, event::Source};
use septa_core::Instant;

use crate::runtime::Timer;

/// The token of the `mio::Waker`. Those of sockets count from 0.
pub(super) const WAKER: Token = Token(usize::MAX);

/// The sockets and timers that wait. Only the thread of the loop uses it, so no event falls between a call and its wait.
pub(super) struct Reactor {
    registry: Registry,
    /// The time of the latest call of the loop, in nanoseconds.
    now: AtomicU64,
    waiting: Mutex<Waiting>,
}

#[derive(Default)]
struct Waiting {
    /// By token and [`Direction`]. A late event for a token that is used again costs one idle turn.
    sockets: Vec<[Option<Waker>; 2]>,
    free: Vec<Token>,
    /// By deadline and the number of the timer.
    timers: BTreeMap<(Instant, u64), Waker>,
    last_timer: u64,
}

#[derive(Clone, Copy)]
pub(super) enum Direction {
    Read,
    Write,
}

/// A socket whose readiness the reactor gets.
pub(super) struct Registered<S> {
    pub(super) socket: S,
    token: Token,
    reactor: Arc<Reactor>,
}

struct ReactorTimer {
    reactor: Arc<Reactor>,
    number: u64,
    deadline: Option<Instant>,
}

impl Reactor {
    pub(super) fn new(registry: Registry) -> Self {
        Self { registry, now: AtomicU64::new(0), waiting: Mutex::default() }
    }

    pub(super) fn now(&self) -> Instant {
        Instant::from_nanos(self.now.load(Ordering::Relaxed))
    }

    pub(super) fn set_now(&self, now: Instant) {
        self.now.store(now.max(self.now()).as_nanos(), Ordering::Relaxed);
    }

    pub(super) fn register<S: Source>(self: &Arc<Self>, socket: S, interest: Interest) -> io::Result<Registered<S>> {
        let mut waiting = self.lock();
        let token = waiting.free.pop().unwrap_or(Token(waiting.sockets.len()));
        if token.0 == waiting.sockets.len() {
            waiting.sockets.push([None, None]);
        }
        drop(waiting);

        let mut registered = Registered { socket, token, reactor: self.clone() };
        self.registry.register(&mut registered.socket, token, interest)?;
        Ok(registered)
    }

    pub(super) fn timer(self: &Arc<Self>) -> Box<dyn Timer> {
        let mut waiting = self.lock();
        waiting.last_timer += 1;
        Box::new(ReactorTimer { reactor: self.clone(), number: waiting.last_timer, deadline: None })
    }

    /// Returns the earliest deadline of the timers.
    pub(super) fn deadline(&self) -> Option<Instant> {
        self.lock().timers.keys().next().map(|(deadline, _)| *deadline)
    }

    /// Wakes the sockets of `events`, and the timers that are due.
    pub(super) fn dispatch(&self, events: &Events) {
        let mut waiting = self.lock();
        for event in events {
            let Some([reader, writer]) = waiting.sockets.get_mut(event.token().0) else { continue };
            let can_read = event.is_readable() || event.is_read_closed() || event.is_error();
            let can_write = event.is_writable() || event.is_write_closed() || event.is_error();
            if can_read && let Some(reader) = reader.take() {
                reader.wake();
            }
            if can_write && let Some(writer) = writer.take() {
                writer.wake();
            }
        }

        let now = self.now();
        while let Some(timer) = waiting.timers.first_entry().filter(|timer| timer.key().0 <= now) {
            timer.remove().wake();
        }
    }

    fn lock(&self) -> MutexGuard<'_, Waiting> {
        self.waiting.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl<S> Registered<S> {
    /// Calls `operation`. If it would block, the next event of the socket wakes the task.
    pub(super) fn poll_io<T>(
        &self,
        cx: &mut Context<'_>,
        direction: Direction,
        mut operation: impl FnMut(&S) -> io::Result<T>,
    ) -> Poll<io::Result<T>> {
        loop {
            match operation(&self.socket) {
                Err(error) if error.kind() == io::ErrorKind::Interrupted => {}
                Err(error) if error.kind() == io::ErrorKind::WouldBlock => {
                    self.reactor.lock().sockets[self.token.0][direction as usize] = Some(cx.waker().clone());
                    return Poll::Pending;
                }
                done => return Poll::Ready(done),
            }
        }
    }

    /// Whether the task has found the socket blocked, and no event has come since.
    pub(super) fn is_waiting(&self, cx: &Context<'_>, direction: Direction) -> bool {
        let waiting = self.reactor.lock();
        waiting.sockets[self.token.0][direction as usize].as_ref().is_some_and(|known| known.will_wake(cx.waker()))
    }

    pub(super) fn reactor(&self) -> &Arc<Reactor> {
        &self.reactor
    }
}

/// Closing the socket ends its registration. To deregister it would, in a forked child, end that of the parent too.
impl<S> Drop for Registered<S> {
    fn drop(&mut self) {
        let mut waiting = self.reactor.lock();
        waiting.sockets[self.token.0] = [None, None];
        waiting.free.push(self.token);
    }
}

impl Timer for ReactorTimer {
    fn reset(&mut self, deadline: Option<Instant>) {
        if let Some(old) = std::mem::replace(&mut self.deadline, deadline) {
            self.reactor.lock().timers.remove(&(old, self.number));
        }
    }

    fn poll_expired(&mut self, cx: &mut Context<'_>) -> Poll<()> {
        match self.deadline {
            Some(deadline) if deadline <= self.reactor.now() => return Poll::Ready(()),
            Some(deadline) => _ = self.reactor.lock().timers.insert((deadline, self.number), cx.waker().clone()),
            None => {}
        }
        Poll::Pending
    }
}

impl Drop for ReactorTimer {
    fn drop(&mut self) {
        self.reset(None);
    }
}
