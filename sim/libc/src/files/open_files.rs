//! Decodes the calls on the content of an open file.

use libc::*;

use super::calls::{FileCalls, OpenFileCall};
use crate::abi::{Answer, Errno, Syscall, gather, is_virtual, scatter};

const LOCK_COMMANDS: [c_int; 6] = [F_GETLK, F_SETLK, F_SETLKW, F_OFD_GETLK, F_OFD_SETLK, F_OFD_SETLKW];

/// # Safety
/// The call must be valid.
pub(super) unsafe fn decode(files: &dyn FileCalls, call: &Syscall) -> Answer<Option<usize>> {
    // SAFETY: the call is valid, and each arm takes the arguments as its number defines them.
    let decoded = unsafe {
        match call.number {
            SYS_pread64 => OpenFileCall::Read { buffer: call.buffer(1, 2)?, offset: offset_of(call) },
            SYS_preadv | SYS_preadv2 if is_virtual(call.int(0)) => return read_vectored(files, call).map(Some),
            SYS_pwrite64 => OpenFileCall::Write { bytes: call.bytes(1, 2)?, offset: offset_of(call), flags: 0 },
            SYS_pwritev | SYS_pwritev2 => return write_vectored(files, call),
            SYS_copy_file_range => return copy(files, call),
            SYS_lseek => OpenFileCall::Seek { offset: call.long(1), whence: call.int(2) },
            SYS_fsync | SYS_fdatasync => OpenFileCall::Sync,
            #[cfg(target_arch = "x86_64")]
            SYS_sync_file_range => OpenFileCall::SyncRange,
            SYS_ftruncate => OpenFileCall::Resize(call.long(1)),
            SYS_fallocate => OpenFileCall::Allocate { mode: call.int(1), offset: call.long(2), len: call.long(3) },
            SYS_readahead => OpenFileCall::Advise,
            #[cfg(target_arch = "x86_64")]
            SYS_fadvise64 => OpenFileCall::Advise,
            SYS_fcntl if call.int(1) == F_SET_RW_HINT => OpenFileCall::Advise,
            SYS_getdents64 => OpenFileCall::List(call.buffer(1, 2)?),
            SYS_flock => OpenFileCall::LockFile(call.int(1)),
            SYS_fcntl if LOCK_COMMANDS.contains(&call.int(1)) => return lock_range(files, call),
            SYS_mmap => return map(files, call),
            _ => return Ok(None),
        }
    };
    files.on_open_file(call.int(0), decoded).transpose()
}

/// RocksDB tells with it how long it expects a file to live.
const F_SET_RW_HINT: c_int = 1036;

fn offset_of(call: &Syscall) -> Option<i64> {
    match (call.number, call.long(3)) {
        (SYS_preadv2 | SYS_pwritev2, -1) => None,
        (_, offset) => Some(offset),
    }
}

/// # Safety
/// The call must be a valid `preadv` or `preadv2`.
unsafe fn read_vectored(files: &dyn FileCalls, call: &Syscall) -> Answer {
    let read = |buffer: &mut [u8]| {
        let read = OpenFileCall::Read { buffer, offset: offset_of(call) };
        files.on_open_file(call.int(0), read).unwrap_or(Err(Errno(EBADF)))
    };
    // SAFETY: see above.
    unsafe { scatter(call.pointer(1), call.int(2) as usize, read) }
}

/// # Safety
/// The call must be a valid `pwritev` or `pwritev2`.
unsafe fn write_vectored(files: &dyn FileCalls, call: &Syscall) -> Answer<Option<usize>> {
    // SAFETY: see above.
    let bytes = unsafe { gather(call.pointer(1), call.int(2) as usize) }?;
    let flags = if call.number == SYS_pwritev2 { call.int(5) } else { 0 };
    files.on_open_file(call.int(0), OpenFileCall::Write { bytes: &bytes, offset: offset_of(call), flags }).transpose()
}

/// # Safety
/// The call must be a valid `copy_file_range`.
unsafe fn copy(files: &dyn FileCalls, call: &Syscall) -> Answer<Option<usize>> {
    if is_virtual(call.int(0)) != is_virtual(call.int(2)) {
        return Err(Errno(EXDEV));
    }
    // SAFETY: each of these arguments is null or points to an offset.
    let [source_offset, offset] = [1, 3].map(|index| unsafe { call.read::<i64>(index) }.ok());
    let copy = OpenFileCall::CopyFrom { source: call.int(0), source_offset, offset, len: call.size(4) };
    let Some(len) = files.on_open_file(call.int(2), copy).transpose()? else { return Ok(None) };

    for (index, offset) in [(1, source_offset), (3, offset)] {
        if let Some(offset) = offset {
            // SAFETY: the same.
            unsafe { call.write(index, offset + len as i64) }?;
        }
    }
    Ok(Some(len))
}

/// # Safety
/// The call must be a valid `fcntl` with one of the [`LOCK_COMMANDS`].
unsafe fn lock_range(files: &dyn FileCalls, call: &Syscall) -> Answer<Option<usize>> {
    let command = call.int(1);
    // SAFETY: these commands take a `flock`.
    let mut lock = unsafe { call.read(2) }?;
    let result = files.on_open_file(call.int(0), OpenFileCall::LockRange { command, lock: &mut lock }).transpose()?;
    if result.is_some() && matches!(command, F_GETLK | F_OFD_GETLK) {
        // SAFETY: these two commands overwrite it.
        unsafe { call.write(2, lock) }?;
    }
    Ok(result)
}

/// # Safety
/// The call must be a valid `mmap`.
unsafe fn map(files: &dyn FileCalls, call: &Syscall) -> Answer<Option<usize>> {
    let can_write_back = call.int(2) & PROT_WRITE != 0 && call.int(3) & MAP_SHARED != 0;
    if files.on_open_file(call.int(4), OpenFileCall::Map { can_write_back }).transpose()?.is_none() {
        return Ok(None);
    }
    let flags = (call.int(3) & MAP_FIXED) | MAP_PRIVATE | MAP_ANONYMOUS;
    let arguments = [call.size(0), call.size(1), call.size(2), flags as usize, usize::MAX];
    // SAFETY: the place, the length and the protection are those that the caller has asked for.
    unsafe { Syscall::new(SYS_mmap, &arguments).real() }.map(Some)
}
