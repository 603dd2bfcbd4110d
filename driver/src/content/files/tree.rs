//! Maps the bytes of a folder's content to its files.

use std::{collections::BTreeSet, io, path::Path};

use septa_mesh::{
    folder::{Entry, EntryKind, Listing, ListingError},
    hash::Layout,
};

use super::{access::Files, system, volume::Volume};
use crate::{
    content::error::{At, ContentError, Result},
    disk::directory,
};

/// With more files, one flush of the file system replaces a wait for the disk after each.
const MAX_SINGLE_SYNCS: usize = 64;

#[derive(PartialEq, Eq)]
pub(crate) struct Tree {
    pub(super) listing: Listing,
    pub(super) encoded: Vec<u8>,
}

impl Tree {
    pub(super) fn new(listing: Listing) -> Self {
        Self { encoded: listing.encode(), listing }
    }

    /// Decodes a listing, which must account for each byte of the content.
    pub(super) fn decode(start: &[u8], layout: Layout) -> Result<Self> {
        let listing = Listing::decode(start).map_err(ContentError::Listing)?;
        (listing.layout() == layout).then(|| Self::new(listing)).ok_or(ContentError::Listing(ListingError::Malformed))
    }

    /// The part of a range that belongs to the listing.
    fn head(&self, offset: u64, len: usize) -> &[u8] {
        let rest = usize::try_from(offset).ok().and_then(|offset| self.encoded.get(offset..)).unwrap_or_default();
        &rest[..len.min(rest.len())]
    }

    pub(super) fn read(&self, files: &Files, root: &Path, offset: u64, buffer: &mut [u8]) -> Result<()> {
        let head = self.head(offset, buffer.len());
        let mut at = head.len();
        buffer[..at].copy_from_slice(head);
        for span in self.listing.spans(offset..offset + buffer.len() as u64) {
            let path = root.join(&span.entry.path);
            files.read_at(&path, span.offset, &mut buffer[at..][..span.len]).at(&path)?;
            at += span.len;
        }
        Ok(())
    }

    /// Writes a range of the content. It creates only files that have not `begun`.
    pub(super) fn write(
        &self,
        volume: &Volume,
        root: &Path,
        offset: u64,
        bytes: &[u8],
        begun: impl Fn(&Entry) -> bool,
    ) -> Result<()> {
        let mut at = self.head(offset, bytes.len()).len();
        for span in self.listing.spans(offset..offset + bytes.len() as u64) {
            volume.change(&root.join(&span.entry.path), |path| {
                let part = &bytes[at..][..span.len];
                if begun(span.entry) {
                    volume.files.write(path, span.offset, part)
                } else {
                    create(&volume.files, path, span.entry, span.offset, part)
                }
            })?;
            at += span.len;
        }
        Ok(())
    }

    /// Deletes everything at and below `path` that is not part of a listed file. No link remains to be followed.
    pub(super) fn prune(&self, volume: &Volume, root: &Path, path: &Path) -> Result<()> {
        let metadata = match volume.files.symlink_metadata(path) {
            Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(()),
            result => result.at(path)?,
        };
        if !metadata.is_dir {
            let fits = |entry: &Entry| metadata.is_file && (1..=entry.size).contains(&metadata.len);
            return if self.entry(root, path).is_some_and(fits) { Ok(()) } else { volume.remove(path) };
        }
        for child in volume.files.children(path).at(path)? {
            self.prune(volume, root, &path.join(child.at(path)?.name))?;
        }
        match volume.files.children(path).at(path)?.next() {
            Some(_) => Ok(()),
            None => volume.change(path, |path| volume.files.remove_dir(path)),
        }
    }

    fn entry(&self, root: &Path, path: &Path) -> Option<&Entry> {
        let wanted = path.strip_prefix(root).ok()?.to_str()?.replace(std::path::MAIN_SEPARATOR, "/");
        let entries = self.listing.entries();
        entries.get(entries.binary_search_by(|entry| entry.path.cmp(&wanted)).ok()?)
    }

    /// Creates the entries that have no bytes, and waits until everything is on the disk.
    pub(super) fn seal(&self, volume: &Volume, root: &Path) -> Result<()> {
        let entries = self.listing.entries();
        volume.change(root, |root| volume.files.create_dir_all(root))?;
        for entry in entries.iter().filter(|entry| entry.size == 0) {
            volume.change(&root.join(&entry.path), |path| match entry.kind {
                EntryKind::EmptyFolder => volume.files.create_dir_all(path),
                _ => create(&volume.files, path, entry, 0, &[]),
            })?;
        }
        if volume.files.can_sync_all() && entries.len() > MAX_SINGLE_SYNCS {
            return volume.change(root, system::sync_file_system);
        }
        for entry in entries.iter().filter(|entry| entry.size > 0) {
            volume.change(&root.join(&entry.path), |path| volume.files.sync(path, None))?;
        }
        let folders: BTreeSet<_> =
            entries.iter().flat_map(|entry| Path::new(&entry.path).ancestors().skip(1)).collect();
        folders.into_iter().try_for_each(|folder| volume.sync_folder(&root.join(folder)))
    }
}

/// Writes into a file, and creates it and its folders if necessary.
fn create(files: &Files, path: &Path, entry: &Entry, offset: u64, bytes: &[u8]) -> io::Result<()> {
    let write = || files.create(path, entry.kind == EntryKind::Executable, offset, bytes);
    match write() {
        Err(error) if error.kind() == io::ErrorKind::NotFound => {
            files.create_dir_all(directory(path)).and_then(|()| write())
        }
        result => result,
    }
}
