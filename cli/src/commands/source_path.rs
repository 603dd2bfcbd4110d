//! The file or folder that the user wants to send or publish.

use std::{
    fmt::Display,
    io::ErrorKind,
    path::{Path, PathBuf},
};

use crate::failure::Failure;

/// Returns the canonical form of `path`. Errors call it `shown`.
pub(super) fn resolve(path: &Path, shown: impl Display) -> Result<PathBuf, Failure> {
    let cannot_read = |error| Failure::new(format_args!("cannot read {shown}: {error}"), "check the path");
    let needs_file = |why| Failure::new(format_args!("{shown} {why}"), "save the data in a file, and name that");
    // This comes first, because the pipe behind `/dev/stdin` has no canonical path.
    let found = path.metadata().map_err(cannot_read)?;
    if !found.is_file() && !found.is_dir() {
        return Err(needs_file("is neither a file nor a folder, but a pipe, socket or device"));
    }
    path.canonicalize().map_err(|error| match error.kind() {
        // The long here-document of a shell is such a file.
        ErrorKind::NotFound => needs_file("is open, but was deleted"),
        _ => cannot_read(error),
    })
}
