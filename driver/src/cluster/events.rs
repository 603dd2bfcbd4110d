//! The latest events of a cluster, which any number of readers can follow.

use std::{
    collections::VecDeque,
    fmt,
    future::poll_fn,
    sync::{Arc, Mutex, MutexGuard, PoisonError},
    task::Poll,
};

use septa_cluster::Event;

use crate::waiters::{Waiters, Woken};

/// Number of events that are kept. Stops a slow or absent reader from filling memory.
const MAX_EVENTS: usize = 1024;

/// A reader of a cluster's events. It neither delays the cluster nor keeps it running.
pub struct Events {
    log: EventLog,
    /// The number of the next event to read.
    position: u64,
    missed: u64,
    waiter: Option<u64>,
}

impl Events {
    /// Waits for the next event. `None` once the instance has stopped and all events were read. Cancel safe.
    pub async fn next(&mut self) -> Option<Event> {
        poll_fn(|cx| {
            let mut log = self.log.lock();
            self.missed += log.dropped.saturating_sub(self.position);
            self.position = self.position.max(log.dropped);
            let event = log.events.get((self.position - log.dropped) as usize).cloned();
            if event.is_some() {
                self.position += 1;
            } else if !log.is_closed {
                log.readers.wait(&mut self.waiter, cx.waker());
                return Poll::Pending;
            }
            Poll::Ready(event)
        })
        .await
    }

    /// Returns the number of events that this reader has skipped. When it grows, read the members and the state anew.
    pub fn missed(&self) -> u64 {
        self.missed
    }
}

impl Drop for Events {
    fn drop(&mut self) {
        self.log.lock().readers.forget(self.waiter);
    }
}

impl fmt::Debug for Events {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Events").field("missed", &self.missed).finish_non_exhaustive()
    }
}

#[derive(Clone, Default)]
pub(super) struct EventLog(Arc<Mutex<Log>>);

#[derive(Default)]
struct Log {
    events: VecDeque<Event>,
    dropped: u64,
    is_closed: bool,
    readers: Waiters,
}

impl EventLog {
    pub(super) fn reader(&self) -> Events {
        Events { log: self.clone(), position: 0, missed: 0, waiter: None }
    }

    pub(super) fn push(&self, event: Event, woken: &mut Woken) {
        let mut log = self.lock();
        if log.events.len() == MAX_EVENTS {
            log.events.pop_front();
            log.dropped += 1;
        }
        log.events.push_back(event);
        log.readers.wake_into(woken);
    }

    pub(super) fn close(&self, woken: &mut Woken) {
        let mut log = self.lock();
        log.is_closed = true;
        log.readers.wake_into(woken);
    }

    fn lock(&self) -> MutexGuard<'_, Log> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}
