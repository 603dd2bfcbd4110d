//! Wakes the loop, with a system call only if it may be asleep.

use std::{
    sync::{
        Arc,
        atomic::{AtomicBool, AtomicU8, Ordering::SeqCst},
    },
    task::Wake,
};

/// The loop may be asleep, here or in the application's own `Poll`.
const IDLE: u8 = 0;
/// A pass is under way.
const RUNNING: u8 = 1;
/// The loop needs another pass.
const NOTIFIED: u8 = 2;

/// The waker of the loop's task.
pub(super) struct Signal {
    state: AtomicU8,
    waker: mio::Waker,
}

/// The waker that the application gets.
pub(super) struct Interrupt {
    signal: Arc<Signal>,
    is_set: AtomicBool,
}

impl Signal {
    pub(super) fn new(waker: mio::Waker) -> Self {
        Self { state: AtomicU8::new(NOTIFIED), waker }
    }

    /// Covers all earlier wake-ups.
    pub(super) fn begin_pass(&self) {
        self.state.store(RUNNING, SeqCst);
    }

    pub(super) fn end_pass(&self) {
        // After a wake-up during the pass, the state stays as it is.
        let _ = self.state.compare_exchange(RUNNING, IDLE, SeqCst, SeqCst);
    }

    pub(super) fn is_idle(&self) -> bool {
        self.state.load(SeqCst) == IDLE
    }
}

impl Wake for Signal {
    fn wake(self: Arc<Self>) {
        self.wake_by_ref();
    }

    fn wake_by_ref(self: &Arc<Self>) {
        if self.state.swap(NOTIFIED, SeqCst) == IDLE {
            // This writes to a descriptor that the waker owns, and mio handles a full one.
            let _ = self.waker.wake();
        }
    }
}

impl Interrupt {
    pub(super) fn new(signal: Arc<Signal>) -> Self {
        Self { signal, is_set: AtomicBool::new(false) }
    }

    /// Whether it was woken since the last call.
    pub(super) fn take(&self) -> bool {
        self.is_set.swap(false, SeqCst)
    }
}

impl Wake for Interrupt {
    fn wake(self: Arc<Self>) {
        self.is_set.store(true, SeqCst);
        self.signal.wake_by_ref();
    }
}
