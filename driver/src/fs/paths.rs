//! Calls on whole files.

use std::{fs, io, path::Path};

use super::current::simulated;
use crate::runtime::FileWrite;

/// Reads a whole file.
pub fn read(path: impl AsRef<Path>) -> io::Result<Vec<u8>> {
    match simulated()? {
        Some(disk) => disk.read(path.as_ref(), 0..u64::MAX),
        None => fs::read(path),
    }
}

/// Reads a whole file. Fails with `InvalidData` if it is not UTF-8.
pub fn read_to_string(path: impl AsRef<Path>) -> io::Result<String> {
    String::from_utf8(read(path)?).map_err(|error| io::Error::new(io::ErrorKind::InvalidData, error.utf8_error()))
}

/// Creates a file, or replaces its content. After an error or a crash it can have neither the old nor the new one.
pub fn write(path: impl AsRef<Path>, contents: impl AsRef<[u8]>) -> io::Result<()> {
    match simulated()? {
        Some(disk) => disk.write(path.as_ref(), FileWrite::Replace(contents.as_ref())),
        None => fs::write(path, contents),
    }
}

/// Renames a file or folder in one step. A crash can undo that until the folder is [synced](super::File::sync_all).
pub fn rename(from: impl AsRef<Path>, to: impl AsRef<Path>) -> io::Result<()> {
    match simulated()? {
        Some(disk) => disk.rename(from.as_ref(), to.as_ref()),
        None => fs::rename(from, to),
    }
}

/// Deletes a file. Its open handles keep working.
pub fn remove_file(path: impl AsRef<Path>) -> io::Result<()> {
    let Some(disk) = simulated()? else { return fs::remove_file(path) };
    if disk.stat(path.as_ref())?.is_folder {
        return Err(io::ErrorKind::IsADirectory.into());
    }
    disk.remove(path.as_ref())
}
