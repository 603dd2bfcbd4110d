//! The ways in which a real store differs from one in memory.

use std::{
    future::ready,
    pin::pin,
    sync::atomic::{AtomicUsize, Ordering::Relaxed},
    task::{Context, Poll, Waker},
};

use bytes::Bytes;
use septa_cluster::{
    snapshots::{SnapshotStore, StoreCall, StoreFuture, StoreReply},
    testing::MemoryStore,
};

#[derive(Default, Debug)]
pub(crate) struct Quirks {
    pub(crate) denies_deleting: bool,
    /// Whether a put fails if the store has the name already.
    pub(crate) throttles_names: bool,
    /// The bytes that the store can hold.
    pub(crate) capacity: Option<usize>,
    /// The bytes of all objects that were put or read.
    pub(crate) moved: AtomicUsize,
}

impl Quirks {
    pub(super) fn serve(&self, store: &MemoryStore, call: StoreCall) -> StoreReply {
        let store = Quirky { quirks: self, store };
        let Poll::Ready(reply) = pin!(call.run(&store)).poll(&mut Context::from_waker(Waker::noop())) else {
            panic!("a store in memory never waits")
        };
        reply
    }
}

#[derive(Debug)]
struct Quirky<'q> {
    quirks: &'q Quirks,
    store: &'q MemoryStore,
}

fn refuse(cause: &str) -> StoreFuture<'static, ()> {
    Box::pin(ready(Err(cause.into())))
}

impl SnapshotStore for Quirky<'_> {
    fn list(&self) -> StoreFuture<'_, Vec<String>> {
        self.store.list()
    }

    fn get<'s>(&'s self, name: &'s str) -> StoreFuture<'s, Option<Bytes>> {
        self.quirks.moved.fetch_add(self.store.objects().get(name).map_or(0, Bytes::len), Relaxed);
        self.store.get(name)
    }

    fn put<'s>(&'s self, name: &'s str, content: Bytes) -> StoreFuture<'s, ()> {
        self.quirks.moved.fetch_add(content.len(), Relaxed);
        let used = || self.store.objects().values().map(Bytes::len).sum::<usize>();
        if self.quirks.capacity.is_some_and(|capacity| used() + content.len() > capacity) {
            refuse("the store is full")
        } else if self.quirks.throttles_names && self.store.objects().contains_key(name) {
            refuse("slow down")
        } else {
            self.store.put(name, content)
        }
    }

    fn delete<'s>(&'s self, name: &'s str) -> StoreFuture<'s, ()> {
        if self.quirks.denies_deleting { refuse("deleting is denied") } else { self.store.delete(name) }
    }
}
