//! A bounded queue that drops its oldest items, so that a slow reader delays nothing else.

use std::{
    collections::VecDeque,
    future::poll_fn,
    mem,
    sync::{Mutex, MutexGuard, PoisonError},
    task::Poll,
};

use super::error::RecvError;
use crate::waiters::{Waiters, Woken};

pub(crate) struct Inbox<T> {
    max_items: usize,
    max_bytes: usize,
    state: Mutex<State<T>>,
}

struct State<T> {
    /// Each with its length in bytes.
    items: VecDeque<(T, usize)>,
    bytes: usize,
    dropped: u64,
    /// The part of `dropped` that no reader was told of.
    unreported: u64,
    is_closed: bool,
    readers: Waiters,
}

impl<T> Inbox<T> {
    /// Creates a queue. One item always fits.
    pub(crate) fn new(max_items: usize, max_bytes: usize) -> Self {
        let (items, readers) = Default::default();
        let state = State { items, bytes: 0, dropped: 0, unreported: 0, is_closed: false, readers };
        Self { max_items, max_bytes, state: Mutex::new(state) }
    }

    pub(crate) fn push(&self, item: T, len: usize) {
        self.change(|state| {
            while (state.items.len() >= self.max_items || state.bytes + len > self.max_bytes) && state.pop().is_some() {
                state.dropped += 1;
                state.unreported += 1;
            }
            state.bytes += len;
            state.items.push_back((item, len));
        });
    }

    /// Ends the queue after the items that it holds.
    pub(crate) fn close(&self) {
        self.change(|state| state.is_closed = true);
    }

    pub(crate) fn dropped(&self) -> u64 {
        self.lock().dropped
    }

    pub(crate) fn try_recv(&self) -> Result<Option<T>, RecvError> {
        self.lock().take()
    }

    pub(crate) async fn recv(&self) -> Result<T, RecvError> {
        let mut reader = Reader { inbox: self, key: None };
        poll_fn(|cx| {
            let mut state = self.lock();
            let Some(result) = state.take().transpose() else {
                state.readers.wait(&mut reader.key, cx.waker());
                return Poll::Pending;
            };
            Poll::Ready(result)
        })
        .await
    }

    /// Works like [`recv`](Self::recv), and skips gaps.
    pub(crate) async fn next(&self) -> Option<T> {
        loop {
            match self.recv().await {
                Err(RecvError::Lagged(_)) => {}
                result => return result.ok(),
            }
        }
    }

    fn change(&self, change: impl FnOnce(&mut State<T>)) {
        let (mut state, mut woken) = (self.lock(), Woken::default());
        if !state.is_closed {
            change(&mut state);
            state.readers.wake_into(&mut woken);
        }
        drop(state);
        woken.wake();
    }

    fn lock(&self) -> MutexGuard<'_, State<T>> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl<T> State<T> {
    fn take(&mut self) -> Result<Option<T>, RecvError> {
        match mem::take(&mut self.unreported) {
            0 if self.is_closed && self.items.is_empty() => Err(RecvError::Closed),
            0 => Ok(self.pop()),
            count => Err(RecvError::Lagged(count)),
        }
    }

    fn pop(&mut self) -> Option<T> {
        let (item, len) = self.items.pop_front()?;
        self.bytes -= len;
        Some(item)
    }
}

/// A future's entry among the readers.
struct Reader<'a, T> {
    inbox: &'a Inbox<T>,
    key: Option<u64>,
}

impl<T> Drop for Reader<'_, T> {
    fn drop(&mut self) {
        if self.key.is_some() {
            self.inbox.lock().readers.forget(self.key);
        }
    }
}
