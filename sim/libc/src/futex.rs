//! Decodes the waits and wakes of locks.

use std::sync::atomic::{AtomicU32, Ordering};

use crate::{
    abi::{Answer, Clock, Errno, Syscall},
    kernel::Kernel,
};

/// # Safety
/// The call must be valid.
pub(crate) unsafe fn decode(kernel: &dyn Kernel, call: &Syscall) -> Option<Answer> {
    if call.number != libc::SYS_futex {
        return None;
    }
    match call.int(1) & libc::FUTEX_CMD_MASK {
        libc::FUTEX_WAKE => Some(Ok(kernel.wake(call.size(0), call.int(2).cast_unsigned() as usize))),
        // SAFETY: see above.
        libc::FUTEX_WAIT | libc::FUTEX_WAIT_BITSET => Some(unsafe { wait(kernel, call) }),
        _ => None,
    }
}

/// # Safety
/// The call must be a valid wait.
unsafe fn wait(kernel: &dyn Kernel, call: &Syscall) -> Answer {
    // SAFETY: the first argument points to an atomic.
    if unsafe { AtomicU32::from_ptr(call.pointer(0)) }.load(Ordering::SeqCst) != call.int(2).cast_unsigned() {
        return Err(Errno(libc::EAGAIN));
    }

    // SAFETY: the fourth argument is null or points to a `timespec`.
    let mut timeout = unsafe { call.timeout(3) }?;
    let flags = call.int(1);
    if flags & libc::FUTEX_CMD_MASK == libc::FUTEX_WAIT_BITSET {
        let clock = if flags & libc::FUTEX_CLOCK_REALTIME == 0 { Clock::Monotonic } else { Clock::Realtime };
        timeout = timeout.map(|deadline| deadline.saturating_sub(kernel.now(clock)));
    }
    if kernel.wait(Some(call.size(0)), timeout) { Ok(0) } else { Err(Errno(libc::ETIMEDOUT)) }
}
