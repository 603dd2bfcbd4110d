//! Decodes the calls on files and folders.

#![allow(non_upper_case_globals, reason = "libc names the numbers of system calls")]

pub(crate) mod calls;
pub(crate) mod landlock;
mod layout;
mod nodes;
mod open_files;

use calls::{FileCalls, ProcessCall};
use libc::*;

use crate::abi::{Answer, Errno, Syscall, is_virtual};

/// The types of the requests that only some file systems have: flags, generations and clones.
const FILE_SYSTEM_IOCTLS: [u8; 4] = [b'f', b'v', b'X', 0x94];

/// # Safety
/// The call must be valid.
pub(crate) unsafe fn decode(files: &dyn FileCalls, call: &Syscall) -> Option<Answer> {
    // SAFETY: see above.
    unsafe {
        open_files::decode(files, call)
            .transpose()
            .or_else(|| decode_on_node(files, call))
            .or_else(|| decode_for_process(files, call).transpose())
    }
}

/// Decodes only the calls that take a path, and their forms that take a descriptor in its place.
///
/// # Safety
/// The call must be valid.
pub(crate) unsafe fn decode_on_node(files: &dyn FileCalls, call: &Syscall) -> Option<Answer> {
    // SAFETY: see above.
    unsafe { nodes::decode(files, call) }.transpose()
}

/// # Safety
/// The call must be valid.
unsafe fn decode_for_process(files: &dyn FileCalls, call: &Syscall) -> Answer<Option<usize>> {
    let decoded = match call.number {
        // SAFETY: these arguments are the buffer.
        SYS_getcwd => ProcessCall::WorkingFolder(unsafe { call.buffer(0, 1) }?),
        SYS_umask => ProcessCall::SetUmask(call.int(0).cast_unsigned()),
        SYS_sync | SYS_syncfs => ProcessCall::SyncAll,
        SYS_openat2 => ProcessCall::Optional(ENOSYS),
        SYS_ioctl if FILE_SYSTEM_IOCTLS.contains(&((call.int(1) >> 8) as u8)) => ProcessCall::Optional(ENOTTY),
        SYS_splice => transfer(call.int(0), call.int(2))?,
        #[cfg(target_arch = "x86_64")]
        SYS_sendfile => transfer(call.int(1), call.int(0))?,
        _ => return Ok(None),
    };
    files.on_process(decoded).transpose()
}

/// `std::io::copy` tries to move bytes within the kernel. After `EINVAL` it reads and writes, as the manual advises.
fn transfer(from: c_int, to: c_int) -> Answer<ProcessCall<'static>> {
    if is_virtual(from) || is_virtual(to) { Err(Errno(EINVAL)) } else { Ok(ProcessCall::Optional(EINVAL)) }
}
