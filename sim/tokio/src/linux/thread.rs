//! One thread of a host.

use std::{
    cell::RefCell,
    mem::ManuallyDrop,
    sync::{Arc, OnceLock, atomic::AtomicBool},
};

use septa_sim_libc::Turn;

thread_local! {
    // The destructors of other thread-locals can still block, so this one has none.
    static CURRENT: ManuallyDrop<RefCell<Option<Arc<Thread>>>> = const { ManuallyDrop::new(RefCell::new(None)) };
}

#[derive(Default)]
pub(super) struct Thread {
    pub(super) turn: Turn,
    pub(super) name: OnceLock<String>,
    /// Its last wait has ended before the timeout.
    pub(super) was_woken: AtomicBool,
}

impl Thread {
    /// Returns `None` on the thread of the simulation, which runs the tasks.
    pub(super) fn current() -> Option<Arc<Self>> {
        CURRENT.with(|current| current.borrow().clone())
    }

    pub(super) fn set_current(thread: Option<Arc<Self>>) {
        CURRENT.with(|current| current.replace(thread));
    }
}
