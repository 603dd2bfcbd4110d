//! A [`Queue`] whose readers can wait.

use std::{
    future::poll_fn,
    sync::{Mutex, MutexGuard, PoisonError},
    task::Poll,
};

use septa_mesh::topics::{Queue, RecvError};

use crate::waiters::{Waiters, Woken};

pub(crate) struct Inbox<T>(Mutex<(Queue<T>, Waiters)>);

impl<T> From<Queue<T>> for Inbox<T> {
    fn from(queue: Queue<T>) -> Self {
        Self(Mutex::new((queue, Waiters::default())))
    }
}

impl<T> Inbox<T> {
    pub(crate) fn new(max_items: usize, max_bytes: usize) -> Self {
        Queue::new(max_items, max_bytes).into()
    }

    #[cfg(feature = "packages")]
    pub(crate) fn push(&self, item: T, len: usize) {
        let mut woken = Woken::default();
        self.change(&mut woken, |queue| queue.push(item, len));
        woken.wake();
    }

    pub(crate) fn close(&self) {
        let mut woken = Woken::default();
        self.change(&mut woken, Queue::close);
        woken.wake();
    }

    pub(crate) fn dropped(&self) -> u64 {
        self.lock().0.dropped()
    }

    pub(crate) fn try_recv(&self) -> Result<Option<T>, RecvError> {
        self.lock().0.try_next()
    }

    pub(crate) async fn recv(&self) -> Result<T, RecvError> {
        let mut reader = Reader { inbox: self, key: None };
        poll_fn(|cx| {
            let (queue, readers) = &mut *self.lock();
            let Some(result) = queue.try_next().transpose() else {
                readers.wait(&mut reader.key, cx.waker());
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

    /// Changes the queue, and adds its readers to `woken`.
    pub(super) fn change(&self, woken: &mut Woken, change: impl FnOnce(&mut Queue<T>)) {
        let (queue, readers) = &mut *self.lock();
        change(queue);
        readers.wake_into(woken);
    }

    pub(super) fn lock(&self) -> MutexGuard<'_, (Queue<T>, Waiters)> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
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
            self.inbox.lock().1.forget(self.key);
        }
    }
}
