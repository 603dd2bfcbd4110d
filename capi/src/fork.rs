//! Detects `fork` without a system call for each check.

use std::sync::atomic::{AtomicUsize, Ordering};

use crate::Result;

static GENERATION: AtomicUsize = AtomicUsize::new(0);

/// Returns a number that is higher in a child than in its parent, once [`watch`] was called.
#[inline]
pub(crate) fn generation() -> usize {
    GENERATION.load(Ordering::Relaxed)
}

/// Starts to count forks.
#[cfg(unix)]
#[allow(unsafe_code, reason = "the standard library has no fork handlers")]
pub(crate) fn watch() -> Result<()> {
    use std::sync::atomic::AtomicBool;

    // Not a `Once`, on which a child that was forked during the first call would wait for ever. Racing threads register
    // the handler twice, which is harmless.
    static IS_WATCHING: AtomicBool = AtomicBool::new(false);

    extern "C" fn in_child() {
        GENERATION.fetch_add(1, Ordering::Relaxed);
        #[cfg(feature = "capi")]
        crate::ffi::exit::forget_hosts();
    }

    if !IS_WATCHING.load(Ordering::Acquire) {
        // SAFETY: the handler only changes atomics, which is async-signal-safe and cannot unwind.
        if unsafe { libc::pthread_atfork(None, None, Some(in_child)) } != 0 {
            return Err(crate::ErrorKind::System.because("the system has no memory for a fork handler"));
        }
        IS_WATCHING.store(true, Ordering::Release);
    }
    Ok(())
}

/// Does nothing, because this system cannot fork.
#[cfg(not(unix))]
pub(crate) fn watch() -> Result<()> {
    Ok(())
}
