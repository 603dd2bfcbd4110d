//! The errors of content.

use std::{
    io,
    path::{Path, PathBuf},
    sync::Arc,
};

use septa_core::{InvalidProtocolId, hints::hint_in};
use septa_mesh::{content::FetchError, folder::ListingError, hash::ContentId};

use crate::node::AcceptError;

pub(super) type Result<T> = std::result::Result<T, ContentError>;

/// Why content was not added, fetched or saved. The text is one line, and includes the cause.
#[derive(Clone, Debug, thiserror::Error)]
#[non_exhaustive]
pub enum ContentError {
    /// The peers did not deliver.
    #[error(transparent)]
    Fetch(FetchError),
    /// The destination exists. It is unchanged.
    #[error("{0:?} exists already; {advice}", advice = self.advice())]
    Exists(PathBuf),
    /// The disk or the user's quota is full.
    #[error("the disk is full at {0:?}; {advice}", advice = self.advice())]
    DiskFull(PathBuf),
    /// Another file operation has failed.
    #[error("cannot use {path:?}: {error}")]
    Io {
        /// The file or folder.
        path: PathBuf,
        /// The error of the system.
        error: Arc<io::Error>,
    },
    /// The store or a partial download is locked.
    #[error("{0:?} is in use by another process; {advice}", advice = self.advice())]
    InUse(PathBuf),
    /// A file no longer has the bytes that it had.
    #[error("{0:?} has changed; {advice}", advice = self.advice())]
    Changed(PathBuf),
    /// A file cannot be part of content.
    #[error("cannot add {path:?}: {reason}")]
    Unsupported {
        /// The file.
        path: PathBuf,
        /// The rule that it breaks.
        reason: &'static str,
    },
    /// A folder breaks the rules for listings.
    #[error("the folder cannot be transferred: {0}")]
    Listing(ListingError),
    /// The content does not fit under [`keep`](super::ContentBuilder::keep). Nothing was evicted.
    #[error("the store has no room for {0} bytes; {advice}", advice = self.advice())]
    NoRoom(u64),
    /// The store was written by a later version, or the file is not Septa's.
    #[error("{0:?} does not mark a store of this version; {advice}", advice = self.advice())]
    UnknownStore(PathBuf),
    /// The store has been used in a closed [group](super::ContentBuilder::group), as this file marks, and none is given.
    #[error("{0:?} marks the store as closed; {advice}", advice = self.advice())]
    ClosedStore(PathBuf),
    /// The call needs a [store](super::ContentBuilder::store).
    #[error("there is no store to keep the content in")]
    NoStore,
    /// This node does not have the content.
    #[error("this node does not have {0}; {advice}", advice = self.advice())]
    NotHeld(ContentId),
    /// A folder cannot be fetched into memory.
    #[error("{0} is a folder; {advice}", advice = self.advice())]
    IsFolder(ContentId),
    /// The node already serves content, or was shut down.
    #[error(transparent)]
    Node(#[from] AcceptError),
    /// The protocol id is too long for a closed group, which adds a prefix.
    #[error(transparent)]
    Protocol(#[from] InvalidProtocolId),
    /// The handle or its node was shut down.
    #[error("the content service or its node was shut down")]
    Closed,
}

septa_core::error_hints!(ContentError {
    Self::Fetch(error) => error.hint()?,
    Self::Exists(_) => "move it, or choose another name",
    Self::DiskFull(_) => "free some space and try again",
    Self::InUse(_) => "wait for it to end, or use another folder",
    Self::Changed(_) => "add it again when no program writes to it",
    Self::Listing(error) => error.hint()?,
    Self::NoRoom(_) => "raise the amount to keep",
    Self::UnknownStore(_) => "update Septa, or use another folder",
    Self::ClosedStore(_) => "open it with its group, or delete that file to serve the store to every peer",
    Self::NotHeld(_) => "add or fetch it first",
    Self::IsFolder(_) => "save it instead",
    Self::Unsupported { reason, .. } => hint_in(reason)?,
    Self::Io { error, .. } => hint_in(&error.to_string())?,
});

septa_core::error_codes!(ContentError {
    Self::Fetch(error) => error.classify(),
    Self::Listing(error) => error.classify(),
    Self::Exists(_) | Self::Node(AcceptError::Taken { .. }) => ("already_exists", false),
    Self::DiskFull(_) => ("disk_full", false),
    Self::Io { .. } => ("io", false),
    Self::InUse(_) => ("in_use", true),
    Self::Changed(_) => ("changed", true),
    Self::NoRoom(_) => ("limit_reached", false),
    Self::UnknownStore(_) => ("newer_format", false),
    Self::ClosedStore(_) => ("denied", false),
    Self::NotHeld(_) => ("not_held", false),
    Self::Closed | Self::Node(AcceptError::ShutDown) => ("closed", false),
    Self::Unsupported { .. } | Self::NoStore | Self::IsFolder(_) => ("invalid_argument", false),
    Self::Node(_) | Self::Protocol(_) => ("invalid_argument", false),
});

impl From<FetchError> for ContentError {
    fn from(error: FetchError) -> Self {
        if error == FetchError::Closed { Self::Closed } else { Self::Fetch(error) }
    }
}

/// Adds the path to the error of a file operation.
pub(super) trait At<T> {
    fn at(self, path: &Path) -> Result<T>;
}

impl<T> At<T> for io::Result<T> {
    fn at(self, path: &Path) -> Result<T> {
        self.map_err(|error| match error.kind() {
            io::ErrorKind::StorageFull | io::ErrorKind::QuotaExceeded => ContentError::DiskFull(path.into()),
            io::ErrorKind::UnexpectedEof => ContentError::Changed(path.into()),
            _ => ContentError::Io { path: path.into(), error: Arc::new(error) },
        })
    }
}
