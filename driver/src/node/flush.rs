//! Stores the address book at the application's call.

use std::{
    future::poll_fn,
    task::{Poll, Waker},
};

use super::{Node, shared::NodeShared};
use crate::storage::StorageError;

/// # Storage
impl Node {
    /// Stores the address book and the bans at once, and waits until the storage has them.
    ///
    /// A node also stores by itself, within [`store_interval`](super::NodeLimits::store_interval) of a change and at
    /// its shutdown. Call this where a crash must not undo a change, such as after a [ban](Self::ban). Concurrent
    /// calls share a store. Dropping the future does not stop the store.
    ///
    /// # Errors
    /// The store failed, and the node tries again by itself. [`StorageError::NoStorage`] if it has no storage.
    #[doc(alias("save", "persist", "sync"))]
    pub async fn flush_book(&self) -> Result<(), StorageError> {
        let mut flush = Flush::begin(&self.shared)?;
        poll_fn(|cx| flush.poll(cx.waker())).await
    }

    /// Works like [`flush_book`](Self::flush_book), but blocks, and gives up after 2.5 s.
    #[cfg(feature = "inspect")]
    #[allow(clippy::disallowed_methods, reason = "the caller is a thread that serves a real process")]
    pub(crate) fn store_now(&self) -> Result<(), StorageError> {
        const PAUSE: std::time::Duration = std::time::Duration::from_millis(5);
        /// Less than a client waits for its response.
        const MAX_PAUSES: usize = 500;

        let mut flush = Flush::begin(&self.shared)?;
        for _ in 0..MAX_PAUSES {
            if let Poll::Ready(outcome) = flush.poll(Waker::noop()) {
                return outcome;
            }
            std::thread::sleep(PAUSE);
        }
        Err(StorageError::Unfinished)
    }
}

/// One call that waits for a store.
struct Flush<'a> {
    node: &'a NodeShared,
    number: u64,
    key: Option<u64>,
}

impl<'a> Flush<'a> {
    fn begin(node: &'a NodeShared) -> Result<Self, StorageError> {
        node.update_and_wake(|state, _| {
            if !state.storage.is_used {
                return Err(StorageError::NoStorage);
            }
            state.flushes.asked += 1;
            Ok(Self { node, number: state.flushes.asked, key: None })
        })
    }

    fn poll(&mut self, waker: &Waker) -> Poll<Result<(), StorageError>> {
        self.node.with_lock(|state| {
            if state.flushes.done >= self.number {
                return Poll::Ready(state.storage.error.clone().map_or(Ok(()), Err));
            }
            if state.flushes.is_closed {
                return Poll::Ready(state.storage.outcome(state.core.revision()));
            }
            state.flushes.waiters.wait(&mut self.key, waker);
            Poll::Pending
        })
    }
}

impl Drop for Flush<'_> {
    fn drop(&mut self) {
        self.node.with_lock(|state| state.flushes.waiters.forget(self.key));
    }
}
