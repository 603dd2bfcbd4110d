//! Randomness, the facts of the machine, and `syscall` itself.

use std::ffi::{c_int, c_long, c_uint, c_void};

use libc::pid_t;

use super::macros::Opaque;
use crate::{
    abi::{Syscall, c_result, fail, slice_at},
    cores::cores,
    dispatch::dispatch,
    machine::fill_random,
    worker,
};

/// The longest request that `getentropy` accepts, in bytes.
const MAX_ENTROPY_LEN: usize = 256;

system_calls! {
    fn getpid() -> pid_t = SYS_getpid();
    fn uname(out: Opaque) -> c_int = SYS_uname(out);
    fn getrlimit(resource: c_uint, out: Opaque) -> c_int = SYS_prlimit64(0, resource, 0, out);
    fn setrlimit(resource: c_uint, limit: Opaque) -> c_int = SYS_prlimit64(0, resource, limit);
}

replace! {
    fn syscall(kernel, number: c_long, a: usize, b: usize, c: usize, d: usize, e: usize, f: usize) -> c_long {
        // SAFETY: the caller upholds the contract of the system call.
        Some(c_result(unsafe { dispatch(kernel, &Syscall { number, arguments: [a, b, c, d, e, f] }) }))
    } otherwise {
        match number {
            // SAFETY: the arguments are those of `getrandom`, which version 0.2 of that crate calls in this way.
            libc::SYS_getrandom => unsafe { worker::before_real_random(a as *mut u8, b, c as c_uint) }.map(|len| len as c_long),
            _ => None,
        }
    }

    fn getrandom(kernel, out: *mut u8, len: usize, flags: c_uint) -> isize {
        // SAFETY: the caller provides room for `len` bytes.
        Some(c_result(unsafe { fill_random(kernel, out, len) }) as isize)
    } otherwise {
        // SAFETY: the same.
        unsafe { worker::before_real_random(out, len, flags) }
    }

    fn getentropy(kernel, out: *mut u8, len: usize) -> c_int {
        if len > MAX_ENTROPY_LEN {
            return Some(fail(libc::EIO));
        }
        // SAFETY: the caller provides room for `len` bytes.
        Some(c_result(unsafe { fill_random(kernel, out, len) }.map(|_| 0)) as c_int)
    }

    fn gethostname(kernel, out: *mut u8, len: usize) -> c_int {
        let name = kernel.machine()?.host_name() + "\0";
        if name.len() > len {
            return Some(fail(libc::ENAMETOOLONG));
        }
        // SAFETY: the caller provides room for `len` bytes.
        unsafe { slice_at(out, name.len()) }.ok()?.copy_from_slice(name.as_bytes());
        Some(0)
    }

    fn sched_getaffinity(kernel, pid: pid_t, len: usize, out: Opaque) -> c_int {
        kernel.machine()?;
        let call = Syscall::new(libc::SYS_sched_getaffinity, &[pid as usize, len, out as usize]);
        // SAFETY: the caller provides room for `len` bytes.
        Some(c_result(unsafe { dispatch(kernel, &call) }.map(|_| 0)) as c_int)
    }

    // The original reads a page that Linux keeps up to date.
    fn sched_getcpu(kernel) -> c_int {
        kernel.machine().map(|_| 0)
    }

    fn sysconf(kernel, name: c_int) -> c_long {
        kernel.machine()?;
        matches!(name, libc::_SC_NPROCESSORS_CONF | libc::_SC_NPROCESSORS_ONLN).then_some(cores().count.into())
    }
}

/// Whether code that looks up the functions while it runs, as the crate `getrandom` does, finds those of this crate.
pub fn are_functions_replaced() -> bool {
    // SAFETY: the name is a C string.
    let found = unsafe { libc::dlsym(libc::RTLD_DEFAULT, c"getrandom".as_ptr()) };
    found == getrandom as *mut c_void
}
