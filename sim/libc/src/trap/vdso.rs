//! Makes the functions of the vDSO plain system calls, so that the trap sees them.
//!
//! Linux maps that library into each process, to answer without a system call. rustix finds it without libc.

use std::{
    ffi::{CStr, c_long},
    fs::File,
    io,
    os::unix::fs::FileExt,
};

use super::selector::is_trapping;

const FUNCTIONS: [(&CStr, c_long); 6] = [
    (c"__vdso_clock_gettime", libc::SYS_clock_gettime),
    (c"__vdso_clock_getres", libc::SYS_clock_getres),
    (c"__vdso_gettimeofday", libc::SYS_gettimeofday),
    (c"__vdso_time", SYS_TIME),
    (c"__vdso_getcpu", libc::SYS_getcpu),
    (c"__vdso_getrandom", libc::SYS_getrandom),
];

/// Only x86-64 has this call, and only there is the trap.
const SYS_TIME: c_long = 201;
/// Functions start at multiples of this, so even the shortest one has room for its replacement.
const ALIGNMENT: usize = 16;

/// Rewrites this process's private copy of the vDSO, if it has the trap. Its other threads must be idle.
///
/// # Errors
/// The system does not let a process change its code.
pub fn trap_vdso() -> io::Result<()> {
    if !is_trapping() {
        return Ok(());
    }
    // SAFETY: the name is a C string, and with `RTLD_NOLOAD` no code runs.
    let library = unsafe { libc::dlopen(c"linux-vdso.so.1".as_ptr(), libc::RTLD_LAZY | libc::RTLD_NOLOAD) };
    if library.is_null() {
        return Ok(());
    }

    let memory = File::options().write(true).open("/proc/self/mem")?;
    for (name, number) in FUNCTIONS {
        // SAFETY: the library is open, and the name is a C string.
        match unsafe { libc::dlsym(library, name.as_ptr()) }.addr() {
            // Older kernels lack some of them.
            0 => {}
            address if address % ALIGNMENT == 0 => memory.write_all_at(&system_call(number), address as u64)?,
            _ => return Err(io::Error::other("its functions are too close together")),
        }
    }
    Ok(())
}

/// Returns the code `mov eax, number; syscall; ret`. Functions and system calls have three arguments in the same registers.
fn system_call(number: c_long) -> [u8; 8] {
    let [a, b, c, d] = (number as u32).to_le_bytes();
    [0xb8, a, b, c, d, 0x0f, 0x05, 0xc3]
}
