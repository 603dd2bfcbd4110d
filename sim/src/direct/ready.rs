//! The queue of a node's sockets that are ready.

use std::{
    sync::{
        Arc, Mutex, MutexGuard, PoisonError,
        atomic::{AtomicBool, Ordering},
    },
    task::{Wake, Waker},
};

/// The woken sockets of one node, each once and in order, so that a node with thousands does not scan them all.
#[derive(Default)]
pub(super) struct Ready(Mutex<State>);

#[derive(Default)]
struct State {
    marked: Vec<u32>,
    /// The task of the node.
    task: Option<Waker>,
    /// The task runs and will look again before it sleeps.
    is_running: bool,
}

/// The waker of one socket.
pub(super) struct Mark {
    /// Small, as there is one of these for each connection.
    index: u32,
    is_marked: AtomicBool,
    ready: Arc<Ready>,
}

impl Mark {
    pub(super) fn new(index: usize, ready: Arc<Ready>) -> Arc<Self> {
        let index = u32::try_from(index).expect("fewer than four thousand million sockets");
        Arc::new(Self { index, is_marked: AtomicBool::new(false), ready })
    }

    /// Starts the socket's turn. From now on it can be marked again.
    pub(super) fn clear(&self) {
        self.is_marked.store(false, Ordering::Relaxed);
    }

    /// Schedules a turn for the socket.
    pub(super) fn set(&self) {
        // A run of the world has one thread.
        if !self.is_marked.swap(true, Ordering::Relaxed) {
            self.ready.push(self.index);
        }
    }
}

impl Wake for Mark {
    fn wake(self: Arc<Self>) {
        self.wake_by_ref();
    }

    fn wake_by_ref(self: &Arc<Self>) {
        self.set();
    }
}

impl Ready {
    /// Starts a run of the node's task. True if the task may differ from that of the last run.
    pub(super) fn begin(&self, task: &Waker) -> bool {
        let mut state = self.lock();
        state.is_running = true;
        let is_known = state.task.as_ref().is_some_and(|known| known.will_wake(task));
        if !is_known {
            state.task = Some(task.clone());
        }
        !is_known
    }

    /// Exchanges the list for `empty`.
    pub(super) fn swap(&self, empty: &mut Vec<u32>) {
        std::mem::swap(&mut self.lock().marked, empty);
    }

    /// Ends the run. True if sockets were marked in the meantime, so that the task must run again.
    pub(super) fn end(&self) -> bool {
        let mut state = self.lock();
        state.is_running = false;
        !state.marked.is_empty()
    }

    fn push(&self, index: u32) {
        let task = {
            let mut state = self.lock();
            state.marked.push(index);
            // The first one has woken it.
            if state.is_running || state.marked.len() > 1 { None } else { state.task.clone() }
        };
        if let Some(task) = task {
            task.wake();
        }
    }

    fn lock(&self) -> MutexGuard<'_, State> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}
