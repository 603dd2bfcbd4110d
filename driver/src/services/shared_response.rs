//! Shares the answer to one query between several callers.

use std::{
    future::poll_fn,
    sync::{Mutex, MutexGuard, PoisonError},
    task::Poll,
};

use crate::waiters::{Waiters, Woken};

/// The answer to one query: set once by a task, returned to each caller that waits for it.
///
/// The query belongs to the task. A caller that gives up does not affect the other callers, nor the stream.
#[derive(Debug)]
pub(super) struct SharedResponse<T>(Mutex<State<T>>);

#[derive(Debug)]
struct State<T> {
    answer: Option<T>,
    callers: Waiters,
}

impl<T> Default for SharedResponse<T> {
    fn default() -> Self {
        Self(Mutex::new(State { answer: None, callers: Waiters::default() }))
    }
}

impl<T: Clone> SharedResponse<T> {
    /// Sets the answer and wakes the callers. Only the first call counts.
    pub(super) fn set(&self, answer: T) {
        let mut woken = Woken::default();
        let mut state = self.lock();
        state.answer.get_or_insert(answer);
        state.callers.wake_into(&mut woken);
        drop(state);
        woken.wake();
    }

    /// Waits for the answer.
    pub(super) async fn wait(&self) -> T {
        let mut caller = Caller { answer: self, key: None };
        poll_fn(|cx| {
            let Caller { answer, key } = &mut caller;
            let mut state = answer.lock();
            match state.answer.clone() {
                Some(answer) => Poll::Ready(answer),
                None => {
                    state.callers.wait(key, cx.waker());
                    Poll::Pending
                }
            }
        })
        .await
    }
}

impl<T> SharedResponse<T> {
    fn lock(&self) -> MutexGuard<'_, State<T>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// A caller's entry among those that wait for an answer.
struct Caller<'a, T> {
    answer: &'a SharedResponse<T>,
    key: Option<u64>,
}

impl<T> Drop for Caller<'_, T> {
    fn drop(&mut self) {
        if self.key.is_some() {
            self.answer.lock().callers.forget(self.key);
        }
    }
}
