//! First-in, first-out lines of tasks, one for each key.

use std::{
    collections::BTreeMap,
    sync::{
        Arc, Mutex, MutexGuard, PoisonError,
        atomic::{
            AtomicBool,
            Ordering::{Acquire, Release},
        },
    },
    task::{Poll, Waker},
};

/// Bounded by the [`Ticket`]s that exist: each removes its entry. No other lock is taken while this one is held.
pub(crate) struct Lines<K> {
    table: Mutex<Table<K>>,
    is_empty: AtomicBool,
}

struct Table<K> {
    wakers: BTreeMap<(K, u64), Option<Waker>>,
    last_number: u64,
}

/// A place in a line, until it is dropped.
pub(crate) struct Ticket<K: Ord + Clone> {
    lines: Arc<Lines<K>>,
    key: K,
    number: u64,
}

impl<K> Default for Lines<K> {
    fn default() -> Self {
        Self { table: Mutex::new(Table { wakers: BTreeMap::new(), last_number: 0 }), is_empty: AtomicBool::new(true) }
    }
}

impl<K: Ord + Clone> Lines<K> {
    pub(crate) fn join(self: &Arc<Self>, key: K) -> Ticket<K> {
        let mut table = self.lock();
        table.last_number += 1;
        let number = table.last_number;
        table.wakers.insert((key.clone(), number), None);
        self.is_empty.store(false, Release);
        Ticket { lines: self.clone(), key, number }
    }

    /// Whether all lines are empty. Takes no lock.
    #[inline]
    pub(crate) fn is_empty(&self) -> bool {
        self.is_empty.load(Acquire)
    }

    fn lock(&self) -> MutexGuard<'_, Table<K>> {
        self.table.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl<K: Ord + Clone> Ticket<K> {
    /// Ready once all earlier tickets of its line were dropped.
    pub(crate) fn poll_first(&self, waker: &Waker) -> Poll<()> {
        let mut table = self.lines.lock();
        if table.wakers.range(self.at(0)..self.at(self.number)).next().is_none() {
            return Poll::Ready(());
        }
        table.wakers.insert(self.at(self.number), Some(waker.clone()));
        Poll::Pending
    }

    fn at(&self, number: u64) -> (K, u64) {
        (self.key.clone(), number)
    }
}

impl<K: Ord + Clone> Drop for Ticket<K> {
    fn drop(&mut self) {
        let mut table = self.lines.lock();
        table.wakers.remove(&self.at(self.number));
        self.lines.is_empty.store(table.wakers.is_empty(), Release);
        let first = table.wakers.range_mut(self.at(0)..self.at(u64::MAX)).next();
        let waker = first.and_then(|(_, waker)| waker.take());
        drop(table);

        if let Some(waker) = waker {
            waker.wake();
        }
    }
}
