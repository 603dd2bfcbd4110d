//! Decodes epoll, `poll` and `select`. Their signal masks are ignored, since no real signal interrupts a wait.

use std::{ffi::c_int, time::Duration};

use libc::{epoll_event, pollfd};

use super::real::{self, Kind};
use crate::{
    abi::{Answer, Errno, Syscall, is_virtual, slice_at},
    kernel::Machine,
};

/// # Safety
/// The call must be valid.
pub(super) unsafe fn decode(machine: &dyn Machine, call: &Syscall) -> Option<Answer> {
    // SAFETY: the call is valid, and each arm takes the arguments as its number defines them.
    Some(unsafe {
        match call.number {
            libc::SYS_epoll_ctl => epoll_control(machine, call),
            libc::SYS_epoll_pwait => epoll_wait(machine, call, millis(call.int(3))),
            libc::SYS_epoll_pwait2 => call.timeout(3).and_then(|timeout| epoll_wait(machine, call, timeout)),
            libc::SYS_ppoll => call.timeout(2).and_then(|timeout| poll(machine, call, timeout)),
            libc::SYS_pselect6 if fits_set(call) => call.timeout(4).and_then(|timeout| select(machine, call, timeout)),
            #[cfg(target_arch = "x86_64")]
            libc::SYS_epoll_wait => epoll_wait(machine, call, millis(call.int(3))),
            #[cfg(target_arch = "x86_64")]
            libc::SYS_poll => poll(machine, call, millis(call.int(2))),
            #[cfg(target_arch = "x86_64")]
            libc::SYS_select if fits_set(call) => {
                let micros = |time: libc::timeval| time.tv_sec.saturating_mul(1_000_000).saturating_add(time.tv_usec);
                let timeout = call.read(4).ok().map(|time| Duration::from_micros(micros(time).max(0).cast_unsigned()));
                select(machine, call, timeout)
            }
            _ => return None,
        }
    })
}

fn millis(timeout: c_int) -> Option<Duration> {
    u64::try_from(timeout).ok().map(Duration::from_millis)
}

/// # Safety
/// The call must be a valid `epoll_ctl`.
unsafe fn epoll_control(machine: &dyn Machine, call: &Syscall) -> Answer {
    let epoll = call.int(0);
    let operation = call.int(1);
    let fd = call.int(2);
    if !is_virtual(epoll) {
        return real::usable_kind(machine, "epoll_ctl", epoll).and(Err(Errno(libc::EINVAL)));
    }
    if !is_virtual(fd) {
        if real::kind_of(fd)? != Kind::Channel {
            return Err(Errno(libc::EPERM));
        }
        // If the test has built a tokio runtime before the run, all later ones watch its real pair for signals.
        return if real::is_socket_pair(fd) { Ok(0) } else { Err(real::refuse_channel(machine, "epoll_ctl")) };
    }

    let event = match operation {
        libc::EPOLL_CTL_DEL => epoll_event { events: 0, u64: 0 },
        // SAFETY: the other operations take an event.
        _ => unsafe { call.read(3) }?,
    };
    machine.descriptors().epoll_control(epoll, operation, fd, event).map(|()| 0)
}

/// # Safety
/// The first three arguments must be valid for `epoll_wait`.
unsafe fn epoll_wait(machine: &dyn Machine, call: &Syscall, timeout: Option<Duration>) -> Answer {
    let epoll = call.int(0);
    if !is_virtual(epoll) {
        return real::usable_kind(machine, "epoll_wait", epoll).and(Err(Errno(libc::EINVAL)));
    }
    let Ok(len @ 1..) = usize::try_from(call.int(2)) else { return Err(Errno(libc::EINVAL)) };
    // SAFETY: see above.
    machine.descriptors().epoll_wait(epoll, unsafe { slice_at(call.pointer(1), len) }?, timeout)
}

/// # Safety
/// The first two arguments must be valid for `poll`.
unsafe fn poll(machine: &dyn Machine, call: &Syscall, timeout: Option<Duration>) -> Answer {
    // SAFETY: see above.
    poll_entries(machine, unsafe { slice_at(call.pointer(0), call.int(1).cast_unsigned() as usize) }?, timeout)
}

fn poll_entries(machine: &dyn Machine, entries: &mut [pollfd], timeout: Option<Duration>) -> Answer {
    if entries.iter().any(|entry| !is_virtual(entry.fd) && real::kind_of(entry.fd) == Ok(Kind::Channel)) {
        return Err(real::refuse_channel(machine, "poll"));
    }
    machine.descriptors().poll(entries, timeout)
}

fn fits_set(select: &Syscall) -> bool {
    (0..=libc::FD_SETSIZE as c_int).contains(&select.int(0))
}

/// Answers a `select` that only sleeps, or asks for real files.
///
/// # Safety
/// The first four arguments must be valid for `select`.
unsafe fn select(machine: &dyn Machine, call: &Syscall, timeout: Option<Duration>) -> Answer {
    let count = call.int(0) as usize;
    let mut entries = Vec::new();
    for (index, events) in [(1, libc::POLLIN), (2, libc::POLLOUT), (3, libc::POLLPRI)] {
        // SAFETY: each set is null, or has a bit for each descriptor.
        let Ok(set) = (unsafe { slice_at::<u64>(call.pointer(index), count.div_ceil(64)) }) else { continue };
        let members = (0..count).filter(|fd| set[fd / 64] & (1 << (fd % 64)) != 0);
        entries.extend(members.map(|fd| pollfd { fd: fd as c_int, events, revents: 0 }));
        // A file is always readable and writable, so only this set changes.
        if events == libc::POLLPRI {
            set.fill(0);
        }
    }
    poll_entries(machine, &mut entries, timeout)
}
