//! Lists a file or folder of the user.

use std::{path::Path, sync::Arc};

use septa_mesh::{
    folder::{Entry, EntryKind, Listing, ListingError, MAX_FILES, MAX_FOLDERS},
    hash::{Kind, Layout},
};

use super::{access::Files, body::Body, tree::Tree};
use crate::content::error::{At, ContentError, Result};

const NOT_A_FILE: &str = "links, pipes and devices are not transferred; remove it, or pack the folder with tar";

/// Finds the names and sizes at `path`, which can itself be a link. Reads no file.
pub(crate) fn scan(files: &Files, path: &Path) -> Result<(Kind, Layout, Body)> {
    // First, because a pipe such as /dev/stdin has no real path.
    let (metadata, real) = (files.metadata(path).at(path)?, || files.canonicalize(path).at(path));
    if metadata.is_dir {
        let real = real()?;
        let listing = Listing::new(entries(files, &real)?).map_err(ContentError::Listing)?;
        Ok((Kind::Folder, listing.layout(), Body::Folder(real, Arc::new(Tree::new(listing)))))
    } else if metadata.is_file {
        let layout = Layout::new(metadata.len).ok_or_else(|| unsupported(path, "it is larger than 4 TiB"))?;
        Ok((Kind::File, layout, Body::File(real()?)))
    } else {
        Err(unsupported(path, "it is neither a file nor a folder"))
    }
}

pub(super) fn entries(files: &Files, root: &Path) -> Result<Vec<Entry>> {
    let (mut entries, mut pending) = (Vec::new(), vec![String::new()]);
    while let Some(prefix) = pending.pop() {
        let folder = root.join(&prefix);
        let mut children = files.children(&folder).at(&folder)?.peekable();
        if let (None, Some(path)) = (children.peek(), prefix.strip_suffix('/')) {
            entries.push(Entry { path: path.into(), kind: EntryKind::EmptyFolder, size: 0 });
        }
        for child in children {
            if entries.len() + pending.len() >= MAX_FILES + MAX_FOLDERS {
                return Err(ContentError::Listing(ListingError::TooMany));
            }
            let child = child.at(&folder)?;
            let (name, full) = (&child.name, folder.join(&child.name));
            let path = prefix.clone() + name.to_str().ok_or_else(|| unsupported(&full, "its name is not UTF-8"))?;
            let metadata = files.child_metadata(&child, &full).at(&full)?;
            if metadata.is_dir {
                pending.push(path + "/");
            } else if metadata.is_file {
                let kind = if metadata.is_executable { EntryKind::Executable } else { EntryKind::File };
                entries.push(Entry { path, kind, size: metadata.len });
            } else {
                return Err(unsupported(&full, NOT_A_FILE));
            }
        }
    }
    Ok(entries)
}

fn unsupported(path: &Path, reason: &'static str) -> ContentError {
    ContentError::Unsupported { path: path.into(), reason }
}
