//! Creates and watches the process of a run.

use std::{
    io,
    os::unix::process::CommandExt,
    panic::{AssertUnwindSafe, catch_unwind},
    process::Command,
    ptr,
    sync::atomic::AtomicU64,
    time::Duration,
};

use crate::{abi::duration_of, cores::DEFAULT_COUNT};

/// The exit code of a Rust program that panics.
const PANICKED: i32 = 101;

/// Runs `work` in a copy of this process, and returns its ID. The copy ends after `work`, or when this thread ends.
///
/// The copy has no other threads. They must be idle, because a lock that one of them holds stays locked in the copy.
///
/// # Errors
/// The system has refused another process.
pub fn fork(work: impl FnOnce()) -> io::Result<i32> {
    // SAFETY: glibc keeps its allocator usable in the child, and the child never returns to the caller.
    match unsafe { libc::fork() } {
        -1 => Err(io::Error::last_os_error()),
        0 => {
            // SAFETY: it takes no pointers.
            unsafe { libc::prctl(libc::PR_SET_PDEATHSIG, libc::SIGKILL as libc::c_ulong) };
            let result = catch_unwind(AssertUnwindSafe(work));
            exit(if result.is_ok() { 0 } else { PANICKED })
        }
        child => Ok(child),
    }
}

/// Ends the process without its exit handlers, which could wait for threads that a copy does not have.
pub fn exit(code: i32) -> ! {
    // SAFETY: it takes no pointers.
    unsafe { libc::_exit(code) }
}

/// Gives the program the same addresses at each start, unless the system forbids that, as some containers do.
pub fn disable_address_randomization(command: &mut Command) {
    // SAFETY: `personality` is a plain system call, so it can be made between `fork` and `exec`.
    unsafe {
        command.pre_exec(|| {
            libc::personality(libc::ADDR_NO_RANDOMIZE as libc::c_ulong);
            Ok(())
        });
    }
}

/// Returns a counter that this process shares with those that it [forks](fork) later. Its page is never freed.
///
/// # Errors
/// The system has no memory left.
pub fn shared_counter() -> io::Result<&'static AtomicU64> {
    let access = libc::PROT_READ | libc::PROT_WRITE;
    let kind = libc::MAP_SHARED | libc::MAP_ANONYMOUS;
    // SAFETY: the system chooses an unused address.
    let page = unsafe { libc::mmap(ptr::null_mut(), size_of::<u64>(), access, kind, -1, 0) };
    if page == libc::MAP_FAILED {
        return Err(io::Error::last_os_error());
    }
    // SAFETY: the page is aligned, filled with zeros and never unmapped, and it is only accessed through this atomic.
    Ok(unsafe { AtomicU64::from_ptr(page.cast()) })
}

/// Returns the CPU time that a process has used, or `None` if the system does not tell.
pub fn cpu_time_of(process: i32) -> Option<Duration> {
    let mut clock = 0;
    let mut time = libc::timespec { tv_sec: 0, tv_nsec: 0 };
    // SAFETY: all pointers are to local variables of the right types.
    unsafe {
        let is_read = libc::clock_getcpuclockid(process, &mut clock) == 0 && libc::clock_gettime(clock, &mut time) == 0;
        if is_read { duration_of(time).ok() } else { None }
    }
}

/// Makes C's `printf` write each line at once. Otherwise a line would reach the log of another host, or none.
pub fn buffer_c_output_by_line() {
    unsafe extern "C" {
        static mut stdout: *mut libc::FILE;
    }
    // SAFETY: glibc sets up the stream before `main`, and allows a change of its mode at any time.
    unsafe { libc::setvbuf(stdout, ptr::null_mut(), libc::_IOLBF, 0) };
}

/// Gives `malloc` the number of arenas that fits the simulated cores.
///
/// It could otherwise count the real ones. Addresses would then differ between machines, and some hashers use them.
pub fn fix_malloc_arenas() {
    const ARENAS_PER_CORE: i32 = 8;
    // SAFETY: it takes no pointers.
    unsafe { libc::mallopt(libc::M_ARENA_MAX, ARENAS_PER_CORE * i32::from(DEFAULT_COUNT)) };
}
