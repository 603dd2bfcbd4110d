//! The IDs of simulated processes and threads.

use std::{
    cell::Cell,
    sync::{
        Arc, Mutex, Weak,
        atomic::{AtomicU32, Ordering},
    },
};

use super::threads::{is_blocking_thread, lock};
use crate::host::Host;

/// Linux's IDs are below this limit, so a call that the simulator misses cannot reach a real process.
const PID_MAX_LIMIT: u32 = 1 << 22;
/// The first ID of a run is one of this many. Runs of different seeds then name their real temporary files differently.
const SPREAD: u64 = 1 << 28;

thread_local! {
    static THREAD_ID: Cell<Option<u32>> = const { Cell::new(None) };
}

/// Gives each life of a host, and each thread, a new ID when it first asks for one.
pub(super) struct ProcessIds {
    of_scenario: u32,
    next: AtomicU32,
    of_lives: Mutex<Vec<(Weak<Host>, u32)>>,
}

impl ProcessIds {
    pub(super) fn new(random: u64) -> Self {
        let first = PID_MAX_LIMIT + (random % SPREAD) as u32;
        Self { of_scenario: first, next: AtomicU32::new(first + 1), of_lives: Mutex::default() }
    }

    pub(super) fn process(&self) -> u32 {
        let Some(host) = Host::current() else { return self.of_scenario };
        let mut lives = lock(&self.of_lives);
        if let Some((_, id)) = lives.iter().rfind(|(life, _)| life.as_ptr() == Arc::as_ptr(&host)) {
            return *id;
        }
        let id = self.take_next();
        lives.retain(|(life, _)| life.strong_count() > 0);
        lives.push((Arc::downgrade(&host), id));
        id
    }

    pub(super) fn thread(&self) -> u32 {
        // The tasks of all hosts share one real thread, which stands for the main thread of each.
        if !is_blocking_thread() {
            return self.process();
        }
        let id = THREAD_ID.get().unwrap_or_else(|| self.take_next());
        THREAD_ID.set(Some(id));
        id
    }

    fn take_next(&self) -> u32 {
        self.next.fetch_add(1, Ordering::Relaxed)
    }
}
