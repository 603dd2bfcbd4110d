//! An event that occurs once.

use std::{
    future::poll_fn,
    sync::{Mutex, MutexGuard, PoisonError},
    task::{Context, Poll, Waker},
};

/// A flag for which tasks can wait.
#[derive(Default, Debug)]
pub(super) struct Signal(Mutex<State>);

#[derive(Default, Debug)]
struct State {
    is_set: bool,
    wakers: Vec<Waker>,
}

impl Signal {
    pub(super) fn set(&self) {
        let mut state = self.lock();
        state.is_set = true;
        let wakers = std::mem::take(&mut state.wakers);
        drop(state);

        for waker in wakers {
            waker.wake();
        }
    }

    pub(super) fn is_set(&self) -> bool {
        self.lock().is_set
    }

    pub(super) fn poll(&self, cx: &mut Context<'_>) -> Poll<()> {
        let mut state = self.lock();
        if state.is_set {
            return Poll::Ready(());
        }
        if !state.wakers.iter().any(|waker| waker.will_wake(cx.waker())) {
            state.wakers.push(cx.waker().clone());
        }
        Poll::Pending
    }

    pub(super) async fn wait(&self) {
        poll_fn(|cx| self.poll(cx)).await;
    }

    fn lock(&self) -> MutexGuard<'_, State> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}
