//! The errors of a registry.

use std::{
    io::{
        self,
        ErrorKind::{QuotaExceeded, StorageFull},
    },
    path::PathBuf,
};

use septa_core::hints::hint_in;
use septa_mesh::registry::{InvalidKey, PublishError, RestoreError};

use crate::{
    content::ContentError,
    mesh::{BuildError, SubscribeError},
};

/// Maximum number of registries that one node follows. Each costs a topic, and two streams to each follower.
pub const MAX_REGISTRIES: usize = 64;

/// Why a registry was not followed or changed. The text is one line, and includes the cause.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum RegistryError {
    /// The rules of the registry forbid the change.
    #[error(transparent)]
    Refused(#[from] PublishError),
    /// The package cannot be read or stored.
    #[error(transparent)]
    Content(#[from] ContentError),
    /// The registry's key cannot sign.
    #[error(transparent)]
    InvalidKey(#[from] InvalidKey),
    /// A file of the registry cannot be read or written. A change is announced anyway, and saved as soon as possible.
    #[error("cannot use {path:?}: {error}")]
    Io {
        /// The file or folder.
        path: PathBuf,
        /// The error of the system.
        error: io::Error,
    },
    /// A file of the registry is not understood. It is unchanged.
    #[error("cannot read {path:?}: {reason}")]
    Unreadable {
        /// The file.
        path: PathBuf,
        /// The reason.
        reason: RestoreError,
    },
    /// The node follows this registry.
    #[error("this node already follows the registry; {}", self.advice())]
    AlreadyFollowed,
    /// The node follows [`MAX_REGISTRIES`].
    #[error("a node can follow at most {MAX_REGISTRIES} registries")]
    TooMany,
    /// Heads would reach strangers, or would not reach the other followers.
    #[error("the node's mesh and its content must be closed to the same group, or both be open")]
    OtherGroup,
    /// The node has no mesh, and none can be started.
    #[error(transparent)]
    Mesh(#[from] BuildError),
    /// The mesh cannot join the registry's topic.
    #[error(transparent)]
    Topic(#[from] SubscribeError),
    /// The registry or its node was shut down.
    #[error("the registry or its node was shut down")]
    Closed,
}

septa_core::error_hints!(RegistryError {
    Self::Refused(error) => error.hint()?,
    Self::Content(error) => error.hint()?,
    Self::InvalidKey(error) => error.hint()?,
    Self::Unreadable { reason, .. } => reason.hint()?,
    Self::AlreadyFollowed => "clone its handle, or shut it down first",
    Self::Topic(error) => error.hint()?,
    Self::Io { error, .. } => hint_in(&error.to_string())?,
});

septa_core::error_codes!(RegistryError {
    Self::Refused(error) => error.classify(),
    Self::Content(error) => error.classify(),
    Self::InvalidKey(error) => error.classify(),
    Self::Io { error, .. } if matches!(error.kind(), StorageFull | QuotaExceeded) => ("disk_full", false),
    Self::Io { .. } => ("io", false),
    Self::Unreadable { reason, .. } => reason.classify(),
    Self::AlreadyFollowed => ("already_exists", false),
    Self::TooMany => ("limit_reached", false),
    Self::OtherGroup => ("invalid_argument", false),
    Self::Mesh(error) => error.classify(),
    Self::Topic(error) => error.classify(),
    Self::Closed => ("closed", false),
});
