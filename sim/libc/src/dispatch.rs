//! Decides what becomes of a system call: it is simulated, or known to be harmless, or refused.
//!
//! An allocator makes system calls while it holds its lock. So a decoder must not allocate for a call that stays real.

use crate::{
    abi::{Answer, Errno, Syscall, keeping_errno},
    basic, clocks, descriptors, files, futex, harmless,
    kernel::Kernel,
    machine, real_files, refusals, resources, signals, sockets, system_files, threads,
    trap::signals as trap_signals,
};

/// Answers a call.
///
/// # Safety
/// The call must be valid.
pub(crate) unsafe fn dispatch(kernel: &dyn Kernel, call: &Syscall) -> Answer {
    keeping_errno(|| {
        // SAFETY: see above.
        let answer = unsafe { decode(kernel, call) };
        // A thread that repeats a refused call must pause too, since a run fails only between steps.
        if let (Err(Errno(libc::EAGAIN | libc::EPERM)), Some(threads)) = (answer, kernel.threads()) {
            threads.count_poll();
        }
        answer
    })
}

/// Each decoder returns `None` for the calls that it leaves to the later ones.
///
/// # Safety
/// The call must be valid.
unsafe fn decode(kernel: &dyn Kernel, call: &Syscall) -> Answer {
    // SAFETY: each of these functions needs only that the call is valid.
    unsafe {
        if let Some(answer) = harmless::decode_for_allocator(call) {
            return answer;
        }
        let Some(machine) = kernel.machine() else { return basic::answer(kernel, call) };
        clocks::decode(kernel, call)
            .or_else(|| futex::decode(kernel, call))
            .or_else(|| threads::decode(kernel.threads()?, call))
            .or_else(|| signals::decode(kernel.signals()?, || machine.process_id(), call))
            .or_else(|| sockets::decode(kernel.sockets()?, call))
            .or_else(|| machine::decode(kernel, machine, call))
            .or_else(|| resources::decode(machine, call))
            .or_else(|| system_files::decode(kernel, machine, call))
            .or_else(|| files::decode(kernel.files()?, call))
            .or_else(|| descriptors::decode(kernel, machine, call))
            .or_else(|| real_files::decode(kernel, call))
            .or_else(|| trap_signals::decode(machine, call))
            .or_else(|| harmless::decode(call))
            .unwrap_or_else(|| Err(refusals::refuse(machine, call.number)))
            .inspect(|result| descriptors::claim_result(machine, call, *result))
    }
}
