//! Runs blocking work on a thread where it delays no task.

use std::{
    future::poll_fn,
    sync::{Arc, Mutex, PoisonError},
    task::{Context, Poll, Waker},
};

use crate::runtime::Runtime;

/// The outcome of blocking work.
pub(crate) struct Blocking<T>(Arc<Mutex<Outcome<T>>>);

enum Outcome<T> {
    Waiting(Option<Waker>),
    /// `None` if the work panicked, or the runtime ended before the work began.
    Done(Option<T>),
}

/// Reports the outcome when it is dropped, even if the work never ran.
struct Report<T> {
    outcome: Arc<Mutex<Outcome<T>>>,
    done: Option<T>,
}

impl<T: Send + 'static> Blocking<T> {
    /// Starts the work.
    pub(crate) fn new(runtime: &dyn Runtime, work: impl FnOnce() -> T + Send + 'static) -> Self {
        Self::on(|work| runtime.spawn_blocking(work), work)
    }

    /// Starts the work by passing it to `spawn`.
    pub(crate) fn on(spawn: impl FnOnce(Box<dyn FnOnce() + Send>), work: impl FnOnce() -> T + Send + 'static) -> Self {
        let outcome = Arc::new(Mutex::new(Outcome::Waiting(None)));
        let report = Report { outcome: outcome.clone(), done: None };
        spawn(Box::new(move || {
            let mut report = report;
            report.done = Some(work());
        }));
        Self(outcome)
    }

    /// Returns the result of the work, once. Pending after that.
    pub(crate) fn poll(&self, cx: &mut Context<'_>) -> Poll<Option<T>> {
        let mut outcome = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        let waiting = Outcome::Waiting(Some(cx.waker().clone()));
        match std::mem::replace(&mut *outcome, waiting) {
            Outcome::Waiting(_) => Poll::Pending,
            Outcome::Done(done) => Poll::Ready(done),
        }
    }

    /// Waits for the work. Dropping the future does not stop the work.
    pub(crate) async fn done(self) -> Option<T> {
        poll_fn(|cx| self.poll(cx)).await
    }
}

impl<T> Drop for Report<T> {
    fn drop(&mut self) {
        let done = Outcome::Done(self.done.take());
        let before = std::mem::replace(&mut *self.outcome.lock().unwrap_or_else(PoisonError::into_inner), done);
        if let Outcome::Waiting(Some(task)) = before {
            task.wake();
        }
    }
}
