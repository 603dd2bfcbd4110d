//! Decodes the calls whose real answers differ between machines or runs: randomness, cores, memory, IDs and names.

use std::{ffi::c_char, mem};

use crate::{
    abi::{Answer, Clock, Errno, Syscall, slice_at},
    cores::cores,
    kernel::{Kernel, Machine},
};

/// The memory of each host, in bytes. Half of it is reported as free.
const MEMORY: u64 = 8 << 30;

/// # Safety
/// The call must be valid.
pub(crate) unsafe fn decode(kernel: &dyn Kernel, machine: &dyn Machine, call: &Syscall) -> Option<Answer> {
    // SAFETY: the call is valid, and each arm takes the arguments as its number defines them.
    Some(unsafe {
        match call.number {
            libc::SYS_getrandom => fill_random(kernel, call.pointer(0), call.size(1)),
            libc::SYS_getpid | libc::SYS_getpgid | libc::SYS_getsid => Ok(machine.process_id() as usize),
            #[cfg(target_arch = "x86_64")]
            libc::SYS_getpgrp => Ok(machine.process_id() as usize),
            libc::SYS_getppid => Ok(1),
            // This checks whether the owner of a PID file lives. A host has only this process, its group and its parent.
            libc::SYS_kill if call.int(1) == 0 => match call.int(0).unsigned_abs() {
                id if id <= 1 || id == machine.process_id() => Ok(0),
                _ => Err(Errno(libc::ESRCH)),
            },
            libc::SYS_gettid => Ok(machine.thread_id() as usize),
            // smol probes for pidfds like this when it starts, and does without them.
            libc::SYS_pidfd_open if call.int(0).cast_unsigned() == machine.process_id() => Err(Errno(libc::ENOSYS)),
            libc::SYS_uname => call.write(0, system_name(machine)).map(|()| 0),
            libc::SYS_sysinfo => call.write(0, system_info(kernel)).map(|()| 0),
            libc::SYS_sched_getaffinity => call.buffer(2, 1).and_then(affinity),
            libc::SYS_getcpu => {
                // The core and its NUMA node are both optional.
                let _ = call.write(0, 0_u32);
                let _ = call.write(1, 0_u32);
                Ok(0)
            }
            // The seed decides which thread runs, so hints for the scheduler have no effect.
            libc::SYS_sched_setaffinity
            | libc::SYS_sched_setscheduler
            | libc::SYS_sched_setparam
            | libc::SYS_setpriority
            | libc::SYS_ioprio_set => Ok(0),
            libc::SYS_sched_getscheduler => Ok(libc::SCHED_OTHER as usize),
            libc::SYS_sched_getparam => call.write(1, 0_i32).map(|()| 0),
            // The system call returns 20 minus the nice value.
            libc::SYS_getpriority => Ok(20),
            _ => return None,
        }
    })
}

/// # Safety
/// `out` must be null or have room for `len` bytes.
pub(crate) unsafe fn fill_random(kernel: &dyn Kernel, out: *mut u8, len: usize) -> Answer {
    // Libraries probe for the function with a null pointer and a length of 0.
    if len > 0 {
        // SAFETY: see above.
        let buffer = unsafe { slice_at(out, len) }?;
        buffer.fill(0);
        kernel.fill_random(buffer);
    }
    Ok(len)
}

fn affinity(mask: &mut [u8]) -> Answer {
    let cores = (u64::MAX >> (64 - cores().count)).to_ne_bytes();
    mask.fill(0);
    *mask.first_chunk_mut().ok_or(Errno(libc::EINVAL))? = cores;
    Ok(cores.len())
}

fn system_name(machine: &dyn Machine) -> libc::utsname {
    libc::utsname {
        sysname: c_string("Linux"),
        nodename: c_string(&machine.host_name()),
        release: c_string("6.1.0"),
        version: c_string("#1 SMP"),
        machine: c_string(std::env::consts::ARCH),
        domainname: c_string("(none)"),
    }
}

fn c_string<const N: usize>(text: &str) -> [c_char; N] {
    let mut field = [0; N];
    for (out, byte) in field[..N - 1].iter_mut().zip(text.bytes()) {
        *out = byte as c_char;
    }
    field
}

fn system_info(kernel: &dyn Kernel) -> libc::sysinfo {
    // SAFETY: the struct holds only integers.
    let mut info: libc::sysinfo = unsafe { mem::zeroed() };
    info.uptime = kernel.now(Clock::Monotonic).as_secs().cast_signed();
    info.totalram = MEMORY;
    info.freeram = MEMORY / 2;
    info.mem_unit = 1;
    info.procs = 1;
    info
}
