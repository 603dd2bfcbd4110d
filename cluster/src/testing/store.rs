//! A store of snapshots in memory.

use alloc::{boxed::Box, collections::BTreeMap, string::String, sync::Arc, vec::Vec};
use core::{
    future::ready,
    pin::pin,
    task::{Context, Poll, Waker},
};
use std::sync::{Mutex, MutexGuard, PoisonError};

use bytes::Bytes;

use crate::snapshots::{SnapshotStore, StoreCall, StoreFuture, StoreReply};

/// A [`SnapshotStore`] for tests and simulations. Clones share their objects.
#[derive(Clone, Default, Debug)]
pub struct MemoryStore {
    objects: Arc<Mutex<BTreeMap<String, Bytes>>>,
    /// Whether the calls to this clone fail.
    pub is_down: bool,
}

impl MemoryStore {
    /// Returns the objects, to read or to damage them.
    pub fn objects(&self) -> MutexGuard<'_, BTreeMap<String, Bytes>> {
        self.objects.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Runs a call without an executor.
    pub fn serve(&self, call: StoreCall) -> StoreReply {
        let mut running = pin!(call.run(self));
        loop {
            if let Poll::Ready(reply) = running.as_mut().poll(&mut Context::from_waker(Waker::noop())) {
                return reply;
            }
        }
    }

    fn answer<T: Send + 'static>(&self, work: impl FnOnce(&mut BTreeMap<String, Bytes>) -> T) -> StoreFuture<'_, T> {
        Box::pin(ready(if self.is_down { Err("the store is down".into()) } else { Ok(work(&mut self.objects())) }))
    }
}

impl SnapshotStore for MemoryStore {
    fn list(&self) -> StoreFuture<'_, Vec<String>> {
        self.answer(|objects| objects.keys().cloned().collect())
    }

    fn get<'s>(&'s self, name: &'s str) -> StoreFuture<'s, Option<Bytes>> {
        self.answer(|objects| objects.get(name).cloned())
    }

    fn put<'s>(&'s self, name: &'s str, content: Bytes) -> StoreFuture<'s, ()> {
        self.answer(|objects| _ = objects.insert(name.into(), content))
    }

    fn delete<'s>(&'s self, name: &'s str) -> StoreFuture<'s, ()> {
        self.answer(|objects| _ = objects.remove(name))
    }
}
