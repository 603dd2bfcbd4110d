//! The interface of a disk that is not the machine's.

use std::{ffi::OsString, io, ops::Range, path::Path};

/// The blocking operations beneath a simulated [`Disk`](crate::Disk).
///
/// Only the simulator implements it. A runtime that wraps another passes it on.
pub trait FileSystem: Send + Sync + 'static {
    /// Runs `work`, which calls the other methods, after the time that it takes. `is_sync` if it is one sync.
    fn schedule(&self, is_sync: bool, work: Box<dyn FnOnce() + Send>);

    /// Reads the part of `range` that the file has.
    fn read(&self, path: &Path, range: Range<u64>) -> io::Result<Vec<u8>>;

    /// Changes the content of a file.
    fn write(&self, path: &Path, write: FileWrite<'_>) -> io::Result<()>;

    /// Makes the content of a file, or the names in a folder, survive a crash.
    fn sync(&self, path: &Path) -> io::Result<()>;

    /// Renames a file or folder, and replaces one of the same kind.
    fn rename(&self, from: &Path, to: &Path) -> io::Result<()>;

    /// Deletes a file or an empty folder.
    fn remove(&self, path: &Path) -> io::Result<()>;

    /// Creates a folder and its parents.
    fn create_dir_all(&self, path: &Path) -> io::Result<()>;

    /// Returns the sorted names in a folder.
    fn list(&self, folder: &Path) -> io::Result<Vec<OsString>>;

    /// Describes a file or folder.
    fn stat(&self, path: &Path) -> io::Result<FileStat>;

    /// Locks a file until the result is dropped. Returns `None` if it is locked already.
    fn lock(&self, path: &Path) -> io::Result<Option<Box<dyn Send + Sync>>>;

    /// Whether the host has files.
    fn is_used(&self) -> bool;

    /// Opens an existing file or folder.
    fn open(&self, _path: &Path) -> io::Result<Box<dyn FileHandle>> {
        Err(io::ErrorKind::Unsupported.into())
    }
}

/// The calls of [`FileSystem`] on one file or folder, whatever happens to its name.
pub trait FileHandle: Send + Sync {
    /// Reads the bytes of `range` that the file has.
    fn read(&self, range: Range<u64>) -> io::Result<Vec<u8>>;

    /// Changes the content of the file.
    fn write(&self, write: FileWrite<'_>) -> io::Result<()>;

    /// Makes the changes durable.
    fn sync(&self) -> io::Result<()>;

    /// Describes the file or folder.
    fn stat(&self) -> io::Result<FileStat>;
}

/// The metadata of a file or folder.
#[derive(Clone, Copy, Default, Debug)]
pub struct FileStat {
    /// Identifies it, whatever its name.
    pub inode: u64,
    /// The number of changes to the content.
    pub changes: u64,
    /// The length in bytes.
    pub len: u64,
    /// Whether it is a folder.
    pub is_folder: bool,
    /// Whether it can be run.
    pub is_executable: bool,
}

/// A change to the content of a file.
#[derive(Clone, Copy, Debug)]
pub enum FileWrite<'a> {
    /// Creates or empties the file, and then writes.
    Replace(&'a [u8]),
    /// Creates the file if necessary, and writes at its end.
    Append(&'a [u8]),
    /// Creates the file unless it exists.
    Create {
        /// Whether it can be run.
        is_executable: bool,
    },
    /// Writes into an existing file, at an offset.
    At(u64, &'a [u8]),
    /// Cuts or extends an existing file.
    SetLen(u64),
}
