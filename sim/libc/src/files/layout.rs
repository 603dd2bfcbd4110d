//! Converts the results of calls on files to the structs of Linux.

use std::mem;

use super::calls::{Space, Stat};

const BLOCK_SIZE: u64 = 4096;
/// The unit of `st_blocks`.
const SECTOR_SIZE: u64 = 512;
/// Linux reserves it for experiments, so no real file has the device of a simulated one.
const DEVICE_MAJOR: u32 = 60;

pub(super) fn stat_of(stat: &Stat) -> libc::stat {
    // SAFETY: the struct holds only integers.
    let mut out: libc::stat = unsafe { mem::zeroed() };
    out.st_dev = libc::makedev(DEVICE_MAJOR, stat.device);
    out.st_ino = stat.inode;
    out.st_mode = stat.mode;
    out.st_nlink = stat.links as _;
    out.st_uid = stat.user;
    out.st_gid = stat.group;
    out.st_size = stat.len.cast_signed();
    out.st_blksize = BLOCK_SIZE as _;
    out.st_blocks = sectors(stat).cast_signed();

    for (seconds, nanos, time) in [
        (&mut out.st_atime, &mut out.st_atime_nsec, stat.accessed),
        (&mut out.st_mtime, &mut out.st_mtime_nsec, stat.modified),
        (&mut out.st_ctime, &mut out.st_ctime_nsec, stat.changed),
    ] {
        *seconds = time.as_secs().cast_signed();
        *nanos = time.subsec_nanos().into();
    }
    out
}

pub(super) fn statx_of(stat: &Stat) -> libc::statx {
    // SAFETY: the struct holds only integers.
    let mut out: libc::statx = unsafe { mem::zeroed() };
    out.stx_mask = libc::STATX_BASIC_STATS | libc::STATX_BTIME;
    out.stx_dev_major = DEVICE_MAJOR;
    out.stx_dev_minor = stat.device;
    out.stx_ino = stat.inode;
    out.stx_mode = stat.mode as u16;
    out.stx_nlink = stat.links;
    out.stx_uid = stat.user;
    out.stx_gid = stat.group;
    out.stx_size = stat.len;
    out.stx_blksize = BLOCK_SIZE as u32;
    out.stx_blocks = sectors(stat);

    for (field, time) in [
        (&mut out.stx_atime, stat.accessed),
        (&mut out.stx_mtime, stat.modified),
        (&mut out.stx_ctime, stat.changed),
        (&mut out.stx_btime, stat.created),
    ] {
        field.tv_sec = time.as_secs().cast_signed();
        field.tv_nsec = time.subsec_nanos();
    }
    out
}

pub(super) fn statfs_of(space: &Space) -> libc::statfs64 {
    /// Without it, older versions of `statvfs` search the real mounts for their flags.
    const ST_VALID: u16 = 0x20;

    // SAFETY: the struct holds only integers.
    let mut out: libc::statfs64 = unsafe { mem::zeroed() };
    out.f_type = libc::EXT4_SUPER_MAGIC;
    out.f_flags = ST_VALID.into();
    out.f_bsize = BLOCK_SIZE as _;
    out.f_frsize = BLOCK_SIZE as _;
    out.f_blocks = space.total / BLOCK_SIZE;
    out.f_bfree = space.available / BLOCK_SIZE;
    out.f_bavail = out.f_bfree;
    out.f_files = out.f_blocks;
    out.f_ffree = out.f_bfree;
    out.f_namelen = 255;
    out
}

fn sectors(stat: &Stat) -> u64 {
    stat.len.next_multiple_of(BLOCK_SIZE) / SECTOR_SIZE
}
