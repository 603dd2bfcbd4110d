//! The kinds and sizes of files.

use std::{fs, io, path::Path};

use super::current::simulated;
use crate::runtime::FileStat;

/// The kind and the size of a file or folder.
#[derive(Clone, Debug)]
pub struct Metadata {
    len: u64,
    is_dir: bool,
    is_file: bool,
}

#[allow(clippy::len_without_is_empty, reason = "it mirrors `std::fs::Metadata`")]
impl Metadata {
    pub(super) fn real(metadata: fs::Metadata) -> Self {
        Self { len: metadata.len(), is_dir: metadata.is_dir(), is_file: metadata.is_file() }
    }

    pub(super) fn simulated(stat: FileStat) -> Self {
        Self { len: stat.len, is_dir: stat.is_folder, is_file: !stat.is_folder }
    }

    /// Returns the size in bytes.
    pub fn len(&self) -> u64 {
        self.len
    }

    /// Whether it is a folder.
    pub fn is_dir(&self) -> bool {
        self.is_dir
    }

    /// Whether it is a regular file.
    pub fn is_file(&self) -> bool {
        self.is_file
    }
}

/// Describes a file or folder.
pub fn metadata(path: impl AsRef<Path>) -> io::Result<Metadata> {
    match simulated()? {
        Some(disk) => disk.stat(path.as_ref()).map(Metadata::simulated),
        None => fs::metadata(path).map(Metadata::real),
    }
}

/// Whether a file or folder exists.
pub fn exists(path: impl AsRef<Path>) -> io::Result<bool> {
    let Some(disk) = simulated()? else { return fs::exists(path) };
    match disk.stat(path.as_ref()) {
        Ok(_) => Ok(true),
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(false),
        Err(error) => Err(error),
    }
}
