//! Persistent storage of a node's address book and bans.

mod damage;
mod file;
#[cfg(test)]
mod tests;

use std::{
    io,
    path::{Path, PathBuf},
};

use septa_core::{
    hints::hint_in,
    node::{Changes, Snapshot},
};

use crate::system_error::{classify, describe};

pub use septa_core::node::book_file::fuzz;
pub use septa_core::node::book_file::{MAX_FILE_LEN, UnreadLines};

pub use self::damage::{Damage, Recovered};
pub use self::file::{FileStorage, MAX_SET_ASIDE};

/// Stores a node's [`Snapshot`].
///
/// All calls block, and stores wait for the disk. A driver therefore calls them outside of its event loop, and collects
/// changes for some seconds instead of storing each one.
#[doc(alias = "datastore")]
pub trait Storage: Send + Sync {
    /// Reads the last stored snapshot.
    ///
    /// Unreadable data is not an error but [`Loaded::Corrupt`]: a node can start without it, but must report this,
    /// since bans may be lost.
    fn load(&self) -> Result<Loaded, StorageError>;

    /// Replaces the stored snapshot.
    ///
    /// A store happens completely or not at all, even if the process is killed. On an error the previous snapshot
    /// remains, unless the very last step failed: then it is either of the two.
    fn store(&self, snapshot: &Snapshot) -> Result<(), StorageError>;

    /// Reads the last stored snapshot, and as much as possible of a damaged one. Nodes start with this.
    ///
    /// The default implementation returns the result of [`load`](Self::load).
    ///
    /// # Errors
    /// The errors of [`load`](Self::load).
    fn recover(&self) -> Result<Recovered, StorageError> {
        self.load().map(Recovered::from)
    }

    /// Stores the changes since the last successful store, or since [`recover`](Self::recover).
    ///
    /// Nodes try this before [`store`](Self::store).
    ///
    /// If the process is killed, some of the changes may be stored, each entry completely or not at all. The default
    /// implementation stores nothing and returns [`Update::SnapshotNeeded`], so that the node calls
    /// [`store`](Self::store). [`Snapshot::apply`] applies changes to a snapshot in memory.
    ///
    /// # Errors
    /// The changes were not stored. The node tries again later, with these changes and any further ones.
    fn store_changes(&self, changes: &Changes) -> Result<Update, StorageError> {
        let _ = changes;
        Ok(Update::SnapshotNeeded)
    }
}

/// The result of storing [changes](Storage::store_changes).
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Update {
    /// The changes are stored.
    Stored,
    /// Nothing was stored: the complete snapshot is needed.
    SnapshotNeeded,
}

/// The result of reading a storage.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum Loaded {
    /// Nothing was ever stored.
    Nothing,
    /// The last stored snapshot.
    Snapshot(Box<Snapshot>),
    /// Data that is not a snapshot, or one of another version. It was moved, not deleted.
    Corrupt {
        /// Where it was moved to.
        set_aside: PathBuf,
        /// What is wrong with it.
        why: String,
    },
}

/// An error of a storage.
#[derive(Clone, PartialEq, Eq, Debug, thiserror::Error)]
#[non_exhaustive]
pub enum StorageError {
    /// Another process, or another part of this one, has the file open. Nothing was changed.
    #[error("{} is in use by another node: {}", path.display(), self.advice())]
    Locked {
        /// The file.
        path: PathBuf,
    },
    /// The operating system denied access.
    #[error("cannot use {}: Permission denied, or the file system is read-only; {}", path.display(), self.advice())]
    PermissionDenied {
        /// The file or directory.
        path: PathBuf,
    },
    /// The disk is full.
    #[error("cannot write {}: No space left on device, or the quota is used up; {}", path.display(), self.advice())]
    DiskFull {
        /// The file that could not be written.
        path: PathBuf,
    },
    /// The directory of the file does not exist.
    #[error("the directory of {} does not exist: {}", path.display(), self.advice())]
    NoDirectory {
        /// The file.
        path: PathBuf,
    },
    /// The path has no file name, or does not refer to a regular file.
    #[error("{} is not a file: {}", path.display(), self.advice())]
    NotAFile {
        /// The path.
        path: PathBuf,
    },
    /// The file is not an address book but, for example, a private key. Nothing was changed.
    #[error("{} is not an address book: it was left as it is; {}", path.display(), self.advice())]
    NotABook {
        /// The file.
        path: PathBuf,
    },
    /// The snapshot exceeds the maximum length. Nothing was read or written.
    #[error("{} would take more than {limit} bytes: {}", path.display(), self.advice())]
    TooLarge {
        /// The file.
        path: PathBuf,
        /// [`MAX_FILE_LEN`].
        limit: u64,
    },
    /// The runtime ended, or the storage panicked, before the snapshot was stored or read.
    #[error("the address book was not read or stored: the runtime has ended, or the storage panicked")]
    Interrupted,
    /// The node shut down before everything was stored.
    #[error("not everything was stored in time: {}", self.advice())]
    Unfinished,
    /// Another error occurred.
    #[error("cannot use {}: {}", path.display(), describe(*kind))]
    Io {
        /// The file or directory.
        path: PathBuf,
        /// The kind of error that the operating system reported.
        kind: io::ErrorKind,
    },
    /// An error occurred that has no [`ErrorKind`](io::ErrorKind).
    #[error("cannot use {}: {cause}", path.display())]
    System {
        /// The file or directory.
        path: PathBuf,
        /// The operating system's description.
        cause: String,
    },
    /// A flush was asked of a node that has no storage.
    #[error("the node has no storage for its address book: {}", self.advice())]
    NoStorage,
}

septa_core::error_hints!(StorageError {
    Self::Locked { .. } => "stop that one, or choose another file",
    Self::PermissionDenied { .. } => "give this user write permission to the file and its directory",
    Self::DiskFull { .. } => "free disk space or raise the quota",
    Self::NoDirectory { .. } => "create it first",
    Self::NotAFile { .. } => "choose another path",
    Self::NotABook { .. } => "choose another file",
    Self::TooLarge { .. } => "move it away, or lower the limits of the address book",
    Self::Unfinished => "allow more time for the shutdown, or check the disk",
    Self::System { cause, .. } => hint_in(cause)?,
    Self::NoStorage => "give its builder one",
});

impl StorageError {
    /// Converts the error of an operation on `path`.
    fn from_io(path: &Path, error: &io::Error) -> Self {
        let path = path.to_path_buf();
        match error.kind() {
            io::ErrorKind::PermissionDenied | io::ErrorKind::ReadOnlyFilesystem => Self::PermissionDenied { path },
            io::ErrorKind::StorageFull | io::ErrorKind::QuotaExceeded => Self::DiskFull { path },
            io::ErrorKind::IsADirectory => Self::NotAFile { path },
            _ => match classify(error) {
                Ok(kind) => Self::Io { path, kind },
                Err(cause) => Self::System { path, cause },
            },
        }
    }
}
