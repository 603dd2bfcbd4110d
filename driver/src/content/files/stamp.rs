//! Notices changes to the user's files without reading them.

use std::{io::ErrorKind, path::Path};

use septa_mesh::content::Piece;

use super::{
    access::{Files, Metadata},
    body::Body,
    system,
};
use crate::content::error::{At, ContentError, Result};

const WRONG_SIZE: &str = "its length is not the size that the system reports; copy it with cp, and use the copy";

/// Fails if reading a file would not give the length in its metadata.
pub(super) fn check_length(files: &Files, path: &Path, metadata: &Metadata) -> Result<()> {
    let size = metadata.len;
    // The files of /proc and /sys are made up as they are read, and their sizes mean nothing.
    if metadata.stored == 0 {
        match system::ends_at(path, size) {
            Ok(true) => {}
            // An empty file needs no permission, since none of it is read.
            Err(error) if size == 0 && error.kind() == ErrorKind::PermissionDenied => {}
            Ok(false) => {
                check_size(files, path, size)?;
                return Err(ContentError::Unsupported { path: path.into(), reason: WRONG_SIZE });
            }
            Err(error) => return Err(error).at(path),
        }
    }
    Ok(())
}

/// Fails if a file does not have `size` bytes.
fn check_size(files: &Files, path: &Path, size: u64) -> Result<()> {
    if files.metadata(path).at(path)?.len == size { Ok(()) } else { Err(ContentError::Changed(path.into())) }
}

/// Fails if a file of the piece has another size. The pieces of a file that has grown still fit their hashes.
pub(crate) fn check_sizes(files: &Files, body: &Body, Piece { layout, number, .. }: &Piece) -> Result<()> {
    match body {
        Body::File(path) => check_size(files, path, layout.size()),
        Body::Folder(root, tree) => {
            let mut spans = tree.spans(layout.offset(*number)..layout.offset(number + 1));
            spans.try_for_each(|span| check_size(files, &span.member.below(root), span.member.size))
        }
        Body::Memory(_) | Body::Stored(_) => Ok(()),
    }
}
