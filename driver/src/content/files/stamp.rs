//! Notices changes to the user's files without reading them.

use std::{io::ErrorKind, path::Path};

use septa_mesh::{content::Piece, folder::EntryKind};

use super::{
    access::{Files, Metadata, Stamp},
    body::Body,
    system,
};
use crate::content::error::{At, ContentError, Result};

const WRONG_SIZE: &str = "its length is not the size that the system reports; copy it with cp, and use the copy";

/// Returns the stamp of each file of a body that has `size` bytes.
pub(crate) fn stamps(files: &Files, body: &Body, size: u64) -> Result<Vec<Stamp>> {
    match body {
        Body::File(path) => Ok(vec![stamp(files, path, size)?]),
        Body::Folder(root, tree) => {
            let entries = tree.listing.entries().iter().filter(|entry| entry.kind != EntryKind::EmptyFolder);
            entries.map(|entry| stamp(files, &root.join(&entry.path), entry.size)).collect()
        }
        Body::Memory(_) | Body::Stored(_) => Ok(Vec::new()),
    }
}

fn stamp(files: &Files, path: &Path, size: u64) -> Result<Stamp> {
    let metadata = check_size(files, path, size)?;
    // The files of /proc and /sys are made up as they are read, and their sizes mean nothing.
    if !metadata.has_blocks {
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
    Ok(metadata.stamp)
}

/// Fails if a file does not have `size` bytes.
fn check_size(files: &Files, path: &Path, size: u64) -> Result<Metadata> {
    let metadata = files.metadata(path).at(path)?;
    if metadata.len == size { Ok(metadata) } else { Err(ContentError::Changed(path.into())) }
}

/// Fails if a file of the piece has another size. The pieces of a file that has grown still fit their hashes.
pub(crate) fn check_sizes(files: &Files, body: &Body, Piece { layout, number, .. }: &Piece) -> Result<()> {
    match body {
        Body::File(path) => check_size(files, path, layout.size()).map(drop),
        Body::Folder(root, tree) => {
            let mut spans = tree.listing.spans(layout.offset(*number)..layout.offset(number + 1));
            spans.try_for_each(|span| check_size(files, &root.join(&span.entry.path), span.entry.size).map(drop))
        }
        Body::Memory(_) | Body::Stored(_) => Ok(()),
    }
}
