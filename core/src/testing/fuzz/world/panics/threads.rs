//! Panics on other threads than a fuzzer's own.
//!
//! A thread does not know which test has spawned it. So each fuzzer of the process hears of each such panic, and can
//! pause the others to see whether its own runs cause it.

use alloc::{
    collections::{BTreeMap, BTreeSet},
    string::{String, ToString},
    vec::Vec,
};
use core::{mem, time::Duration};
use std::{
    panic::PanicHookInfo,
    sync::{Condvar, Mutex, MutexGuard, PoisonError},
    thread,
};

use super::record::Panic;

/// How often a paused fuzzer tells its watchdog that it does not hang.
const HEARTBEAT: Duration = Duration::from_millis(10);

static FUZZERS: Mutex<Fuzzers> = Mutex::new(Fuzzers { all: BTreeMap::new(), alone: None, claimed: BTreeSet::new() });
static CHANGED: Condvar = Condvar::new();

struct Fuzzers {
    all: BTreeMap<u64, Entry>,
    /// The fuzzer that pauses the others.
    alone: Option<u64>,
    /// The places of the panics that some fuzzer has reported or allowed.
    claimed: BTreeSet<String>,
}

struct Entry {
    allowed: Vec<String>,
    /// False under libFuzzer, and wherever else no other test can be running.
    has_test_thread: bool,
    is_running: bool,
    /// One panic for each place.
    inbox: Vec<Panic>,
}

fn fuzzers() -> MutexGuard<'static, Fuzzers> {
    FUZZERS.lock().unwrap_or_else(PoisonError::into_inner)
}

/// Passes a panic to the fuzzers. Returns true if it must be kept from the earlier hook, which may abort.
pub(crate) fn record(info: &PanicHookInfo<'_>) -> bool {
    if fuzzers().all.is_empty() {
        return false;
    }
    let panic = Panic::new(info);
    let Fuzzers { all, alone, claimed } = &mut *fuzzers();
    let mut is_muted = false;
    for (id, entry) in all {
        let is_paused = !entry.is_running && alone.is_some_and(|other| other != *id);
        if panic.is_among(&entry.allowed) {
            claimed.insert(panic.place.clone());
            is_muted |= !entry.has_test_thread;
        } else if !is_paused && entry.inbox.iter().all(|known| known.place != panic.place) {
            entry.inbox.push(panic.clone());
        }
    }
    is_muted
}

/// Tells the other fuzzers that they need not warn of this panic.
pub(crate) fn claim(panic: &Panic) {
    fuzzers().claimed.insert(panic.place.clone());
}

pub(crate) fn is_claimed(panic: &Panic) -> bool {
    fuzzers().claimed.contains(&panic.place)
}

/// Receives the panics of threads for one fuzzer.
pub(crate) struct Listener(u64);

impl Listener {
    pub(crate) fn new(allowed: &[String]) -> Self {
        let has_test_thread = thread::current().name().is_some_and(|name| name != "main");
        let all = &mut fuzzers().all;
        let id = all.last_key_value().map_or(0, |(last, _)| last + 1);
        all.insert(id, Entry { allowed: allowed.to_vec(), has_test_thread, is_running: false, inbox: Vec::new() });
        Self(id)
    }

    /// Returns the panics since the last call, except those on the main threads of other tests.
    pub(crate) fn take(&self) -> Vec<Panic> {
        let mut panics = mem::take(&mut self.entry(&mut fuzzers()).inbox);
        panics.retain(|panic| !panic.backtrace.to_string().contains(" test::run_test"));
        panics
    }

    /// Calls `run` once this fuzzer is not paused.
    pub(crate) fn run<T>(&self, heartbeat: impl Fn(), run: impl FnOnce() -> T) -> T {
        self.entry(&mut self.wait_for_turn(heartbeat)).is_running = true;
        let outcome = run();
        self.entry(&mut fuzzers()).is_running = false;
        CHANGED.notify_all();
        outcome
    }

    /// Waits for the current runs of the other fuzzers, and keeps them from starting new ones.
    pub(crate) fn pause_others(&self, heartbeat: impl Fn()) {
        self.wait_for_turn(&heartbeat).alone = Some(self.0);
        drop(wait_until(heartbeat, |fuzzers| fuzzers.all.values().all(|entry| !entry.is_running)));
    }

    pub(crate) fn resume_others(&self) {
        fuzzers().alone.take_if(|id| *id == self.0);
        CHANGED.notify_all();
    }

    fn wait_for_turn(&self, heartbeat: impl Fn()) -> MutexGuard<'static, Fuzzers> {
        wait_until(heartbeat, |fuzzers| fuzzers.alone.is_none_or(|id| id == self.0))
    }

    fn entry<'a>(&self, fuzzers: &'a mut Fuzzers) -> &'a mut Entry {
        fuzzers.all.get_mut(&self.0).expect("only `drop` removes it")
    }
}

impl Drop for Listener {
    fn drop(&mut self) {
        self.resume_others();
        fuzzers().all.remove(&self.0);
    }
}

fn wait_until(heartbeat: impl Fn(), is_ready: impl Fn(&Fuzzers) -> bool) -> MutexGuard<'static, Fuzzers> {
    let mut guard = fuzzers();
    while !is_ready(&guard) {
        heartbeat();
        guard = CHANGED.wait_timeout(guard, HEARTBEAT).unwrap_or_else(PoisonError::into_inner).0;
    }
    guard
}
