//! Lines of futures that wait for the same thing, such as a message or a free place, and are woken in turn.
//!
//! Waking the whole line would cost time in the square of its length. Waking only the first future could stall the
//! line, because that future may be dropped or no longer polled. So a short task goes on waking, until a future finds
//! nothing.

use std::{
    collections::BTreeMap,
    sync::{Arc, Mutex, MutexGuard, PoisonError},
    task::{Wake, Waker},
};

use crate::{runtime::Runtime, tasks::yield_now, waiters::Woken};

/// One line for each key. Bounded by the [`Turn`]s that exist. No other lock is taken while this one is held.
///
/// Check a condition and [wait](Turn::wait) under the lock under which it changes, so that no wake-up is lost.
pub(crate) struct Turns<K>(Arc<Shared<K>>);

struct Shared<K> {
    table: Mutex<Table<K>>,
    runtime: Arc<dyn Runtime>,
}

struct Table<K> {
    wakers: BTreeMap<(K, u64), Waker>,
    last_number: u64,
    /// The lines in which further futures may be able to go on.
    moving: BTreeMap<K, Progress>,
    has_task: bool,
}

struct Progress {
    /// The number of the first future that is known to have to wait.
    blocked: u64,
    /// The futures that have left since the last batch. The next batch grows by as many.
    left: usize,
}

/// A future's place in the lines. It keeps its rank until it is dropped.
pub(crate) struct Turn<'a, K: Ord + Clone> {
    shared: &'a Shared<K>,
    number: Option<u64>,
    line: Option<K>,
}

impl<K: Ord + Clone + Send + 'static> Turns<K> {
    pub(crate) fn new(runtime: &Arc<dyn Runtime>) -> Self {
        let table = Table { wakers: BTreeMap::new(), last_number: 0, moving: BTreeMap::new(), has_task: false };
        Self(Arc::new(Shared { table: Mutex::new(table), runtime: runtime.clone() }))
    }

    /// Returns a place whose rank is that of its first wait.
    #[inline]
    pub(crate) fn turn(&self) -> Turn<'_, K> {
        Turn { shared: &self.0, number: None, line: None }
    }

    /// Returns a place that ranks before all later ones.
    pub(crate) fn reserve(&self) -> Turn<'_, K> {
        Turn { shared: &self.0, number: Some(self.0.lock().next_number()), line: None }
    }

    /// Wakes the first future of a line, and the others as long as they can go on.
    pub(crate) fn wake_line(&self, line: &K, woken: &mut Woken) {
        self.begin_moving(&mut self.0.lock(), line, woken);
    }

    /// Calls [`wake_line`](Self::wake_line) for every line.
    pub(crate) fn wake_lines(&self, woken: &mut Woken) {
        let mut table = self.0.lock();
        let mut next = table.wakers.keys().next().map(|(line, _)| line.clone());
        while let Some(line) = next {
            self.begin_moving(&mut table, &line, woken);
            next = table.wakers.range((line, u64::MAX)..).next().map(|((line, _), _)| line.clone());
        }
    }

    /// Wakes every future, because all of them end.
    pub(crate) fn wake_all(&self, woken: &mut Woken) {
        woken.extend(std::mem::take(&mut self.0.lock().wakers).into_values());
    }

    fn begin_moving(&self, table: &mut Table<K>, line: &K, woken: &mut Woken) {
        let Some(first) = table.pop(line, u64::MAX) else { return };
        if table.first(line, u64::MAX).is_some() {
            let blocked = table.last_number + 1;
            table.moving.entry(line.clone()).or_insert(Progress { blocked, left: 0 }).blocked = blocked;
            if !std::mem::replace(&mut table.has_task, true) {
                // As a waker, so that the task is spawned when no lock is held.
                woken.push(self.0.clone().into());
            }
        }
        woken.push(first);
    }
}

impl<K> Clone for Turns<K> {
    fn clone(&self) -> Self {
        Self(self.0.clone())
    }
}

impl<K> Shared<K> {
    fn lock(&self) -> MutexGuard<'_, Table<K>> {
        self.table.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl<K: Ord + Clone + Send + 'static> Wake for Shared<K> {
    fn wake(self: Arc<Self>) {
        let runtime = self.runtime.clone();
        let task = async move {
            let mut is_moving = true;
            while is_moving {
                // The futures that were woken run first.
                yield_now().await;
                let mut woken = Woken::default();
                is_moving = self.lock().wake_batches(&mut woken);
                woken.wake();
            }
        };
        runtime.spawn("turns", Box::pin(task));
    }
}

impl<K: Ord + Clone> Table<K> {
    fn next_number(&mut self) -> u64 {
        self.last_number += 1;
        self.last_number
    }

    /// Returns the first entry of a line whose number is below `end`.
    fn first(&self, line: &K, end: u64) -> Option<(K, u64)> {
        self.wakers.range((line.clone(), 0)..(line.clone(), end)).next().map(|(entry, _)| entry.clone())
    }

    fn pop(&mut self, line: &K, end: u64) -> Option<Waker> {
        self.wakers.remove(&self.first(line, end)?)
    }

    /// Wakes the next futures of each moving line. Returns whether a line still moves.
    fn wake_batches(&mut self, woken: &mut Woken) -> bool {
        for (line, Progress { blocked, left }) in std::mem::take(&mut self.moving) {
            woken.extend(std::iter::from_fn(|| self.pop(&line, blocked)).take(left + 1));
            if self.first(&line, blocked).is_some() {
                self.moving.insert(line, Progress { blocked, left: 0 });
            }
        }
        self.has_task = !self.moving.is_empty();
        self.has_task
    }
}

impl<K: Ord + Clone> Turn<'_, K> {
    /// Waits in `line`, because the future cannot go on. Neither can the futures behind it.
    pub(crate) fn wait(&mut self, line: K, waker: &Waker) {
        let mut table = self.shared.lock();
        let number = *self.number.get_or_insert_with(|| table.next_number());
        if let Some(earlier) = self.line.replace(line.clone()) {
            table.wakers.remove(&(earlier, number));
        }

        if let Some(progress) = table.moving.get_mut(&line) {
            progress.blocked = progress.blocked.min(number);
        }
        table.wakers.insert((line, number), waker.clone());
    }

    #[inline(never)]
    fn leave(&self, line: K, number: u64) {
        let mut table = self.shared.lock();
        if table.wakers.remove(&(line.clone(), number)).is_none()
            && let Some(progress) = table.moving.get_mut(&line)
        {
            progress.left += 1;
        }
    }
}

impl<K: Ord + Clone> Drop for Turn<'_, K> {
    #[inline]
    fn drop(&mut self) {
        if let (Some(line), Some(number)) = (self.line.take(), self.number) {
            self.leave(line, number);
        }
    }
}
