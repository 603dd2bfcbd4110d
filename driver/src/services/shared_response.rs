//! Shares the response to one query between several callers.

use std::{
    future::poll_fn,
    sync::{Mutex, MutexGuard, PoisonError},
    task::Poll,
};

use crate::waiters::{Waiters, Woken};

/// The response to one query: set once by a task, returned to each caller that waits for it.
///
/// The query belongs to the task. A caller that gives up does not affect the other callers, nor the stream.
#[derive(Debug)]
pub(super) struct SharedResponse<T>(Mutex<State<T>>);

#[derive(Debug)]
struct State<T> {
    response: Option<T>,
    callers: Waiters,
}

impl<T> Default for SharedResponse<T> {
    fn default() -> Self {
        Self(Mutex::new(State { response: None, callers: Waiters::default() }))
    }
}

impl<T: Clone> SharedResponse<T> {
    /// Sets the response and wakes the callers. Only the first call counts.
    pub(super) fn set(&self, response: T) {
        let mut woken = Woken::default();
        let mut state = self.lock();
        state.response.get_or_insert(response);
        state.callers.wake_into(&mut woken);
        drop(state);
        woken.wake();
    }

    /// Waits for the response.
    pub(super) async fn wait(&self) -> T {
        let mut caller = Caller { response: self, key: None };
        poll_fn(|cx| {
            let Caller { response, key } = &mut caller;
            let mut state = response.lock();
            match state.response.clone() {
                Some(response) => Poll::Ready(response),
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

/// A caller's entry among those that wait for a response.
struct Caller<'a, T> {
    response: &'a SharedResponse<T>,
    key: Option<u64>,
}

impl<T> Drop for Caller<'_, T> {
    fn drop(&mut self) {
        if self.key.is_some() {
            self.response.lock().callers.forget(self.key);
        }
    }
}
