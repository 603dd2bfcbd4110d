//! Lets the supervisor of a run interrupt one of its threads for good.

use std::{ffi::c_int, sync::OnceLock};

static LAST_WORK: OnceLock<fn() -> !> = OnceLock::new();

/// Libraries count their own signals up from the lowest.
fn signal() -> c_int {
    libc::SIGRTMAX() - 1
}

/// Lets an [interrupted](interrupt) thread call `work`. It can block for ever on a lock that the thread was holding.
pub fn on_interrupt(work: fn() -> !) {
    LAST_WORK.get_or_init(|| work);
    // SAFETY: the handler has this signature. It never returns, so the interrupted code never sees what it has changed.
    unsafe { libc::signal(signal(), handle as *const () as libc::sighandler_t) };
}

/// Returns false if the process has no such thread.
pub fn interrupt(process: i32, thread: i32) -> bool {
    // SAFETY: it takes no pointers.
    unsafe { libc::syscall(libc::SYS_tgkill, process, thread, signal()) == 0 }
}

extern "C" fn handle(_signal: c_int) {
    if let Some(work) = LAST_WORK.get() {
        work();
    }
}
