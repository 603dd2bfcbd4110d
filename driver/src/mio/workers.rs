//! Threads for calls that block, such as name lookups. They exist only while there is work.

use std::{
    collections::VecDeque,
    panic::{AssertUnwindSafe, catch_unwind},
    sync::{Arc, Mutex, MutexGuard, PoisonError},
    thread,
};

/// Maximum number of threads. Stops peers that name many hosts with silent name servers from using up threads.
const MAX_THREADS: usize = 64;
/// Maximum number of calls that wait for a thread; further ones fail. Stops the same from filling memory.
const MAX_QUEUED: usize = 1024;

type Work = Box<dyn FnOnce() + Send>;

#[derive(Default)]
pub(super) struct Workers(Arc<Mutex<State>>);

#[derive(Default)]
struct State {
    threads: usize,
    queue: VecDeque<Work>,
}

impl Workers {
    /// Runs `work` on a thread. Drops it if too much waits, or if the system has no thread for it.
    pub(super) fn spawn(&self, work: Work) {
        let mut state = lock(&self.0);
        if state.threads == MAX_THREADS {
            if state.queue.len() < MAX_QUEUED {
                state.queue.push_back(work);
            }
            return;
        }

        let shared = self.0.clone();
        if thread::Builder::new().name("septa lookup".to_owned()).spawn(move || run(&shared, work)).is_ok() {
            state.threads += 1;
        }
    }
}

fn run(shared: &Mutex<State>, mut work: Work) {
    loop {
        // The caller sees a panic as a failed call.
        let _ = catch_unwind(AssertUnwindSafe(work));

        let mut state = lock(shared);
        let Some(next) = state.queue.pop_front() else {
            state.threads -= 1;
            return;
        };
        work = next;
    }
}

fn lock(shared: &Mutex<State>) -> MutexGuard<'_, State> {
    shared.lock().unwrap_or_else(PoisonError::into_inner)
}

#[cfg(test)]
mod tests {
    use std::sync::{RwLock, mpsc};

    use super::*;

    #[test]
    fn work_beyond_the_threads_and_the_queue_is_dropped() {
        let workers = Workers::default();
        let gate = Arc::new(RwLock::new(()));
        let (done, results) = mpsc::channel();

        let closed = gate.write().unwrap();
        for number in 0..MAX_THREADS + MAX_QUEUED + 1 {
            let gate = gate.clone();
            let done = done.clone();
            workers.spawn(Box::new(move || {
                drop(gate.read());
                done.send(number).unwrap();
            }));
        }
        assert_eq!(lock(&workers.0).threads, MAX_THREADS);

        drop(closed);
        drop(done);
        let mut numbers = Vec::from_iter(results);
        numbers.sort_unstable();
        assert_eq!(numbers, Vec::from_iter(0..MAX_THREADS + MAX_QUEUED));
    }
}
