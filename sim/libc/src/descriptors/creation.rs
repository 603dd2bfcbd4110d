//! Decodes the calls that create pipes, socket pairs, eventfds, timerfds and epoll instances.

use std::{ffi::c_int, os::fd::RawFd};

use crate::{
    abi::{Answer, Errno, Syscall},
    clocks::clock_of,
    kernel::Machine,
};

/// The flags that all these calls take, each under a name of its own.
const COMMON_FLAGS: c_int = libc::O_CLOEXEC | libc::O_NONBLOCK;

/// # Safety
/// The call must be valid.
pub(super) unsafe fn decode(machine: &dyn Machine, call: &Syscall) -> Option<Answer> {
    let table = machine.descriptors();
    let flags = |index, known: c_int| {
        if call.int(index) & !known == 0 { Ok(call.int(index)) } else { Err(Errno(libc::EINVAL)) }
    };
    // SAFETY: each use names the argument that points to room for two descriptors.
    let return_pair = |index, pair: Answer<[RawFd; 2]>| unsafe { call.write(index, pair?) }.map(|()| 0);

    let result = match call.number {
        libc::SYS_epoll_create1 => flags(0, libc::EPOLL_CLOEXEC).and_then(|flags| table.epoll(flags)),
        libc::SYS_eventfd2 => flags(1, COMMON_FLAGS | libc::EFD_SEMAPHORE)
            .and_then(|flags| table.eventfd(call.int(0).cast_unsigned().into(), flags)),
        libc::SYS_timerfd_create => flags(1, COMMON_FLAGS)
            .and_then(|flags| table.timerfd(clock_of(call.int(0)).ok_or(Errno(libc::EINVAL))?, flags)),
        libc::SYS_pipe2 => return_pair(0, table.pipe(flags(1, COMMON_FLAGS).ok()?)),
        #[cfg(target_arch = "x86_64")]
        libc::SYS_pipe => return_pair(0, table.pipe(0)),
        #[cfg(target_arch = "x86_64")]
        libc::SYS_epoll_create => table.epoll(0),
        _ => return None,
    };
    Some(result.map(|result| result as usize))
}
