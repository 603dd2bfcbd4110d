//! Passes on the calls about real signals, such as those of a crash, in a form that keeps the trap working.

use super::selector::{TRAP_SIGNAL, is_trapping, unblock_trap};
use crate::{
    abi::{Answer, Syscall, address_of},
    kernel::Machine,
};

/// The `sigaction` of the system call on x86-64, which differs from that of libc.
#[derive(Clone, Copy)]
#[repr(C)]
struct Action {
    handler: usize,
    flags: u64,
    restorer: usize,
    mask: u64,
}

/// # Safety
/// The call must be valid.
pub(crate) unsafe fn decode(machine: &dyn Machine, call: &Syscall) -> Option<Answer> {
    // SAFETY: the call is valid, and stays so without a new signal stack.
    Some(unsafe {
        match call.number {
            libc::SYS_rt_sigprocmask | libc::SYS_rt_sigaction | libc::SYS_sigaltstack if !is_trapping() => call.real(),
            libc::SYS_rt_sigprocmask => {
                let answer = call.real();
                unblock_trap();
                answer
            }
            libc::SYS_rt_sigaction => set_action(machine, call),
            // The thread keeps its large signal stack.
            libc::SYS_sigaltstack => Syscall::new(call.number, &[0, call.size(1)]).real(),
            libc::SYS_tgkill if call.int(2) == libc::SIGABRT => raise_abort(),
            _ => return None,
        }
    })
}

/// # Safety
/// The call must be a valid `rt_sigaction`.
unsafe fn set_action(machine: &dyn Machine, call: &Syscall) -> Answer {
    // SAFETY: the second argument is null or points to an action.
    let mut action = unsafe { call.read::<Action>(1) };
    let mut call = *call;
    if let Ok(action) = &mut action {
        if call.int(0) == libc::SIGSYS {
            return Err(
                machine.refuse("called `sigaction` for SIGSYS, which the simulator needs. Leave out that handler")
            );
        }
        action.mask &= !TRAP_SIGNAL;
        call.arguments[1] = address_of(action);
    }
    // SAFETY: the copy of the action outlives the call.
    unsafe { call.real() }
}

/// Sends the signal of `abort` with the real IDs. The caller knows only the simulated ones.
fn raise_abort() -> Answer {
    // SAFETY: these calls take no pointers.
    unsafe {
        let process = Syscall::new(libc::SYS_getpid, &[]).real()?;
        let thread = Syscall::new(libc::SYS_gettid, &[]).real()?;
        Syscall::new(libc::SYS_tgkill, &[process, thread, libc::SIGABRT as usize]).real()
    }
}
