//! Passes on the calls on files that are not simulated, if the kernel allows their path.

#![allow(non_upper_case_globals, reason = "libc names the numbers of system calls")]

use std::ffi::c_long;

use libc::*;

use crate::{
    abi::{Answer, Errno, Syscall, is_virtual},
    kernel::{Escape, Kernel},
};

/// # Safety
/// The call must be valid.
pub(crate) unsafe fn decode(kernel: &dyn Kernel, call: &Syscall) -> Option<Answer> {
    if let Some(index) = path_position(call.number) {
        // SAFETY: this argument is the path.
        let path = unsafe { call.path(index) };
        // std also calls `statx` for open files, and probes for it without a path.
        if path.is_ok_and(|path| !path.as_os_str().is_empty() && !kernel.allows(Escape::File(path))) {
            return Some(Err(Errno(EPERM)));
        }
    } else if descriptor_positions(call.number)?.iter().any(|index| is_virtual(call.int(*index))) {
        return None;
    }
    // SAFETY: the call is valid.
    Some(unsafe { call.real() })
}

fn path_position(number: c_long) -> Option<usize> {
    match number {
        SYS_chdir | SYS_truncate | SYS_statfs | SYS_getxattr | SYS_lgetxattr | SYS_setxattr | SYS_lsetxattr
        | SYS_listxattr | SYS_llistxattr | SYS_removexattr | SYS_lremovexattr => Some(0),
        SYS_openat | SYS_openat2 | SYS_statx | SYS_newfstatat | SYS_faccessat | SYS_faccessat2 | SYS_mkdirat
        | SYS_unlinkat | SYS_renameat2 | SYS_linkat | SYS_readlinkat | SYS_fchmodat | SYS_fchownat | SYS_utimensat => {
            Some(1)
        }
        SYS_symlinkat => Some(2),
        #[cfg(target_arch = "x86_64")]
        SYS_open | SYS_creat | SYS_stat | SYS_lstat | SYS_access | SYS_mkdir | SYS_rmdir | SYS_unlink | SYS_rename
        | SYS_link | SYS_readlink | SYS_chmod | SYS_chown | SYS_lchown | SYS_utime | SYS_utimes => Some(0),
        #[cfg(target_arch = "x86_64")]
        SYS_renameat | SYS_symlink | SYS_futimesat | SYS_fchmodat2 => Some(1),
        _ => None,
    }
}

fn descriptor_positions(number: c_long) -> Option<&'static [usize]> {
    match number {
        SYS_getcwd | SYS_umask | SYS_sync | SYS_memfd_create => Some(&[]),
        SYS_close | SYS_dup | SYS_fcntl | SYS_ioctl | SYS_lseek | SYS_pread64 | SYS_preadv | SYS_preadv2
        | SYS_pwrite64 | SYS_pwritev | SYS_pwritev2 | SYS_fstat | SYS_fstatfs | SYS_getdents64 | SYS_fsync
        | SYS_fdatasync | SYS_syncfs | SYS_ftruncate | SYS_fallocate | SYS_flock | SYS_fchmod | SYS_fchown
        | SYS_fchdir | SYS_readahead | SYS_fgetxattr | SYS_fsetxattr | SYS_flistxattr | SYS_fremovexattr => Some(&[0]),
        SYS_copy_file_range | SYS_splice => Some(&[0, 2]),
        SYS_mmap => Some(&[4]),
        #[cfg(target_arch = "x86_64")]
        SYS_fadvise64 | SYS_sync_file_range | SYS_getdents => Some(&[0]),
        #[cfg(target_arch = "x86_64")]
        SYS_sendfile => Some(&[0, 1]),
        _ => None,
    }
}
