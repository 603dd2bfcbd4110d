//! Warns if a program exits while a host that it has not freed holds unconfirmed data.
//!
//! Other threads can be inside calls at the exit, so the handler reads only a count that those calls keep.

use std::sync::atomic::{AtomicUsize, Ordering};

use super::warning::warn_of_exit;
use crate::fork;

/// The number of [`Unconfirmed`] that this process has created and not dropped.
static HOSTS: AtomicUsize = AtomicUsize::new(0);

/// Counts a host as one with unconfirmed data, until it is dropped.
#[derive(Debug)]
pub(super) struct Unconfirmed {
    generation: usize,
}

impl Unconfirmed {
    pub(super) fn new() -> Self {
        #[cfg(not(target_os = "linux"))]
        register();
        HOSTS.fetch_add(1, Ordering::Relaxed);
        Self { generation: fork::generation() }
    }
}

impl Drop for Unconfirmed {
    fn drop(&mut self) {
        if self.generation == fork::generation() {
            HOSTS.fetch_sub(1, Ordering::Relaxed);
        }
    }
}

/// Clears the count in a forked child, whose parent still has the data. Async-signal-safe.
#[cfg(unix)]
pub(crate) fn forget_hosts() {
    HOSTS.store(0, Ordering::Relaxed);
}

extern "C" fn at_exit() {
    if HOSTS.load(Ordering::Relaxed) > 0 {
        warn_of_exit();
    }
}

/// Unlike a handler of `atexit`, this runs after all of the program's own handlers and static destructors, which can
/// still free a host. It also runs at `dlclose`. 101 is the last priority that is not reserved.
#[cfg(target_os = "linux")]
#[used]
#[unsafe(link_section = ".fini_array.00101")]
static AT_EXIT: extern "C" fn() = at_exit;

/// The C library binds the handler to this library, so that it does not outlive a `dlclose`.
#[cfg(not(target_os = "linux"))]
fn register() {
    use std::{ffi::c_int, sync::atomic::AtomicBool};

    static IS_REGISTERED: AtomicBool = AtomicBool::new(false);

    unsafe extern "C" {
        safe fn atexit(handler: extern "C" fn()) -> c_int;
    }

    if !IS_REGISTERED.swap(true, Ordering::Relaxed) {
        // There is nowhere to report that this has failed.
        let _ = atexit(at_exit);
    }
}
