//! Wakers that record why they woke the machine's task, so that it polls only those sources.

use std::{
    collections::BTreeSet,
    mem,
    sync::{Arc, Mutex, MutexGuard, PoisonError},
    task::{Poll, Wake, Waker},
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
    /// Whether the task lets the other ready tasks run before its next round.
    should_yield: bool,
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

    /// Makes the task yield before its next round, because other tasks are about to give commands.
    ///
    /// tokio runs a woken task before all others. Each command would then get a round and a system call of its own.
    pub(super) fn gather(&self) {
        self.lock().should_yield = true;
    }

    /// Takes the sources, and registers `task` for the next one. If it is pending, it has woken the task.
    pub(super) fn poll_take(&self, task: &Waker) -> Poll<BTreeSet<Source>> {
        let mut pending = self.lock();
        if mem::take(&mut pending.should_yield) {
            drop(pending);
            task.wake_by_ref();
            return Poll::Pending;
        }

        pending.task = Some(task.clone());
        Poll::Ready(mem::take(&mut pending.sources))
    }

    /// The streams among the sources, which stay pending.
    pub(super) fn ready_streams(&self) -> Vec<StreamId> {
        let stream = |source: &Source| if let Source::Stream(id) = source { Some(*id) } else { None };
        self.lock().sources.iter().filter_map(stream).collect()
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
