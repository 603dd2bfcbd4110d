//! The interface of a disk that is not the machine's.

use std::{ffi::OsString, io, ops::Range, path::Path};

/// The blocking operations beneath a simulated [`Disk`](crate::Disk).
///
/// Only the simulator implements it. A runtime that wraps another passes it on. Its methods may change at any time.
pub trait FileSystem: Send + Sync + 'static {
    /// Runs `work`, which calls the other methods, after the time that it takes. `is_sync` if it is one sync.
    #[doc(hidden)]
    fn schedule(&self, is_sync: bool, work: Box<dyn FnOnce() + Send>);

    /// Reads the part of `range` that the file has.
    #[doc(hidden)]
    fn read(&self, path: &Path, range: Range<u64>) -> io::Result<Vec<u8>>;

    /// Changes the content of a file.
    #[doc(hidden)]
    fn write(&self, path: &Path, write: FileWrite<'_>) -> io::Result<()>;

    /// Makes the content of a file, or the names in a folder, survive a crash.
    #[doc(hidden)]
    fn sync(&self, path: &Path) -> io::Result<()>;

    /// Renames a file or folder, and replaces one of the same kind.
    #[doc(hidden)]
    fn rename(&self, from: &Path, to: &Path) -> io::Result<()>;

    /// Deletes a file or an empty folder.
    #[doc(hidden)]
    fn remove(&self, path: &Path) -> io::Result<()>;

    /// Creates a folder and its parents.
    #[doc(hidden)]
    fn create_dir_all(&self, path: &Path) -> io::Result<()>;

    /// Returns the sorted names in a folder.
    #[doc(hidden)]
    fn list(&self, folder: &Path) -> io::Result<Vec<OsString>>;

    /// Describes a file or folder.
    #[doc(hidden)]
    fn stat(&self, path: &Path) -> io::Result<FileStat>;

    /// Locks a file until the result is dropped. Returns `None` if it is locked already.
    #[doc(hidden)]
    fn lock(&self, path: &Path) -> io::Result<Option<Box<dyn Send + Sync>>>;

    /// Whether the host has files.
    #[doc(hidden)]
    fn is_used(&self) -> bool;

    /// Opens an existing file or folder.
    #[doc(hidden)]
    fn open(&self, _path: &Path) -> io::Result<Box<dyn FileHandle>> {
        Err(io::ErrorKind::Unsupported.into())
    }
}

/// The calls of [`FileSystem`] on one file or folder, whatever happens to its name.
#[doc(hidden)]
pub trait FileHandle: Send + Sync {
    fn read(&self, range: Range<u64>) -> io::Result<Vec<u8>>;

    fn write(&self, write: FileWrite<'_>) -> io::Result<()>;

    fn sync(&self) -> io::Result<()>;

    fn stat(&self) -> io::Result<FileStat>;
}

/// The metadata of a file or folder.
#[doc(hidden)]
#[derive(Clone, Copy, Default, Debug)]
pub struct FileStat {
    pub inode: u64,
    /// The number of changes to the content.
    pub changes: u64,
    pub len: u64,
    pub is_folder: bool,
    pub is_executable: bool,
}

/// A change to the content of a file.
#[doc(hidden)]
#[derive(Clone, Copy, Debug)]
pub enum FileWrite<'a> {
    /// Creates or empties the file, and then writes.
    Replace(&'a [u8]),
    /// Creates the file if necessary, and writes at its end.
    Append(&'a [u8]),
    /// Creates the file unless it exists.
    Create { is_executable: bool },
    /// Writes into an existing file, at an offset.
    At(u64, &'a [u8]),
    /// Cuts or extends an existing file.
    SetLen(u64),
}
