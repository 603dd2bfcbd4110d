//! State shared by a connection's handles and its task.

use std::{
    net::SocketAddr,
    sync::{
        Arc, Mutex, MutexGuard, PoisonError, TryLockError,
        atomic::{AtomicBool, AtomicUsize, Ordering},
    },
    task::{Context, Poll, Waker},
};

use septa_core::{Connection as Core, ConnectionId, Instant, Role};

use super::{dispatch::Effects, inner::Inner, output::Output, owner::Owner, worker::Worker};
use crate::{
    runtime::{Runtime, SocketWriter},
    tasks::Tasks,
    waiters::{Waiters, Woken},
};

/// One connection, shared by its task and its handles.
///
/// The lock of `inner` is held only for calls into the core, never across an await, a system call or the encryption of
/// an open connection. Wakers are registered under it and woken after it is released. It can be taken while `output` is
/// locked, but not the other way round.
pub(crate) struct Shared {
    pub(crate) owner: Box<dyn Owner>,
    pub(crate) tasks: Arc<Tasks>,
    pub(crate) local: SocketAddr,
    pub(crate) remote: SocketAddr,
    pub(crate) role: Role,
    /// The ID within a node, if the connection belongs to one.
    pub(crate) id: Option<ConnectionId>,
    /// Number of the application's handles. The connection closes when the last one is dropped.
    pub(super) handles: AtomicUsize,
    inner: Mutex<Inner>,
    output: Mutex<Output>,
    /// The task found the output locked, and must be woken when it is released.
    output_wanted: AtomicBool,
}

impl Shared {
    pub(crate) fn new(
        owner: Box<dyn Owner>,
        tasks: Arc<Tasks>,
        id: Option<ConnectionId>,
        (local, remote): (SocketAddr, SocketAddr),
        core: Core,
        writer: Box<dyn SocketWriter>,
    ) -> Arc<Self> {
        Arc::new(Self {
            owner,
            tasks,
            local,
            remote,
            role: core.role(),
            id,
            handles: AtomicUsize::new(0),
            inner: Mutex::new(Inner::new(core, id.is_some())),
            output: Mutex::new(Output::new(writer)),
            output_wanted: AtomicBool::new(false),
        })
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
        inner.wake_to_transmit(&mut effects.woken);
        drop(inner);
        drop(on_panic);
        self.apply(effects);
        result
    }

    /// Runs `f`, which can change timers or end the connection, then wakes the task if that concerns it.
    pub(crate) fn command<T>(self: &Arc<Self>, f: impl FnOnce(&mut Inner) -> T) -> T {
        self.with(f, |inner, woken| {
            inner.wake_to_transmit(woken);
            inner.wake_for_command(woken);
        })
    }

    /// Runs `f`, which only reads the state, or causes no events in the core.
    pub(crate) fn quietly<T>(&self, f: impl FnOnce(&mut Inner) -> T) -> T {
        f(&mut self.lock())
    }

    /// Runs `f` for the task itself, or for the holder of the output, without waking the task.
    pub(crate) fn task<T>(self: &Arc<Self>, f: impl FnOnce(&mut Inner) -> T) -> T {
        self.with(f, |_, _| {})
    }

    /// Works like [`task`](Self::task), then calls `then` once the resulting events were handled.
    pub(crate) fn task_then<T, U>(
        self: &Arc<Self>,
        f: impl FnOnce(&mut Inner) -> T,
        then: impl FnOnce(&mut Inner, T) -> U,
    ) -> U {
        self.around_dispatch(f, |inner, _, result| then(inner, result))
    }

    /// Locks the output for the task. `None` while a handle is flushing; then `task` is woken afterwards.
    pub(crate) fn lock_output(self: &Arc<Self>, task: &Waker) -> Option<MutexGuard<'_, Output>> {
        self.try_output().or_else(|| {
            self.quietly(|inner| inner.set_task(task));
            // Both sides swap the flag. If the holder swaps first, this sees it, and also that the output was released
            // before. If the holder swaps second, it finds the flag set and wakes the task.
            self.output_wanted.swap(true, Ordering::AcqRel);
            self.try_output()
        })
    }

    /// Releases the output, and wakes the task if it found the output locked.
    fn release_output(self: &Arc<Self>, output: MutexGuard<'_, Output>) {
        drop(output);
        if self.output_wanted.swap(false, Ordering::AcqRel) {
            self.wake_task();
        }
    }

    fn try_output(&self) -> Option<MutexGuard<'_, Output>> {
        match self.output.try_lock() {
            Ok(output) => Some(output),
            Err(TryLockError::Poisoned(poisoned)) => {
                // The previous holder panicked, so it is unknown how much was sent.
                let mut output = poisoned.into_inner();
                output.fail(self);
                Some(output)
            }
            Err(TryLockError::WouldBlock) => None,
        }
    }

    /// Sends the pending output on the caller's thread, as far as the socket accepts it. If another thread is sending,
    /// the work is left to it. The socket wakes the task, never the caller.
    pub(crate) fn flush(self: &Arc<Self>) {
        let _ = self.flush_after(|_| Poll::Ready(()));
    }

    /// Writes with `write`, then [flushes](Self::flush). If all is sent, the task is not woken.
    pub(crate) fn flush_after<T>(self: &Arc<Self>, write: impl FnOnce(&mut Inner) -> Poll<T>) -> Poll<T> {
        // The holder of the output may not check it again, so the task is woken if it was not already.
        let Some(mut output) = self.try_output() else { return self.transfer(write) };
        if !output.can_flush() {
            self.release_output(output);
            return self.transfer(write);
        }
        let _on_panic = WakeOnPanic(self);
        let mut worker = Worker::take();
        // If the socket is full, the task is woken below and registers its own waker.
        let mut nobody = Context::from_waker(Waker::noop());
        let (written, sent) = output.transmit_after(write, self, None, &mut nobody, &mut worker.scratch);
        worker.put_back();
        let needs_task = output.needs_task();
        self.release_output(output);
        if needs_task || !sent.is_all() {
            self.leave_to_task(needs_task);
        }
        written
    }

    /// Leaves unsent output and new work to the task.
    #[inline(never)]
    fn leave_to_task(self: &Arc<Self>, needs_task: bool) {
        self.with(
            |_| {},
            |inner, woken| {
                inner.flushed(needs_task, woken);
                inner.wake_for_command(woken);
            },
        );
    }

    /// Waits in the list that `list` returns until `check` has a result.
    pub(crate) async fn wait<T>(
        self: &Arc<Self>,
        list: fn(&mut Inner) -> &mut Waiters,
        mut check: impl FnMut(&mut Inner) -> Option<T>,
    ) -> T {
        let mut waiting = Waiting { shared: self, list, key: None };
        std::future::poll_fn(|cx: &mut Context<'_>| {
            self.command(|inner| match check(inner) {
                Some(result) => Poll::Ready(result),
                None => {
                    list(inner).wait(&mut waiting.key, cx.waker());
                    Poll::Pending
                }
            })
        })
        .await
    }

    /// Starts closing the connection gracefully.
    pub(crate) fn close(self: &Arc<Self>, code: u32) {
        let now = self.now();
        self.command(|inner| {
            if let Ok(core) = inner.core() {
                core.close(now, code);
            }
        });
    }

    /// Ends the connection without telling the peer.
    pub(crate) fn kill(self: &Arc<Self>) {
        self.task(Inner::kill);
        self.wake_task();
    }

    #[cold]
    pub(crate) fn wake_task(&self) {
        let task = self.quietly(Inner::task);
        task.into_iter().for_each(Waker::wake);
    }

    /// Closes the connection after its task has ended, since no bytes are moved without it.
    pub(crate) fn task_ended(self: &Arc<Self>) {
        let now = self.now();
        // May wait for a handle that is flushing, which does not block.
        self.output.lock().unwrap_or_else(PoisonError::into_inner).close();
        self.task(|inner| {
            inner.take_task();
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
struct WakeOnPanic<'a>(&'a Shared);

impl Drop for WakeOnPanic<'_> {
    fn drop(&mut self) {
        if std::thread::panicking() {
            let task = self.0.lock().take_task();
            task.into_iter().for_each(Waker::wake);
        }
    }
}
