//! The calls that go to Linux as they are. They reach nothing outside the run's process, and never wait.

#![allow(non_upper_case_globals, reason = "libc names the numbers of system calls")]

use libc::*;

use crate::abi::{Answer, Syscall};

/// Whether a call only manages memory. No decoder sees it, since the allocator may be locked.
pub(crate) fn is_of_allocator(call: &Syscall) -> bool {
    match call.number {
        SYS_brk | SYS_mprotect | SYS_madvise | SYS_mremap => true,
        SYS_mmap => call.int(3) & MAP_ANONYMOUS != 0,
        _ => false,
    }
}

/// # Safety
/// The call must be valid.
pub(crate) unsafe fn decode(call: &Syscall) -> Option<Answer> {
    // SAFETY: see above.
    is_harmless(call).then(|| unsafe { call.real() })
}

fn is_harmless(call: &Syscall) -> bool {
    match call.number {
        // Memory.
        SYS_munmap | SYS_msync | SYS_mincore | SYS_mlock | SYS_mlock2 | SYS_munlock | SYS_mlockall | SYS_munlockall
        | SYS_membarrier | SYS_mbind | SYS_get_mempolicy => true,
        // The bookkeeping of a thread.
        SYS_set_robust_list | SYS_rseq | SYS_sched_yield | SYS_sched_get_priority_min | SYS_sched_get_priority_max => {
            true
        }
        #[cfg(target_arch = "x86_64")]
        SYS_arch_prctl => true,
        SYS_prctl => matches!(
            call.int(0),
            PR_SET_NAME
                | PR_GET_NAME
                | PR_SET_VMA
                | PR_SET_DUMPABLE
                | PR_GET_DUMPABLE
                | PR_SET_TIMERSLACK
                | PR_GET_TIMERSLACK
                | PR_SET_THP_DISABLE
                | PR_GET_THP_DISABLE
                | GET_AUXILIARY_VECTOR
        ),
        // The user and the limits of the process, which must fit the real files that it can use.
        SYS_getuid | SYS_geteuid | SYS_getgid | SYS_getegid | SYS_getresuid | SYS_getresgid | SYS_getgroups => true,
        SYS_prlimit64 => call.int(0) == 0,
        // The end of the process is reported by its supervisor.
        SYS_exit_group => true,
        _ => false,
    }
}

/// `PR_GET_AUXV`, with which rustix learns the size of a page.
const GET_AUXILIARY_VECTOR: c_int = 0x4155_5856;
