//! The queue of a host's sockets that are ready.

use std::{
    sync::{Arc, Mutex, MutexGuard, PoisonError},
    task::{Wake, Waker},
};

/// The woken sockets of one host, in order, so that a host with thousands does not scan them all.
#[derive(Default)]
pub(super) struct Ready(Mutex<State>);

#[derive(Default)]
struct State {
    woken: Vec<u32>,
    /// The task of the host.
    task: Option<Waker>,
}

/// The sockets that were ready at one moment, and the progress of their turns.
#[derive(Default)]
pub(super) struct Batch {
    indexes: Vec<u32>,
    /// Number of turns that have ended.
    done: usize,
    /// The cost of the reads in the current turn.
    pub(super) spent: usize,
    /// Scratch space for removing duplicates. All false between calls.
    seen: Vec<bool>,
}

struct SocketWaker {
    index: u32,
    ready: Arc<Ready>,
}

impl Ready {
    /// Creates a waker that schedules a turn for a socket.
    pub(super) fn waker(self: &Arc<Self>, index: usize) -> Waker {
        let index = u32::try_from(index).expect("fewer than four billion sockets");
        Arc::new(SocketWaker { index, ready: self.clone() }).into()
    }

    /// Sets the task that a ready socket wakes. True if that may be a new task.
    pub(super) fn set_task(&self, task: &Waker) -> bool {
        let mut state = self.lock();
        let is_known = state.task.as_ref().is_some_and(|known| known.will_wake(task));
        if !is_known {
            state.task = Some(task.clone());
        }
        !is_known
    }

    /// Moves the woken sockets to `batch`, each once.
    pub(super) fn take(&self, batch: &mut Batch) {
        let mut state = self.lock();
        batch.indexes.clear();
        batch.done = 0;
        if !state.woken.is_empty() {
            std::mem::swap(&mut state.woken, &mut batch.indexes);
            batch.remove_duplicates();
        }
    }

    /// Adds the woken sockets to the turns that are left in `batch`.
    pub(super) fn append(&self, batch: &mut Batch) {
        batch.indexes.drain(..batch.done);
        batch.done = 0;
        batch.indexes.append(&mut self.lock().woken);
        batch.remove_duplicates();
    }

    fn lock(&self) -> MutexGuard<'_, State> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl Batch {
    /// Returns the socket whose turn it is, or the one that is `ahead` turns later.
    #[inline]
    pub(super) fn peek(&self, ahead: usize) -> Option<usize> {
        self.indexes.get(self.done + ahead).map(|index| *index as usize)
    }

    #[inline]
    pub(super) fn end_turn(&mut self) {
        self.done += 1;
        self.spent = 0;
    }

    fn remove_duplicates(&mut self) {
        let Self { indexes, seen, .. } = self;
        if indexes.len() > 1 {
            seen.resize(indexes.iter().fold(seen.len(), |len, index| len.max(*index as usize + 1)), false);
            indexes.retain(|index| !std::mem::replace(&mut seen[*index as usize], true));
            indexes.iter().for_each(|index| seen[*index as usize] = false);
        }
    }
}

impl Wake for SocketWaker {
    fn wake(self: Arc<Self>) {
        self.wake_by_ref();
    }

    fn wake_by_ref(self: &Arc<Self>) {
        let task = {
            let mut state = self.ready.lock();
            state.woken.push(self.index);
            // Only the first socket has to wake the task.
            if state.woken.len() > 1 { None } else { state.task.clone() }
        };
        if let Some(task) = task {
            task.wake();
        }
    }
}
