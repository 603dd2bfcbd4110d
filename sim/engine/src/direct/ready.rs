//! The queue of a node's sockets that are ready.

use std::{
    sync::{Arc, Mutex, MutexGuard, PoisonError},
    task::{Wake, Waker},
};

/// The woken sockets of one node, in order, so that a node with thousands does not scan them all.
#[derive(Default)]
pub(super) struct Ready(Mutex<State>);

#[derive(Default)]
struct State {
    woken: Vec<u32>,
    /// The task of the node.
    task: Option<Waker>,
}

/// The sockets that have a turn in one run of a task.
#[derive(Default)]
pub(super) struct Batch {
    pub(super) indexes: Vec<u32>,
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

    /// Moves the woken sockets to `batch`, each once. Later ones wake `task`. True if that may be a new task.
    pub(super) fn take(&self, task: &Waker, batch: &mut Batch) -> bool {
        let mut state = self.lock();
        batch.indexes.clear();
        if !state.woken.is_empty() {
            std::mem::swap(&mut state.woken, &mut batch.indexes);
            batch.remove_duplicates();
        }
        let is_known = state.task.as_ref().is_some_and(|known| known.will_wake(task));
        if !is_known {
            state.task = Some(task.clone());
        }
        !is_known
    }

    fn lock(&self) -> MutexGuard<'_, State> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl Batch {
    fn remove_duplicates(&mut self) {
        let Self { indexes, seen } = self;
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
