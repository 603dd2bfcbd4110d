//! Files and folders: the frequent calls, and those that must not reach a real path where the trap is missing.

use std::{
    ffi::{CStr, OsStr, c_char, c_int, c_uint},
    os::unix::ffi::OsStrExt,
    path::Path,
    ptr,
};

use libc::{AT_FDCWD, AT_REMOVEDIR, O_CREAT, O_RDONLY, O_TRUNC, O_WRONLY, mode_t};

use super::macros::Opaque;
use crate::{
    abi::{Errno, fail},
    files::calls::{Location, NodeCall},
    kernel::Kernel,
    topology,
    trap::selector::is_trapping,
};

system_calls! {
    fn open(path: Opaque, flags: c_int, mode: mode_t) -> c_int = SYS_openat(AT_FDCWD, path, flags, mode);
    fn open64(path: Opaque, flags: c_int, mode: mode_t) -> c_int = SYS_openat(AT_FDCWD, path, flags, mode);
    fn openat(folder: c_int, path: Opaque, flags: c_int, mode: mode_t) -> c_int = SYS_openat(folder, path, flags, mode);
    fn openat64(folder: c_int, path: Opaque, flags: c_int, mode: mode_t) -> c_int
        = SYS_openat(folder, path, flags, mode);
    fn creat(path: Opaque, mode: mode_t) -> c_int = SYS_openat(AT_FDCWD, path, O_CREAT | O_WRONLY | O_TRUNC, mode);
    fn statx(folder: c_int, path: Opaque, flags: c_int, mask: c_uint, out: Opaque) -> c_int
        = SYS_statx(folder, path, flags, mask, out);

    fn mkdir(path: Opaque, mode: mode_t) -> c_int = SYS_mkdirat(AT_FDCWD, path, mode);
    fn rmdir(path: Opaque) -> c_int = SYS_unlinkat(AT_FDCWD, path, AT_REMOVEDIR);
    fn unlink(path: Opaque) -> c_int = SYS_unlinkat(AT_FDCWD, path);
    fn unlinkat(folder: c_int, path: Opaque, flags: c_int) -> c_int = SYS_unlinkat(folder, path, flags);
    fn rename(from: Opaque, to: Opaque) -> c_int = SYS_renameat2(AT_FDCWD, from, AT_FDCWD, to);
    fn linkat(from_folder: c_int, from: Opaque, to_folder: c_int, to: Opaque, flags: c_int) -> c_int
        = SYS_linkat(from_folder, from, to_folder, to, flags);
    fn symlink(target: Opaque, path: Opaque) -> c_int = SYS_symlinkat(target, AT_FDCWD, path);
    fn chmod(path: Opaque, mode: mode_t) -> c_int = SYS_fchmodat(AT_FDCWD, path, mode);
    fn chown(path: Opaque, user: c_uint, group: c_uint) -> c_int = SYS_fchownat(AT_FDCWD, path, user, group);
    fn chdir(path: Opaque) -> c_int = SYS_chdir(path);

    fn pread64(fd: c_int, out: Opaque, len: usize, offset: i64) -> isize = SYS_pread64(fd, out, len, offset);
    fn pwrite64(fd: c_int, bytes: Opaque, len: usize, offset: i64) -> isize = SYS_pwrite64(fd, bytes, len, offset);
    fn lseek64(fd: c_int, offset: i64, whence: c_int) -> i64 = SYS_lseek(fd, offset, whence);
    fn ftruncate64(fd: c_int, len: i64) -> c_int = SYS_ftruncate(fd, len);
    fn fchmod(fd: c_int, mode: mode_t) -> c_int = SYS_fchmod(fd, mode);
}

replace! {
    fn fopen(kernel, path: *const c_char, mode: *const c_char) -> Opaque {
        // SAFETY: the caller provides C strings.
        unsafe { check_untrapped_open(kernel, path, mode) }
    }

    fn fopen64(kernel, path: *const c_char, mode: *const c_char) -> Opaque {
        // SAFETY: the caller provides C strings.
        unsafe { check_untrapped_open(kernel, path, mode) }
    }

    fn opendir(kernel, path: *const c_char) -> Opaque {
        // SAFETY: the caller provides a C string.
        unsafe { check_untrapped_open(kernel, path, c"r".as_ptr()) }
    }
}

/// Returns null for an `open` within glibc that the kernel would refuse, but would not see without the trap.
///
/// # Safety
/// `mode` must be a C string, and `path` one too or null.
unsafe fn check_untrapped_open(kernel: &dyn Kernel, path: *const c_char, mode: *const c_char) -> Option<Opaque> {
    if is_trapping() || path.is_null() {
        return None;
    }
    // SAFETY: see above.
    let [path, mode] = [path, mode].map(|text| unsafe { CStr::from_ptr(text) }.to_bytes());
    let location = Location { fd: AT_FDCWD, path: Some(Path::new(OsStr::from_bytes(path))), follows: true };
    let flags = if mode.starts_with(b"r") && !mode.contains(&b'+') { O_RDONLY } else { O_WRONLY };

    let files = kernel.files()?;
    let Errno(errno) = match topology::read(location) {
        Some(text) => text.err()?,
        None => files.on_node(location, NodeCall::Open { flags, mode: 0 })?.err()?,
    };
    fail(errno);
    Some(ptr::null_mut())
}
