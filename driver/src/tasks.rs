//! Spawns the tasks of one endpoint, counts them and contains their panics.

use std::{
    cell::Cell,
    future::poll_fn,
    panic::{AssertUnwindSafe, catch_unwind},
    pin::{Pin, pin},
    ptr,
    sync::{Arc, Mutex, Once, OnceLock, PoisonError},
    task::{Context, Poll},
};

use crate::{
    runtime::Runtime,
    waiters::{Waiters, Woken},
};

thread_local! {
    /// The address of the `Tasks` whose end the current poll of a task has awaited, or 0.
    static AWAITED: Cell<usize> = const { Cell::new(0) };
    /// Whether this thread is spawning a task. A runtime that has ended drops the task at once, under the caller's locks.
    static IS_SPAWNING: Cell<bool> = const { Cell::new(false) };
}

/// The tasks that a shutdown waits for.
pub(crate) struct Tasks {
    pub(crate) runtime: Arc<dyn Runtime>,
    state: Mutex<State>,
    on_runtime_end: OnceLock<Box<dyn Fn() + Send + Sync>>,
    runtime_end: Once,
}

#[derive(Default)]
struct State {
    live: usize,
    panicked: u64,
    idle: Waiters,
}

impl Tasks {
    pub(crate) fn new(runtime: Arc<dyn Runtime>) -> Arc<Self> {
        Arc::new(Self { runtime, state: Mutex::default(), on_runtime_end: OnceLock::new(), runtime_end: Once::new() })
    }

    /// Calls `hook` when the runtime is about to drop the first task that has not ended. No other is dropped meanwhile.
    pub(crate) fn on_runtime_end(&self, hook: impl Fn() + Send + Sync + 'static) {
        self.on_runtime_end.get_or_init(|| Box::new(hook));
    }

    fn handle_runtime_end(&self) {
        if let Some(hook) = self.on_runtime_end.get().filter(|_| !IS_SPAWNING.get() && !self.runtime.has_crashed()) {
            self.runtime_end.call_once(|| _ = catch_unwind(AssertUnwindSafe(hook)));
        }
    }

    /// Spawns a task, which is counted and whose panic is contained.
    pub(crate) fn spawn(self: &Arc<Self>, name: &str, task: impl Future<Output = ()> + Send + 'static) {
        self.spawn_unpin(name, Box::pin(task));
    }

    /// Works like [`spawn`](Self::spawn), without boxing the task.
    pub(crate) fn spawn_unpin(self: &Arc<Self>, name: &str, task: impl Future<Output = ()> + Send + Unpin + 'static) {
        self.state(|state| state.live += 1);
        let counted = Counted { task: Some(task), tasks: self.clone(), is_counted: true };
        let was_spawning = IS_SPAWNING.replace(true);
        self.runtime.spawn(name, Box::pin(counted));
        IS_SPAWNING.set(was_spawning);
    }

    /// Waits until no task is alive. A task that calls this no longer counts, because it would wait for itself.
    pub(crate) async fn idle(&self) {
        let mut waiting = WaitingForIdle { tasks: self, key: None };
        poll_fn(|cx| {
            AWAITED.set(ptr::from_ref(self).addr());
            self.state(|state| {
                if state.live == 0 {
                    return Poll::Ready(());
                }
                state.idle.wait(&mut waiting.key, cx.waker());
                Poll::Pending
            })
        })
        .await;
    }

    /// Whether the calling task, which must be one of these, has called [`idle`](Self::idle) in its current poll.
    pub(crate) fn are_awaited(&self) -> bool {
        AWAITED.get() == ptr::from_ref(self).addr()
    }

    pub(crate) fn live(&self) -> usize {
        self.state(|state| state.live)
    }

    pub(crate) fn panicked(&self) -> u64 {
        self.state(|state| state.panicked)
    }

    fn task_ended(&self) {
        let mut woken = Woken::default();
        self.state(|state| {
            state.live -= 1;
            if state.live == 0 {
                state.idle.wake_into(&mut woken);
            }
        });
        woken.wake();
    }

    fn state<T>(&self, f: impl FnOnce(&mut State) -> T) -> T {
        f(&mut self.state.lock().unwrap_or_else(PoisonError::into_inner))
    }
}

struct WaitingForIdle<'a> {
    tasks: &'a Tasks,
    key: Option<u64>,
}

impl Drop for WaitingForIdle<'_> {
    fn drop(&mut self) {
        self.tasks.state(|state| state.idle.forget(self.key));
    }
}

/// A task that counts as alive until it is dropped.
struct Counted<F> {
    /// `None` once it has ended.
    task: Option<F>,
    tasks: Arc<Tasks>,
    is_counted: bool,
}

impl<F: Future<Output = ()> + Unpin> Future for Counted<F> {
    type Output = ();

    fn poll(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<()> {
        let Some(task) = &mut self.task else { return Poll::Ready(()) };
        AWAITED.set(0);
        let polled = catch_unwind(AssertUnwindSafe(|| Pin::new(task).poll(cx)));
        if self.tasks.are_awaited() && std::mem::take(&mut self.is_counted) {
            self.tasks.task_ended();
        }

        match polled {
            Ok(Poll::Pending) => return Poll::Pending,
            Ok(Poll::Ready(())) => {}
            Err(_) => {
                self.tasks.state(|state| state.panicked += 1);
                septa_core::log!(ERROR, "a task panicked");
            }
        }
        let task = self.task.take();
        let _ = catch_unwind(AssertUnwindSafe(|| drop(task)));
        Poll::Ready(())
    }
}

impl<F> Drop for Counted<F> {
    fn drop(&mut self) {
        if self.task.is_some() {
            self.tasks.handle_runtime_end();
        }
        self.task = None;
        if self.is_counted {
            self.tasks.task_ended();
        }
    }
}

/// Runs `work` until it ends, or until `end` does.
pub(crate) async fn until<T>(end: impl Future<Output = ()>, work: impl Future<Output = T>) -> Option<T> {
    let mut work = pin!(work);
    let mut end = pin!(end);
    poll_fn(|cx| match work.as_mut().poll(cx) {
        Poll::Ready(output) => Poll::Ready(Some(output)),
        Poll::Pending => end.as_mut().poll(cx).map(|()| None),
    })
    .await
}

/// Lets other tasks run.
pub(crate) async fn yield_now() {
    let mut has_yielded = false;
    poll_fn(|cx| {
        if std::mem::replace(&mut has_yielded, true) {
            return Poll::Ready(());
        }
        cx.waker().wake_by_ref();
        Poll::Pending
    })
    .await;
}
