//! Figures about content.

use std::fmt;

use septa_mesh::hash::Kind;

/// Describes content that this node has.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
#[non_exhaustive]
pub struct Info {
    /// Whether it is a file or a folder.
    pub kind: Kind,
    /// The size in bytes. That of a folder includes its listing.
    pub size: u64,
    /// The number of files; 1 for a file.
    pub files: usize,
}

/// The state of hashing or fetching.
#[derive(Clone, Copy, PartialEq, Eq, Default, Debug)]
#[non_exhaustive]
pub struct Progress {
    /// Bytes that are hashed, or verified and written.
    pub done: u64,
    /// The [size](Info::size) of the content.
    pub total: u64,
    /// The part of `done` that a fetch has found on this machine. Leave it out of a rate.
    pub resumed: u64,
}

/// The application's callback for progress.
pub(super) struct Reporter<'a>(pub(super) Box<dyn FnMut(Progress) + Send + 'a>);

impl Default for Reporter<'_> {
    fn default() -> Self {
        Self(Box::new(drop))
    }
}

impl fmt::Debug for Reporter<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Reporter")
    }
}
