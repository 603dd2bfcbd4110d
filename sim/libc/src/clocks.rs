//! Decodes the calls that read a clock or sleep.

use std::{ffi::c_int, mem, time::Duration};

use libc::clockid_t;

use crate::{
    abi::{Answer, Clock, Syscall, duration_of, timespec_of, timeval_of},
    kernel::Kernel,
};

/// # Safety
/// The call must be valid.
pub(crate) unsafe fn decode(kernel: &dyn Kernel, call: &Syscall) -> Option<Answer> {
    // SAFETY: the call is valid, and each arm takes the arguments as its number defines them. `rusage` is plain data.
    let result = unsafe {
        match call.number {
            libc::SYS_clock_gettime => call.write(1, timespec_of(read(kernel, call.int(0))?)),
            // The results of the next three calls are optional.
            libc::SYS_clock_getres => call.write(1, timespec_of(Duration::from_nanos(1))).or(Ok(())),
            libc::SYS_gettimeofday => {
                let _ = call.write(0, timeval_of(kernel.now(Clock::Realtime)));
                let _ = call.write::<[c_int; 2]>(1, [0, 0]);
                Ok(())
            }
            #[cfg(target_arch = "x86_64")]
            libc::SYS_time => {
                let seconds = kernel.now(Clock::Realtime).as_secs();
                let _ = call.write(0, seconds);
                return Some(Ok(seconds as usize));
            }
            libc::SYS_getrusage => {
                call.write(1, libc::rusage { ru_utime: timeval_of(kernel.machine()?.cpu_time()), ..mem::zeroed() })
            }
            libc::SYS_times => {
                let tms_utime = ticks(kernel.machine()?.cpu_time());
                let _ = call.write(0, libc::tms { tms_utime, tms_stime: 0, tms_cutime: 0, tms_cstime: 0 });
                return Some(Ok(ticks(kernel.now(Clock::Monotonic)) as usize));
            }
            libc::SYS_nanosleep => sleep(kernel, call.read(0), Duration::ZERO),
            libc::SYS_clock_nanosleep if call.int(1) & libc::TIMER_ABSTIME == 0 => {
                sleep(kernel, call.read(2), Duration::ZERO)
            }
            libc::SYS_clock_nanosleep => sleep(kernel, call.read(2), read(kernel, call.int(0))?),
            _ => return None,
        }
    };
    Some(result.map(|()| 0))
}

/// Returns `None` for the clocks of CPU time, and for unknown ones.
pub(crate) fn clock_of(id: clockid_t) -> Option<Clock> {
    match id {
        libc::CLOCK_REALTIME | libc::CLOCK_REALTIME_COARSE | libc::CLOCK_REALTIME_ALARM | libc::CLOCK_TAI => {
            Some(Clock::Realtime)
        }
        libc::CLOCK_MONOTONIC
        | libc::CLOCK_MONOTONIC_COARSE
        | libc::CLOCK_MONOTONIC_RAW
        | libc::CLOCK_BOOTTIME
        | libc::CLOCK_BOOTTIME_ALARM => Some(Clock::Monotonic),
        _ => None,
    }
}

fn read(kernel: &dyn Kernel, id: clockid_t) -> Option<Duration> {
    match id {
        // A negative number names the CPU clock of a certain thread or process.
        ..0 | libc::CLOCK_PROCESS_CPUTIME_ID | libc::CLOCK_THREAD_CPUTIME_ID => Some(kernel.machine()?.cpu_time()),
        _ => Some(kernel.now(clock_of(id)?)),
    }
}

fn sleep(kernel: &dyn Kernel, end: Answer<libc::timespec>, start: Duration) -> Answer<()> {
    kernel.wait(None, Some(duration_of(end?)?.saturating_sub(start)));
    Ok(())
}

/// Linux reports 100 ticks a second to programs.
fn ticks(time: Duration) -> libc::clock_t {
    (time.as_millis() / 10) as libc::clock_t
}
