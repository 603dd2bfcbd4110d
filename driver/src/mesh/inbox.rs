//! A [`Queue`] whose readers can wait.

use std::{
    future::poll_fn,
    sync::{Arc, Mutex, MutexGuard, PoisonError},
    task::Poll,
};

use septa_mesh::topics::{Queue, RecvError};

use crate::{runtime::Runtime, turns::Turns, waiters::Woken};

pub(crate) struct Inbox<T> {
    queue: Mutex<Queue<T>>,
    readers: Turns<()>,
}

impl<T> Inbox<T> {
    pub(crate) fn new(runtime: &Arc<dyn Runtime>, queue: Queue<T>) -> Self {
        Self { queue: Mutex::new(queue), readers: Turns::new(runtime) }
    }

    #[cfg(feature = "packages")]
    pub(crate) fn push(&self, item: T, len: usize) {
        let mut woken = Woken::default();
        self.change(&mut woken, |queue| queue.push(item, len));
        woken.wake();
    }

    pub(crate) fn close(&self) {
        let mut woken = Woken::default();
        self.close_into(&mut woken);
        woken.wake();
    }

    /// Closes the queue, and adds its readers to `woken`.
    pub(super) fn close_into(&self, woken: &mut Woken) {
        self.lock().close();
        self.readers.wake_all(woken);
    }

    pub(crate) fn dropped(&self) -> u64 {
        self.lock().dropped()
    }

    pub(crate) fn try_recv(&self) -> Result<Option<T>, RecvError> {
        self.lock().try_next()
    }

    pub(crate) async fn recv(&self) -> Result<T, RecvError> {
        let mut turn = self.readers.turn();
        poll_fn(|cx| {
            let mut queue = self.lock();
            let Some(result) = queue.try_next().transpose() else {
                turn.wait((), cx.waker());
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

    /// Changes the queue, and adds the reader whose turn it is to `woken`.
    pub(super) fn change(&self, woken: &mut Woken, change: impl FnOnce(&mut Queue<T>)) {
        change(&mut self.lock());
        self.readers.wake_line(&(), woken);
    }

    pub(super) fn lock(&self) -> MutexGuard<'_, Queue<T>> {
        self.queue.lock().unwrap_or_else(PoisonError::into_inner)
    }
}
