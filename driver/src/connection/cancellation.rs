//! Waits until a stream's peer is gone.

use std::{future::poll_fn, sync::Arc, task::Poll};

use septa_core::connection::StreamId;

use super::shared::Shared;
use crate::waiters::Woken;

/// Ends once the stream is reset or released, or its connection has ended.
pub(super) async fn cancelled(shared: Arc<Shared>, id: StreamId) {
    let mut watcher = Watcher { shared, id, key: None };
    poll_fn(|cx| {
        watcher.shared.with_lock(|inner| {
            if inner.core().map_or(true, |core| core.stream(id).is_cancelled()) {
                return Poll::Ready(());
            }
            inner.stream_state(id).watchers.get_or_insert_default().wait(&mut watcher.key, cx.waker());
            Poll::Pending
        })
    })
    .await;
}

/// A future's entry among those that wait for a reset.
struct Watcher {
    shared: Arc<Shared>,
    id: StreamId,
    key: Option<u64>,
}

impl Drop for Watcher {
    fn drop(&mut self) {
        self.shared.with_lock(|inner| {
            if let Some(watchers) = inner.streams.get_mut(&self.id).and_then(|state| state.watchers.as_mut()) {
                watchers.forget(self.key);
            }
        });
    }
}

impl Shared {
    /// Wakes every future that waits for a stream.
    pub(super) fn wake_stream(&self, id: StreamId) {
        let mut woken = Woken::default();
        self.with_lock(|inner| {
            if let Some(state) = inner.streams.get_mut(&id) {
                state.wake_all(&mut woken);
            }
        });
        woken.wake();
    }
}
