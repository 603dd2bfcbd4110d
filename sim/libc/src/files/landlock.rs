//! Protects real files from the calls that only the trap would see.

use std::{
    fs::File,
    os::fd::{AsRawFd, FromRawFd, OwnedFd, RawFd},
};

use crate::abi::{Syscall, address_of};

const WRITE_FILE: u64 = 1 << 1;
/// The rights to remove and to make each type of file.
const CHANGE_NAMES: u64 = 0x1ff0;
/// Only since version 3 of Landlock.
const TRUNCATE: u64 = 1 << 14;
const RULE_PATH_BENEATH: usize = 1;

#[repr(C, packed)]
struct PathBeneath {
    rights: u64,
    fd: RawFd,
}

/// Stops this thread and its future children from writing, creating, renaming and removing real files.
///
/// Returns `None` if Linux has no Landlock. The thread must have the real kernel.
pub fn forbid_file_changes() -> Option<()> {
    let rights = WRITE_FILE | CHANGE_NAMES;
    let ruleset = create_ruleset(rights | TRUNCATE).or_else(|| create_ruleset(rights))?;
    let fd = ruleset.as_raw_fd() as usize;
    let null = File::open("/dev/null").ok()?;
    let mut exception = PathBeneath { rights: WRITE_FILE, fd: null.as_raw_fd() };

    for call in [
        Syscall::new(libc::SYS_landlock_add_rule, &[fd, RULE_PATH_BENEATH, address_of(&mut exception)]),
        Syscall::new(libc::SYS_prctl, &[libc::PR_SET_NO_NEW_PRIVS as usize, 1]),
        Syscall::new(libc::SYS_landlock_restrict_self, &[fd]),
    ] {
        // SAFETY: the only pointer is that of the exception, which has the layout of its type of rule.
        unsafe { call.real() }.ok()?;
    }
    Some(())
}

fn create_ruleset(mut rights: u64) -> Option<OwnedFd> {
    let call = Syscall::new(libc::SYS_landlock_create_ruleset, &[address_of(&mut rights), size_of::<u64>()]);
    // SAFETY: the shortest form of the attributes is this one integer. The result is a new descriptor.
    unsafe { Some(OwnedFd::from_raw_fd(call.real().ok()? as RawFd)) }
}
