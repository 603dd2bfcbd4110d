//! The interface of a disk that is not the machine's.

use std::{ffi::OsString, io, path::Path};

/// The blocking operations beneath a [`Disk`](crate::Disk).
///
/// Only the simulator implements it. A runtime that wraps another passes it on. Its methods may change at any time.
pub trait FileSystem: Send + Sync + 'static {
    /// Runs `work`, which calls the other methods, after the time that it takes.
    #[doc(hidden)]
    fn schedule(&self, is_sync: bool, work: Box<dyn FnOnce() + Send>);

    /// Reads a whole file.
    #[doc(hidden)]
    fn read(&self, path: &Path) -> io::Result<Vec<u8>>;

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
}

/// A change to the content of a file.
#[doc(hidden)]
#[derive(Clone, Copy, Debug)]
pub enum FileWrite<'a> {
    /// Creates or empties the file, and then writes.
    Replace(&'a [u8]),
    /// Creates the file if necessary, and writes at its end.
    Append(&'a [u8]),
}
