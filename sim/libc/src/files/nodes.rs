//! Decodes the calls that take a path, and their forms that take a descriptor in its place.

use libc::*;

use super::{
    calls::{FileCalls, Location, NewTime, NodeCall},
    layout::{stat_of, statfs_of, statx_of},
};
use crate::abi::{Answer, Syscall, duration_of};

/// # Safety
/// The call must be valid.
pub(super) unsafe fn decode(files: &dyn FileCalls, call: &Syscall) -> Answer<Option<usize>> {
    let stat = |location, out: &mut _| files.on_node(location, NodeCall::Stat(out));
    let space = |location, out: &mut _| files.on_node(location, NodeCall::Space(out));

    // SAFETY: the call is valid, and each arm takes the arguments as its number defines them.
    unsafe {
        match call.number {
            SYS_statx => query(call, at(call, 0, call.int(2))?, stat, 4, statx_of),
            SYS_newfstatat => query(call, at(call, 0, call.int(3))?, stat, 2, stat_of),
            SYS_fstat => query(call, descriptor(call), stat, 1, stat_of),
            #[cfg(target_arch = "x86_64")]
            SYS_stat => query(call, followed(call, 0)?, stat, 1, stat_of),
            #[cfg(target_arch = "x86_64")]
            SYS_lstat => query(call, unfollowed(call, 0)?, stat, 1, stat_of),
            SYS_statfs => query(call, followed(call, 0)?, space, 1, statfs_of),
            SYS_fstatfs => query(call, descriptor(call), space, 1, statfs_of),
            _ => parse(call)?.and_then(|(location, parsed)| files.on_node(location, parsed)).transpose(),
        }
    }
}

/// Makes a call that fills a struct.
///
/// # Safety
/// The argument at `out` must be null or have room for a `Raw`.
unsafe fn query<'m, T: Default, Raw>(
    call: &Syscall,
    location: Location<'m>,
    fill: impl FnOnce(Location<'m>, &mut T) -> Option<Answer>,
    out: usize,
    convert: fn(&T) -> Raw,
) -> Answer<Option<usize>> {
    let mut value = T::default();
    let result = fill(location, &mut value).transpose()?;
    if result.is_some() {
        // SAFETY: see above.
        unsafe { call.write(out, convert(&value)) }?;
    }
    Ok(result)
}

/// # Safety
/// The call must be valid.
unsafe fn parse(call: &Syscall) -> Answer<Option<(Location<'_>, NodeCall<'_>)>> {
    let bits = |index| call.int(index).cast_unsigned();

    // SAFETY: the call is valid, and each arm takes the arguments as its number defines them.
    Ok(Some(unsafe {
        let name = |index| at(call, index, AT_SYMLINK_NOFOLLOW);
        match call.number {
            SYS_openat => open(at(call, 0, 0)?, call.int(2), bits(3)),
            SYS_faccessat => (at(call, 0, 0)?, NodeCall::Access(call.int(2))),
            SYS_faccessat2 => (at(call, 0, call.int(3))?, NodeCall::Access(call.int(2))),
            SYS_readlinkat => (name(0)?, NodeCall::ReadLink(call.buffer(2, 3)?)),
            SYS_chdir => (followed(call, 0)?, NodeCall::ChangeFolder),
            SYS_fchdir => (descriptor(call), NodeCall::ChangeFolder),
            SYS_mkdirat => (name(0)?, NodeCall::MakeFolder { mode: bits(2) }),
            SYS_symlinkat => (name(1)?, NodeCall::MakeSymlink(call.path(0)?)),
            SYS_linkat => {
                let follows = call.int(4) & AT_SYMLINK_FOLLOW != 0;
                (Location { follows, ..at(call, 0, call.int(4))? }, NodeCall::Link { to: name(2)? })
            }
            SYS_renameat2 => (name(0)?, NodeCall::Rename { to: name(2)?, flags: bits(4) }),
            SYS_unlinkat => (name(0)?, NodeCall::Remove { is_folder: call.int(2) & AT_REMOVEDIR != 0 }),
            SYS_truncate => (followed(call, 0)?, NodeCall::Truncate(call.long(1))),
            SYS_fchmod => (descriptor(call), NodeCall::SetMode(bits(1))),
            SYS_fchmodat => (at(call, 0, 0)?, NodeCall::SetMode(bits(2))),
            SYS_fchown => (descriptor(call), set_owner(call, 1)),
            SYS_fchownat => (at(call, 0, call.int(4))?, set_owner(call, 2)),
            SYS_utimensat if call.size(1) == 0 => (descriptor(call), set_times(call.read(2).ok())?),
            SYS_utimensat => (at(call, 0, call.int(3))?, set_times(call.read(2).ok())?),
            SYS_getxattr | SYS_setxattr | SYS_listxattr | SYS_removexattr => {
                (followed(call, 0)?, NodeCall::ExtendedAttributes)
            }
            SYS_lgetxattr | SYS_lsetxattr | SYS_llistxattr | SYS_lremovexattr => {
                (unfollowed(call, 0)?, NodeCall::ExtendedAttributes)
            }
            SYS_fgetxattr | SYS_fsetxattr | SYS_flistxattr | SYS_fremovexattr => {
                (descriptor(call), NodeCall::ExtendedAttributes)
            }
            #[cfg(target_arch = "x86_64")]
            _ => return parse_for_x86(call),
            #[cfg(not(target_arch = "x86_64"))]
            _ => return Ok(None),
        }
    }))
}

/// Parses the calls whose numbers other architectures lack.
///
/// # Safety
/// The call must be valid.
#[cfg(target_arch = "x86_64")]
unsafe fn parse_for_x86(call: &Syscall) -> Answer<Option<(Location<'_>, NodeCall<'_>)>> {
    let bits = |index| call.int(index).cast_unsigned();
    let from_seconds = |times: [time_t; 2]| times.map(|tv_sec| timespec { tv_sec, tv_nsec: 0 });
    let from_micros = |times: [timeval; 2]| {
        times.map(|time| timespec { tv_sec: time.tv_sec, tv_nsec: time.tv_usec.saturating_mul(1000) })
    };

    // SAFETY: the call is valid, and each arm takes the arguments as its number defines them.
    Ok(Some(unsafe {
        let name = |index| unfollowed(call, index);
        match call.number {
            SYS_open => open(followed(call, 0)?, call.int(1), bits(2)),
            SYS_creat => open(followed(call, 0)?, O_CREAT | O_WRONLY | O_TRUNC, bits(1)),
            SYS_access => (followed(call, 0)?, NodeCall::Access(call.int(1))),
            SYS_readlink => (name(0)?, NodeCall::ReadLink(call.buffer(1, 2)?)),
            SYS_mkdir => (name(0)?, NodeCall::MakeFolder { mode: bits(1) }),
            SYS_symlink => (name(1)?, NodeCall::MakeSymlink(call.path(0)?)),
            SYS_link => (name(0)?, NodeCall::Link { to: name(1)? }),
            SYS_rename => (name(0)?, NodeCall::Rename { to: name(1)?, flags: 0 }),
            SYS_renameat => {
                let to = at(call, 2, AT_SYMLINK_NOFOLLOW)?;
                (at(call, 0, AT_SYMLINK_NOFOLLOW)?, NodeCall::Rename { to, flags: 0 })
            }
            SYS_unlink => (name(0)?, NodeCall::Remove { is_folder: false }),
            SYS_rmdir => (name(0)?, NodeCall::Remove { is_folder: true }),
            SYS_chmod => (followed(call, 0)?, NodeCall::SetMode(bits(1))),
            SYS_fchmodat2 => (at(call, 0, call.int(3))?, NodeCall::SetMode(bits(2))),
            SYS_chown => (followed(call, 0)?, set_owner(call, 1)),
            SYS_lchown => (name(0)?, set_owner(call, 1)),
            SYS_utime => (followed(call, 0)?, set_times(call.read(1).ok().map(from_seconds))?),
            SYS_utimes => (followed(call, 0)?, set_times(call.read(1).ok().map(from_micros))?),
            SYS_futimesat => (at(call, 0, AT_EMPTY_PATH)?, set_times(call.read(2).ok().map(from_micros))?),
            _ => return Ok(None),
        }
    }))
}

fn open(location: Location<'_>, flags: c_int, mode: u32) -> (Location<'_>, NodeCall<'_>) {
    let is_exclusive = flags & (O_CREAT | O_EXCL) == O_CREAT | O_EXCL;
    let follows = flags & O_NOFOLLOW == 0 && !is_exclusive;
    (Location { follows, ..location }, NodeCall::Open { flags, mode })
}

/// An ID of -1 stays as it is.
fn set_owner(call: &Syscall, first: usize) -> NodeCall<'static> {
    let ids = [call.int(first), call.int(first + 1)];
    NodeCall::SetOwner(ids.map(|id| (id != -1).then_some(id.cast_unsigned())))
}

fn set_times(times: Option<[timespec; 2]>) -> Answer<NodeCall<'static>> {
    let new_time = |index: usize| match times.map(|times| times[index]) {
        None | Some(timespec { tv_nsec: UTIME_NOW, .. }) => Ok(NewTime::Now),
        Some(timespec { tv_nsec: UTIME_OMIT, .. }) => Ok(NewTime::Unchanged),
        // Linux too clamps a time to the range of its file system.
        Some(time) => duration_of(timespec { tv_sec: time.tv_sec.max(0), ..time }).map(NewTime::At),
    };
    Ok(NodeCall::SetTimes { accessed: new_time(0)?, modified: new_time(1)? })
}

fn descriptor(call: &Syscall) -> Location<'static> {
    Location { fd: call.int(0), path: None, follows: true }
}

/// Returns the location of a descriptor at `index` and a path after it.
///
/// # Safety
/// The path must be null or a C string.
unsafe fn at(call: &Syscall, index: usize, flags: c_int) -> Answer<Location<'_>> {
    // SAFETY: see above.
    let path = unsafe { call.path(index + 1) };
    let path =
        if flags & AT_EMPTY_PATH == 0 { Some(path?) } else { path.ok().filter(|path| !path.as_os_str().is_empty()) };
    Ok(Location { fd: call.int(index), path, follows: flags & AT_SYMLINK_NOFOLLOW == 0 })
}

/// # Safety
/// The argument must be null or a C string.
unsafe fn followed(call: &Syscall, index: usize) -> Answer<Location<'_>> {
    // SAFETY: see above.
    Ok(Location { fd: AT_FDCWD, path: Some(unsafe { call.path(index) }?), follows: true })
}

/// # Safety
/// The argument must be null or a C string.
unsafe fn unfollowed(call: &Syscall, index: usize) -> Answer<Location<'_>> {
    // SAFETY: see above.
    Ok(Location { follows: false, ..unsafe { followed(call, index) }? })
}
