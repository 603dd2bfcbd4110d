//! The name of content.

use core::{fmt, str::FromStr};

/// Separates the ids of folders from those of files.
const FOLDER_CONTEXT: &str = "septa folder 1";

/// The hash of a piece or of a page.
pub type Hash = [u8; 32];

/// How the bytes of content are saved.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Kind {
    /// As they are.
    File,
    /// As the files that the listing at their start names.
    Folder,
}

/// Names a file or a folder by its bytes. Its text form is 64 hexadecimal digits.
///
/// The id of a file is its BLAKE3 hash, as `b3sum` prints it. The id of a folder is a key that BLAKE3 derives from that
/// hash. So the id fixes the [`Kind`]: no file passes as a folder, whatever it contains and whatever a peer claims.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct ContentId([u8; 32]);

/// A text is not a [`ContentId`].
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("a content id is 64 hexadecimal digits, as b3sum prints them")]
#[non_exhaustive]
pub struct ParseIdError;

septa_core::error_codes!(ParseIdError {
    _ => ("invalid_argument", false),
});

impl ContentId {
    /// Returns the id of a file with these bytes.
    pub fn of(bytes: &[u8]) -> Self {
        Self(blake3::hash(bytes).into())
    }

    /// Wraps the bytes of an id.
    pub const fn from_bytes(bytes: [u8; 32]) -> Self {
        Self(bytes)
    }

    /// The bytes of the id.
    pub const fn as_bytes(&self) -> &[u8; 32] {
        &self.0
    }

    /// Returns the kind of the content if `bytes` are all of it, and `None` otherwise.
    pub fn verify(&self, bytes: &[u8]) -> Option<Kind> {
        self.kind_of_root(blake3::hash(bytes).into())
    }

    pub(super) fn from_root(kind: Kind, root: Hash) -> Self {
        match kind {
            Kind::File => Self(root),
            Kind::Folder => Self(blake3::derive_key(FOLDER_CONTEXT, &root)),
        }
    }

    pub(super) fn kind_of_root(&self, root: Hash) -> Option<Kind> {
        [Kind::File, Kind::Folder].into_iter().find(|&kind| Self::from_root(kind, root) == *self)
    }
}

impl FromStr for ContentId {
    type Err = ParseIdError;

    /// Accepts both cases, and white space around the digits.
    fn from_str(text: &str) -> Result<Self, ParseIdError> {
        blake3::Hash::from_hex(text.trim()).map(|hash| Self(hash.into())).map_err(|_| ParseIdError)
    }
}

impl fmt::Display for ContentId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.pad(&blake3::Hash::from(self.0).to_hex())
    }
}

impl fmt::Debug for ContentId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "ContentId({self})")
    }
}
