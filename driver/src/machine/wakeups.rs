//! Wakers that record why they woke the machine's task, so that it polls only those sources.

use std::{
    collections::BTreeSet,
    mem,
    sync::{Arc, Mutex, MutexGuard, PoisonError},
    task::{Wake, Waker},
};

use septa_core::{ConnectionId, host::StreamId};

#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Source {
    Application,
    /// The bans have changed, and the connections of banned peers yield no more input.
    Bans,
    NodeEvents,
    Incoming,
    /// The stage of the node's shutdown.
    Shutdown,
    /// Its identify information, or whether it takes streams.
    Connection(ConnectionId),
    Stream(StreamId),
}

/// The sources that have woken the task, each at most once. No other lock is taken while this one is held.
#[derive(Clone, Default)]
pub(super) struct Wakeups(Arc<Mutex<Pending>>);

#[derive(Default)]
struct Pending {
    sources: BTreeSet<Source>,
    task: Option<Waker>,
}

impl Wakeups {
    pub(super) fn waker(&self, source: Source) -> Waker {
        Arc::new(SourceWaker { wakeups: self.clone(), source }).into()
    }

    pub(super) fn wake(&self, source: Source) {
        let mut pending = self.lock();
        pending.sources.insert(source);
        let task = pending.task.take();
        drop(pending);
        if let Some(waker) = task {
            waker.wake();
        }
    }

    /// Takes the sources, and registers `task` for the next one.
    pub(super) fn take(&self, task: &Waker) -> BTreeSet<Source> {
        let mut pending = self.lock();
        pending.task = Some(task.clone());
        mem::take(&mut pending.sources)
    }

    fn lock(&self) -> MutexGuard<'_, Pending> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

struct SourceWaker {
    wakeups: Wakeups,
    source: Source,
}

impl Wake for SourceWaker {
    fn wake(self: Arc<Self>) {
        self.wakeups.wake(self.source);
    }
}
