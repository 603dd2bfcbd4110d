//! Files and folders.

use std::ffi::{c_int, c_uint};

use libc::{AT_FDCWD, mode_t};

use super::macros::Opaque;

system_calls! {
    fn open(path: Opaque, flags: c_int, mode: mode_t) -> c_int = SYS_openat(AT_FDCWD, path, flags, mode);
    fn open64(path: Opaque, flags: c_int, mode: mode_t) -> c_int = SYS_openat(AT_FDCWD, path, flags, mode);
    fn mkdir(path: Opaque, mode: mode_t) -> c_int = SYS_mkdirat(AT_FDCWD, path, mode);
    fn statx(folder: c_int, path: Opaque, flags: c_int, mask: c_uint, out: Opaque) -> c_int
        = SYS_statx(folder, path, flags, mask, out);
}
