//! Lets another crate prepare the thread for the code of a host, for example with a tokio runtime.

use std::{
    mem,
    pin::Pin,
    sync::Arc,
    task::{Context, Poll},
};

use septa_driver::runtime::BoxFuture;

/// The thread-local state that one life of a host runs in.
pub trait Environment: Send + Sync {
    /// Calls `work` once with that state, or not at all if the host's code must never run again.
    fn enter(&self, work: &mut dyn FnMut());

    /// Wakes the environment's own task if it is known to have work. Each advance of time calls this, so it must be cheap.
    fn wake_if_ready(&self) {}

    /// Wakes the environment's own task, so that it looks for work that no cheap test shows.
    fn wake(&self) {}

    /// Delivers SIGTERM, between two steps. Returns false if the program has no handler, and so ends at once.
    fn terminate(&self) -> bool {
        false
    }
}

/// A task that is polled and dropped in an environment.
pub(crate) struct Within {
    environment: Arc<dyn Environment>,
    task: Option<BoxFuture<'static, ()>>,
}

impl Within {
    pub(crate) fn new(environment: Arc<dyn Environment>, task: BoxFuture<'static, ()>) -> Self {
        Self { environment, task: Some(task) }
    }
}

impl Future for Within {
    type Output = ();

    fn poll(self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<()> {
        let Self { environment, task } = self.get_mut();
        let task = task.as_mut().expect("only `drop` takes it");
        let mut polled = Poll::Pending;
        environment.enter(&mut || polled = task.as_mut().poll(cx));
        polled
    }
}

impl Drop for Within {
    fn drop(&mut self) {
        self.environment.enter(&mut || drop(self.task.take()));
        // The task is left if the environment has refused to run its destructors.
        mem::forget(self.task.take());
    }
}
