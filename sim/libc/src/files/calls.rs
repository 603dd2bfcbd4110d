//! The safe form of the calls on files.

#![allow(missing_docs, reason = "the fields are the arguments of the system calls")]

use std::{
    ffi::{c_int, c_uint},
    os::fd::RawFd,
    path::Path,
    time::Duration,
};

use crate::abi::Answer;

/// Answers the calls on files. Each method returns `None` for a call that concerns real files.
pub trait FileCalls {
    fn on_node(&self, location: Location<'_>, call: NodeCall<'_>) -> Option<Answer>;

    fn on_open_file(&self, fd: RawFd, call: OpenFileCall<'_>) -> Option<Answer>;

    fn on_process(&self, call: ProcessCall<'_>) -> Option<Answer>;
}

/// Names a file, a folder or a symbolic link.
#[derive(Clone, Copy, Debug)]
pub struct Location<'m> {
    /// Where a relative path starts, or `AT_FDCWD`.
    pub fd: RawFd,
    /// `None` stands for the descriptor itself.
    pub path: Option<&'m Path>,
    /// Whether a symbolic link at the end of the path is followed.
    pub follows: bool,
}

/// A call on a [`Location`].
pub enum NodeCall<'m> {
    Open { flags: c_int, mode: u32 },
    Stat(&'m mut Stat),
    Space(&'m mut Space),
    Access(c_int),
    ReadLink(&'m mut [u8]),
    ChangeFolder,
    MakeFolder { mode: u32 },
    MakeSymlink(&'m Path),
    Link { to: Location<'m> },
    Rename { to: Location<'m>, flags: c_uint },
    Remove { is_folder: bool },
    Truncate(i64),
    SetMode(u32),
    SetOwner([Option<u32>; 2]),
    SetTimes { accessed: NewTime, modified: NewTime },
    ExtendedAttributes,
}

/// A call on an open file. Without an offset, it uses and moves the position of the file.
pub enum OpenFileCall<'m> {
    Read {
        buffer: &'m mut [u8],
        offset: Option<i64>,
    },
    Write {
        bytes: &'m [u8],
        offset: Option<i64>,
        flags: c_int,
    },
    CopyFrom {
        source: RawFd,
        source_offset: Option<i64>,
        offset: Option<i64>,
        len: usize,
    },
    Seek {
        offset: i64,
        whence: c_int,
    },
    Sync,
    SyncRange,
    Resize(i64),
    Allocate {
        mode: c_int,
        offset: i64,
        len: i64,
    },
    Advise,
    List(&'m mut [u8]),
    LockFile(c_int),
    LockRange {
        command: c_int,
        lock: &'m mut libc::flock,
    },
    /// Asks whether zeroed private memory can stand for a map of the file.
    Map {
        can_write_back: bool,
    },
}

/// A call that names no file.
pub enum ProcessCall<'m> {
    WorkingFolder(&'m mut [u8]),
    SetUmask(u32),
    SyncAll,
    /// A call that not every Linux supports. Its callers take another way after this error.
    Optional(c_int),
}

/// A time that `utimensat` sets.
#[derive(Clone, Copy, Debug)]
pub enum NewTime {
    Unchanged,
    Now,
    At(Duration),
}

/// The result of `stat` and `statx`.
#[derive(Clone, Copy, Default, Debug)]
pub struct Stat {
    pub device: u32,
    pub inode: u64,
    /// The type and the permission bits.
    pub mode: u32,
    pub links: u32,
    pub user: u32,
    pub group: u32,
    pub len: u64,
    pub accessed: Duration,
    pub modified: Duration,
    pub changed: Duration,
    pub created: Duration,
}

/// The result of `statfs`, in bytes.
#[derive(Clone, Copy, Default, Debug)]
pub struct Space {
    pub total: u64,
    pub available: u64,
}
