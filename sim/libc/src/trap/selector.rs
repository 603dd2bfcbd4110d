//! Turns the trap on and off for a thread.

use std::{
    cell::Cell,
    ptr,
    sync::atomic::{AtomicUsize, Ordering},
};

use crate::abi::{Syscall, address_of};

const PR_SET_SYSCALL_USER_DISPATCH: usize = 59;
const PR_SYS_DISPATCH_ON: usize = 1;

/// Covers the two instructions with which glibc returns from a signal handler, and the address after them.
const RESTORER_LEN: usize = 10;
/// std reports a stack overflow on the signal stack. Its own one has no room for the decoders, or for a second signal.
const SIGNAL_STACK_LEN: usize = 256 << 10;
/// `SIGSYS` in a signal mask. Linux kills a process that has blocked it at a trapped call.
pub(super) const TRAP_SIGNAL: u64 = 1 << (libc::SIGSYS - 1);

/// The only code whose system calls are never trapped. It is 0 in a process without the trap.
static RESTORER: AtomicUsize = AtomicUsize::new(0);

thread_local! {
    // They have no destructor and no lazy initialiser, so the address of the selector is valid until the thread is gone.
    static SELECTOR: Cell<bool> = const { Cell::new(false) };
    static SIGNAL_STACK: Cell<*mut libc::c_void> = const { Cell::new(ptr::null_mut()) };
    static IS_REGISTERED: Cell<bool> = const { Cell::new(false) };
}

/// Whether this process sees the system calls that pass no replaced function of libc.
pub fn is_trapping() -> bool {
    RESTORER.load(Ordering::Relaxed) != 0
}

/// Returns false if Linux refuses.
pub(super) fn enable(restorer: usize) -> bool {
    if register(restorer) {
        RESTORER.store(restorer, Ordering::Relaxed);
    }
    is_trapping()
}

/// Prepares this thread for the decoders, and for the trap if the process has it. A new thread inherits neither.
pub(crate) fn prepare_thread() {
    if SIGNAL_STACK.get().is_null() {
        enlarge_signal_stack();
    }
    if is_trapping() && !IS_REGISTERED.get() {
        assert!(register(RESTORER.load(Ordering::Relaxed)), "Linux has allowed the trap for the first thread");
    }
}

pub(crate) fn set_armed(is_armed: bool) {
    // SAFETY: the pointer is that of a cell. Only Linux reads it, so the compiler must not drop the write.
    SELECTOR.with(|selector| unsafe { selector.as_ptr().write_volatile(is_armed) });
}

/// Unblocks `SIGSYS`, and returns the resulting signal mask of this thread.
pub(super) fn unblock_trap() -> u64 {
    let mut signals = TRAP_SIGNAL;
    let mut mask = 0_u64;
    let arguments = [libc::SIG_UNBLOCK as usize, address_of(&mut signals), address_of(&mut mask), size_of::<u64>()];
    // SAFETY: both sets have the given size. With these arguments, the call cannot fail.
    let _ = unsafe { Syscall::new(libc::SYS_rt_sigprocmask, &arguments).real() };
    mask & !TRAP_SIGNAL
}

fn register(restorer: usize) -> bool {
    let selector = SELECTOR.with(Cell::as_ptr) as usize;
    let arguments = [PR_SET_SYSCALL_USER_DISPATCH, PR_SYS_DISPATCH_ON, restorer, RESTORER_LEN, selector];
    // SAFETY: the selector lives as long as the thread, and a `bool` has only the two values that Linux accepts.
    if unsafe { Syscall::new(libc::SYS_prctl, &arguments).real() }.is_err() {
        return false;
    }
    IS_REGISTERED.set(true);
    unblock_trap();
    true
}

fn enlarge_signal_stack() {
    let access = libc::PROT_READ | libc::PROT_WRITE;
    let kind = libc::MAP_PRIVATE | libc::MAP_ANONYMOUS | libc::MAP_NORESERVE;
    // SAFETY: the system chooses an unused address, and the memory stays while it is the stack. Only a signal touches it.
    unsafe {
        let ss_sp = libc::mmap(ptr::null_mut(), SIGNAL_STACK_LEN, access, kind, -1, 0);
        if ss_sp != libc::MAP_FAILED {
            SIGNAL_STACK.set(ss_sp);
            libc::sigaltstack(&libc::stack_t { ss_sp, ss_flags: 0, ss_size: SIGNAL_STACK_LEN }, ptr::null_mut());
        }
    }
}

/// Frees the signal stack of a thread that ends.
pub(crate) fn free_signal_stack() {
    let ss_sp = SIGNAL_STACK.replace(ptr::null_mut());
    let disabled = libc::stack_t { ss_sp, ss_flags: libc::SS_DISABLE, ss_size: SIGNAL_STACK_LEN };
    // SAFETY: the memory is this thread's own, and is unmapped only once Linux has stopped using it.
    unsafe {
        if !ss_sp.is_null() && libc::sigaltstack(&disabled, ptr::null_mut()) == 0 {
            libc::munmap(ss_sp, SIGNAL_STACK_LEN);
        }
    }
}
