//! State shared by a connection's handles and its task.

use std::{
    sync::{
        Arc, Mutex, MutexGuard, PoisonError,
        atomic::{AtomicBool, AtomicUsize, Ordering::Relaxed},
    },
    task::{Context, Poll, Waker},
};

use septa_core::{Connection as Core, Instant, Role, connection::TRANSMIT_BUFFER, multiaddr::Transport};

use super::{
    dispatch::Effects,
    inner::{Inner, Line},
    output::Output,
    owner::Owner,
    port::Port,
    schedule::TaskStep,
    tally::Tally,
    try_lock::TryLock,
    wire::Ends,
    worker::{FLUSH_LEN, Worker},
};
use crate::{
    runtime::{Runtime, SocketWriter},
    tasks::Tasks,
    turns::Turns,
    waiters::{Waiters, Woken},
};

/// Attempts to take a contended lock before the thread sleeps. More have gained nothing in the race of streams.
const LOCK_RETRIES: u32 = 8;
/// Spaces the attempts, because each takes the lock's cache line from its holder.
const PAUSES_PER_RETRY: u32 = 8;

/// One connection, shared by its task and its handles.
///
/// The lock of `inner` is held only for calls into the core, never across an await, a system call or the encryption of
/// an open connection. Wakers are registered under it and woken after it is released. It can be taken while `output` is
/// locked, but not the other way round.
pub(crate) struct Shared {
    pub(crate) owner: Box<dyn Owner>,
    pub(crate) tasks: Arc<Tasks>,
    ends: Ends,
    pub(crate) role: Role,
    /// Whether it is a WebSocket, or was accepted on a port that serves one.
    may_be_websocket: bool,
    /// Whether it has closed, and its node no longer tells it of a ban.
    is_forgotten: AtomicBool,
    /// Number of the application's handles. The connection closes when the last one is dropped.
    pub(super) handles: AtomicUsize,
    pub(crate) tally: Tally,
    inner: Mutex<Inner>,
    output: TryLock<Output>,
}

impl Shared {
    pub(crate) fn new(
        owner: Box<dyn Owner>,
        tasks: Arc<Tasks>,
        ends: Ends,
        core: Core,
        writer: Option<Box<dyn SocketWriter>>,
    ) -> Arc<Self> {
        let has_node = owner.id().is_some();
        Arc::new(Self {
            owner,
            tasks,
            ends,
            role: core.role(),
            may_be_websocket: core.websocket().is_some(),
            is_forgotten: AtomicBool::new(false),
            handles: AtomicUsize::new(0),
            tally: Tally::default(),
            inner: Mutex::new(Inner::new(core, has_node)),
            output: TryLock::new(Output::new(writer)),
        })
    }

    /// The addresses of its socket. Can take the connection's lock.
    pub(crate) fn ends(&self) -> Ends {
        let Ends::Socket { transport, local, remote } = self.ends else { return self.ends.clone() };
        if self.may_be_websocket
            && let Some(other) = self.with_lock(|inner| inner.core().ok()?.websocket())
        {
            let remote = other.forwarded_for.map_or(remote, |ip| (ip, remote.port()).into());
            return Ends::Socket { transport: other.transport, local, remote };
        }
        if transport == Transport::Quic
            && let Some(path) = self.with_lock(|inner| inner.core().ok()?.quic_path())
        {
            return Ends::Socket { transport, local: path.local, remote: path.remote };
        }
        Ends::Socket { transport, local, remote }
    }

    pub(crate) fn runtime(&self) -> &dyn Runtime {
        &*self.tasks.runtime
    }

    pub(crate) fn now(&self) -> Instant {
        self.runtime().now()
    }

    /// Reads or writes a stream, then wakes the task if it sleeps and there is something to send. A pending read can
    /// also create output, by releasing an answer that was held back.
    pub(crate) fn transfer<T>(self: &Arc<Self>, f: impl FnOnce(&mut Inner) -> Poll<T>) -> Poll<T> {
        let mut effects = Effects::default();
        let on_panic = WakeOnPanic(self);
        let mut inner = self.lock();
        let result = f(&mut inner);
        if result.is_ready() {
            inner.dispatch(&*self.owner, &mut effects);
        }
        inner.with_schedule(|schedule, core| schedule.transferred(core, &mut effects.woken));
        drop(inner);
        drop(on_panic);
        self.apply(effects);
        result
    }

    /// Runs `f` on the state, handles the core's events, and wakes the task if a timer changed or work arose.
    pub(crate) fn update_and_wake<T>(self: &Arc<Self>, f: impl FnOnce(&mut Inner) -> T) -> T {
        self.with(f, |inner, woken| inner.with_schedule(|schedule, core| schedule.commanded(core, woken)))
    }

    /// Runs `f` on the state, without handling events or waking the task. `f` must cause no events in the core.
    pub(crate) fn with_lock<T>(&self, f: impl FnOnce(&mut Inner) -> T) -> T {
        f(&mut self.lock())
    }

    /// Runs `f` on the state and handles the core's events, without waking the task.
    ///
    /// For the task itself, and for the holder of the output.
    pub(crate) fn update<T>(self: &Arc<Self>, f: impl FnOnce(&mut Inner) -> T) -> T {
        self.with(f, |_, _| {})
    }

    /// Works like [`update`](Self::update), then calls `then` once the resulting events were handled.
    pub(crate) fn update_then<T, U>(
        self: &Arc<Self>,
        f: impl FnOnce(&mut Inner) -> T,
        then: impl FnOnce(&mut Inner, T) -> U,
    ) -> U {
        self.around_dispatch(f, |inner, _, result| then(inner, result))
    }

    /// Locks the output for the task. `None` while a handle is flushing; the handle then wakes the task.
    pub(super) fn lock_output(&self) -> Option<MutexGuard<'_, Output>> {
        self.try_output().or_else(|| self.output.contend(|output| self.abandon(output)))
    }

    /// Releases the output, and wakes the task if it found the output locked.
    pub(super) fn release_output(self: &Arc<Self>, output: MutexGuard<'_, Output>) {
        if self.output.release(output) {
            self.wake_task();
        }
    }

    pub(super) fn try_output(&self) -> Option<MutexGuard<'_, Output>> {
        self.output.try_lock(|output| self.abandon(output))
    }

    /// Fails an output whose holder panicked, since it is unknown how much was sent.
    #[cold]
    fn abandon(&self, output: &mut Output) {
        output.fail(self);
        self.wake_task();
    }

    /// Sends the pending output on the caller's thread, as far as the socket accepts it. If another thread is sending,
    /// the work is left to it. The socket wakes the task, never the caller.
    pub(crate) fn flush(self: &Arc<Self>) {
        let _ = self.flush_after(|_| Poll::Ready(()));
    }

    /// Writes with `write`, then [flushes](Self::flush). If all is sent, the task is not woken.
    pub(crate) fn flush_after<T>(self: &Arc<Self>, write: impl FnOnce(&mut Inner) -> Poll<T>) -> Poll<T> {
        // The holder of the output may not check it again, so the task is woken if it was not already.
        self.try_flush_after(write).unwrap_or_else(|write| self.transfer(write))
    }

    /// Works like [`flush_after`](Self::flush_after), but returns `write` uncalled if the output is in use or blocked.
    pub(super) fn try_flush_after<T, F: FnOnce(&mut Inner) -> T>(self: &Arc<Self>, write: F) -> Result<T, F> {
        // Declared first, so that a panic unlocks the output before it wakes the task.
        let _on_panic = WakeOnPanic(self);
        let Some(mut output) = self.try_output() else { return Err(write) };
        if !output.can_flush() {
            self.release_output(output);
            return Err(write);
        }

        let mut worker = Worker::take();
        let (written, next) = output.flush_after(write, self, &mut worker.scratch[..FLUSH_LEN]);
        worker.put_back();
        self.release_output(output);
        if next != TaskStep::Sleep {
            self.leave_to_task();
        }
        Ok(written)
    }

    /// Sends what the socket takes at once, in place of a task that will get no more turns. True if anything was sent.
    ///
    /// `port` is that of a connection over QUIC.
    pub(crate) fn send_now(self: &Arc<Self>, port: Option<&Port>) -> bool {
        let now = self.now();
        let buffer = &mut vec![0; TRANSMIT_BUFFER];
        let Some(port) = port else {
            let mut output = self.output.lock();
            let length = output.transmit(self, now, &mut Context::from_waker(Waker::noop()), buffer);
            return length > 0 && !output.is_blocked();
        };

        let datagrams = self.update(|inner| inner.core().ok()?.poll_datagrams(now, buffer));
        datagrams.is_some_and(|datagrams| port.send(&datagrams, buffer).is_ok())
    }

    /// Leaves unsent output and new work to the task.
    #[inline(never)]
    pub(super) fn leave_to_task(self: &Arc<Self>) {
        self.with(|_| {}, |inner, woken| inner.with_schedule(|schedule, core| schedule.flushed(core, woken)));
    }

    /// Waits in the list that `list` returns until `check` has a result.
    pub(crate) async fn wait<T>(
        self: &Arc<Self>,
        list: fn(&mut Inner) -> &mut Waiters,
        mut check: impl FnMut(&mut Inner) -> Option<T>,
    ) -> T {
        let mut waiting = Waiting { shared: self, list, key: None };
        std::future::poll_fn(|cx: &mut Context<'_>| {
            self.update_and_wake(|inner| match check(inner) {
                Some(result) => Poll::Ready(result),
                None => {
                    list(inner).wait(&mut waiting.key, cx.waker());
                    Poll::Pending
                }
            })
        })
        .await
    }

    /// Works like [`wait`](Self::wait), for tasks that compete for streams. They are woken in turn.
    pub(super) async fn wait_in_turn<T>(
        self: &Arc<Self>,
        line: Line,
        mut check: impl FnMut(&mut Inner) -> Option<T>,
    ) -> T {
        let new_turns = || Turns::new(&self.tasks.runtime);
        let first =
            self.update_and_wake(|inner| check(inner).ok_or_else(|| inner.turns.get_or_insert_with(new_turns).clone()));
        let turns = match first {
            Ok(result) => return result,
            Err(turns) => turns,
        };

        let mut turn = turns.turn();
        std::future::poll_fn(|cx: &mut Context<'_>| {
            self.update_and_wake(|inner| match check(inner) {
                Some(result) => Poll::Ready(result),
                None => {
                    turn.wait(line, cx.waker());
                    Poll::Pending
                }
            })
        })
        .await
    }

    /// Starts closing the connection gracefully.
    pub(crate) fn close(self: &Arc<Self>, code: u32) {
        let now = self.now();
        self.update_and_wake(|inner| {
            if let Ok(core) = inner.core() {
                core.close(now, code);
            }
        });
    }

    /// Starts closing the connection for a shutdown, which waits for outstanding data until `deadline`.
    pub(crate) fn close_by(self: &Arc<Self>, deadline: Instant) {
        let now = self.now();
        self.update_and_wake(|inner| {
            if let Ok(core) = inner.core() {
                core.close_by(now, deadline);
            }
        });
    }

    /// Keeps the unread input from the application if the node has banned the peer. Takes the node's lock.
    #[cold]
    pub(crate) fn drop_input_if_banned(&self) {
        let peer = self.with_lock(|inner| inner.opened());
        if peer.is_some_and(|peer| self.owner.is_banned(&peer)) {
            self.with_lock(|inner| {
                if let Ok(core) = inner.core() {
                    core.drop_input();
                }
            });
        }
    }

    pub(crate) fn set_forgotten(&self) {
        self.is_forgotten.store(true, Relaxed);
    }

    #[inline]
    pub(super) fn is_forgotten(&self) -> bool {
        self.is_forgotten.load(Relaxed)
    }

    /// Ends the connection without telling the peer.
    pub(crate) fn kill(self: &Arc<Self>) {
        self.update(Inner::kill);
        self.wake_task();
    }

    /// Calls [`excuse_sent_responses`](septa_core::Connection::excuse_sent_responses).
    pub(crate) fn excuse_sent_responses(self: &Arc<Self>) {
        self.update(|inner| {
            if let Ok(core) = inner.core() {
                core.excuse_sent_responses();
            }
        });
    }

    /// Ends the connection because a shutdown has reached its deadline.
    pub(crate) fn cut_off(self: &Arc<Self>) {
        let now = self.now();
        self.update(|inner| {
            if let Ok(core) = inner.core() {
                core.cut_off(now);
            }
        });
        self.kill();
    }

    #[cold]
    pub(crate) fn wake_task(&self) {
        let mut woken = Woken::default();
        self.lock().schedule.wake(&mut woken);
        woken.wake();
    }

    /// Closes the connection after its task has ended, since no bytes are moved without it.
    pub(crate) fn task_ended(self: &Arc<Self>) {
        let now = self.now();
        // May wait for a handle that is flushing, which does not block.
        self.output.lock().close();
        self.update(|inner| {
            inner.schedule.take_task();
            if let Ok(core) = inner.core() {
                core.handle_io_error(now);
            }
            inner.set_last();
        });
        self.owner.release();
    }

    fn with<T>(self: &Arc<Self>, f: impl FnOnce(&mut Inner) -> T, wake: impl FnOnce(&mut Inner, &mut Woken)) -> T {
        self.around_dispatch(f, |inner, woken, result| {
            wake(inner, woken);
            result
        })
    }

    /// Calls `f`, handles the resulting events, which can change the core again, then calls `then`.
    fn around_dispatch<T, U>(
        self: &Arc<Self>,
        f: impl FnOnce(&mut Inner) -> T,
        then: impl FnOnce(&mut Inner, &mut Woken, T) -> U,
    ) -> U {
        let mut effects = Effects::default();
        let on_panic = WakeOnPanic(self);
        let mut inner = self.lock();
        let result = f(&mut inner);
        inner.dispatch(&*self.owner, &mut effects);
        let result = then(&mut inner, &mut effects.woken, result);
        drop(inner);
        drop(on_panic);
        self.apply(effects);
        result
    }

    fn apply(self: &Arc<Self>, effects: Effects) {
        let Effects { woken, report } = effects;
        woken.wake();
        if let Some(report) = report {
            self.owner.notify(self, *report);
        }
    }

    fn lock(&self) -> MutexGuard<'_, Inner> {
        if let Ok(inner) = self.inner.try_lock() {
            return inner;
        }
        self.wait_for_lock()
    }

    /// Retries before it sleeps, because the lock is held only briefly. std's mutex spins too, but not after a thread has
    /// slept on it, and both threads then make system calls.
    #[cold]
    fn wait_for_lock(&self) -> MutexGuard<'_, Inner> {
        for _ in 0..LOCK_RETRIES {
            for _ in 0..PAUSES_PER_RETRY {
                std::hint::spin_loop();
            }
            if let Ok(inner) = self.inner.try_lock() {
                return inner;
            }
        }

        self.inner.lock().unwrap_or_else(|poisoned| {
            let mut inner = PoisonError::into_inner(poisoned);
            inner.panicked();
            inner
        })
    }
}

/// A future's entry in a list of waiters.
struct Waiting<'a> {
    shared: &'a Arc<Shared>,
    list: fn(&mut Inner) -> &mut Waiters,
    key: Option<u64>,
}

impl Drop for Waiting<'_> {
    fn drop(&mut self) {
        if self.key.is_some() {
            (self.list)(&mut self.shared.lock()).forget(self.key);
        }
    }
}

/// Wakes the task if the core panics in a handle's call, so that the task can notify the other handles.
pub(super) struct WakeOnPanic<'a>(pub(super) &'a Shared);

impl Drop for WakeOnPanic<'_> {
    fn drop(&mut self) {
        if std::thread::panicking() {
            let task = self.0.lock().schedule.take_task();
            if let Some(waker) = task {
                waker.wake();
            }
        }
    }
}
