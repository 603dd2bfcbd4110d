//! Maps the bytes of a folder's content to its files.

use std::{
    borrow::Cow,
    collections::{BTreeMap, BTreeSet},
    io,
    ops::Range,
    path::{Path, PathBuf},
};

use septa_mesh::{
    folder::{EntryKind, ItemKind, Listing, ListingError, Manifest},
    hash::Layout,
};

use super::{access::Files, names::stand_in, system, volume::Volume};
use crate::{
    content::error::{At, ContentError, Result},
    disk::directory,
};

/// With more files, one flush of the file system replaces a wait for the disk after each.
const MAX_SINGLE_SYNCS: usize = 64;

#[derive(PartialEq, Eq)]
pub(crate) struct Tree {
    /// The bytes before those of the files: the listing, if there is one.
    pub(super) head: Vec<u8>,
    members: Vec<Member>,
}

/// A file, or a folder that must exist even if it stays empty.
#[derive(PartialEq, Eq)]
pub(super) struct Member {
    /// Below the root. It is empty for the root itself. For the files of an offer it can be absolute.
    path: PathBuf,
    kind: EntryKind,
    pub(super) size: u64,
    /// Whether its blocks of zeros are not written.
    is_sparse: bool,
    /// The offset in the content at which it ends.
    end: u64,
}

/// Consecutive bytes of one file.
pub(super) struct Span<'a> {
    pub(super) member: &'a Member,
    offset: u64,
    pub(super) len: usize,
}

impl Member {
    /// Identifies a file that has bytes.
    pub(super) fn key(&self) -> u64 {
        self.end
    }

    pub(super) fn below<'a>(&self, root: &'a Path) -> Cow<'a, Path> {
        below(root, &self.path)
    }
}

/// Joins paths. An empty one adds no slash, after which the system would expect a folder.
pub(super) fn below<'a>(root: &'a Path, path: &Path) -> Cow<'a, Path> {
    if path.as_os_str().is_empty() { root.into() } else { root.join(path).into() }
}

impl Tree {
    pub(super) fn new(listing: &Listing) -> Self {
        let members = listing.entries().iter().map(|entry| ((&entry.path).into(), entry.kind, entry.size, false));
        Self::of(listing.encode(), members)
    }

    /// `paths` has the path of each item.
    pub(super) fn of_manifest(head: Vec<u8>, manifest: &Manifest, paths: Vec<PathBuf>, keeps_holes: bool) -> Self {
        let members = manifest.items().iter().zip(paths).filter_map(|(item, path)| match item.kind {
            ItemKind::File { size, holes } => {
                let kind = if item.mode & 0o100 != 0 { EntryKind::Executable } else { EntryKind::File };
                Some((path, kind, size, keeps_holes && holes >= system::BLOCK as u64))
            }
            ItemKind::Folder => Some((path, EntryKind::EmptyFolder, 0, false)),
            ItemKind::Link(_) | ItemKind::Special => None,
        });
        Self::of(head, members)
    }

    fn of(head: Vec<u8>, members: impl Iterator<Item = (PathBuf, EntryKind, u64, bool)>) -> Self {
        let members = members.scan(head.len() as u64, |end, (path, kind, size, is_sparse)| {
            *end += size;
            Some(Member { path, kind, size, is_sparse, end: *end })
        });
        Self { members: members.collect(), head }
    }

    /// Decodes a listing, which must account for each byte of the content.
    pub(super) fn decode(start: &[u8], layout: Layout) -> Result<Self> {
        Self::new(&Listing::decode(start).map_err(ContentError::Listing)?).fitting(layout)
    }

    /// Fails unless the tree accounts for each byte of the content.
    pub(super) fn fitting(self, layout: Layout) -> Result<Self> {
        (self.size() == layout.size()).then_some(self).ok_or(ContentError::Listing(ListingError::Malformed))
    }

    pub(super) fn size(&self) -> u64 {
        self.members.last().map_or(self.head.len() as u64, |last| last.end)
    }

    pub(super) fn files(&self) -> impl Iterator<Item = &Member> {
        self.members.iter().filter(|member| member.kind != EntryKind::EmptyFolder)
    }

    /// Returns the parts of files that make up a range of the content, in order.
    pub(super) fn spans(&self, Range { start, end }: Range<u64>) -> impl Iterator<Item = Span<'_>> {
        let members = self.members[self.members.partition_point(|member| member.end <= start)..].iter();
        let spans = members.map_while(move |member| {
            let first = member.end - member.size;
            let len = usize::try_from(member.end.min(end).checked_sub(first.max(start))?).ok()?;
            Some(Span { member, offset: start.saturating_sub(first), len })
        });
        spans.filter(|span| span.len > 0)
    }

    /// The part of a range that belongs to the listing.
    fn head(&self, offset: u64, len: usize) -> &[u8] {
        let rest = usize::try_from(offset).ok().and_then(|offset| self.head.get(offset..)).unwrap_or_default();
        &rest[..len.min(rest.len())]
    }

    pub(super) fn read(&self, files: &Files, root: &Path, offset: u64, buffer: &mut [u8]) -> Result<()> {
        let head = self.head(offset, buffer.len());
        let mut at = head.len();
        buffer[..at].copy_from_slice(head);
        for span in self.spans(offset..offset + buffer.len() as u64) {
            let path = span.member.below(root);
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
        begun: impl Fn(&Member) -> bool,
    ) -> Result<()> {
        let mut at = self.head(offset, bytes.len()).len();
        for Span { member, offset, len } in self.spans(offset..offset + bytes.len() as u64) {
            volume.change(&member.below(root), |path| match &bytes[at..][..len] {
                part if member.is_sparse => system::write_sparse(path, offset, part),
                part if begun(member) => volume.files.write(path, offset, part),
                part => create(&volume.files, path, member, offset, part),
            })?;
            at += len;
        }
        Ok(())
    }

    /// Keeps of an earlier attempt only what can be part of a listed file, and gives sparse files their length.
    ///
    /// No link remains to be followed.
    pub(super) fn prepare(&self, volume: &Volume, root: &Path) -> Result<()> {
        if volume.files.symlink_metadata(root).is_ok() {
            let members = self.members.iter().map(|member| (&*member.path, member));
            prune(volume, &members.collect(), root)?;
        }
        self.members.iter().filter(|member| member.is_sparse).try_for_each(|member| {
            volume.change(&member.below(root), |path| {
                create(&volume.files, path, member, 0, &[])?;
                system::reopen(path, 0)?.set_len(member.size)
            })
        })
    }

    /// Creates the entries that have no bytes, and waits until everything is on the disk.
    pub(super) fn seal(&self, volume: &Volume, root: &Path) -> Result<()> {
        if self.files().all(|member| !member.path.as_os_str().is_empty()) {
            volume.change(root, |root| volume.files.create_dir_all(root))?;
        }
        for member in self.members.iter().filter(|member| member.size == 0) {
            volume.change(&member.below(root), |path| match member.kind {
                EntryKind::EmptyFolder => volume.files.create_dir_all(path),
                _ => create(&volume.files, path, member, 0, &[]),
            })?;
        }
        if volume.files.can_sync_all() && self.members.len() > MAX_SINGLE_SYNCS {
            return volume.change(root, system::sync_file_system);
        }
        for member in self.members.iter().filter(|member| member.size > 0) {
            volume.change(&member.below(root), |path| volume.files.sync(path, None))?;
        }
        let folders: BTreeSet<_> = self.members.iter().flat_map(|member| member.path.ancestors().skip(1)).collect();
        folders.into_iter().try_for_each(|folder| volume.sync_folder(&root.join(folder)))
    }
}

/// Deletes everything at and below `root` that is not part of one of `members`.
fn prune(volume: &Volume, members: &BTreeMap<&Path, &Member>, root: &Path) -> Result<()> {
    let files = &volume.files;
    let mut pending = vec![PathBuf::new()];
    let mut folders = Vec::new();

    while let Some(relative) = pending.pop() {
        let path = &*below(root, &relative);
        let metadata = files.symlink_metadata(path).at(path)?;
        // An attempt that has failed in its last step has set the sender's permissions.
        let needed = if metadata.is_dir { 0o700 } else { 0o600 };
        if (metadata.is_dir || metadata.is_file) && metadata.mode & needed != needed {
            volume.change(path, |path| system::set_mode(path, metadata.mode | needed, metadata.is_dir))?;
        }

        if !metadata.is_dir {
            let fits = |member: &&Member| metadata.is_file && (1..=member.size).contains(&metadata.len);
            members.get(&*relative).filter(|it| fits(it)).map_or_else(|| volume.remove(path), |_| Ok(()))?;
            continue;
        }

        let names = files.children(path).at(path)?.map(|child| Ok(child?.name)).collect::<io::Result<Vec<_>>>();
        for name in names.at(path)? {
            let child = relative.join(&name);
            let other = relative.join(stand_in(name.as_encoded_bytes()));
            // That attempt has also given the real names. Commit 50724da2 uses them from the start.
            let is_renamed = !members.contains_key(&*child)
                && members.contains_key(&*other)
                && files.rename_new(&root.join(&child), &root.join(&other)).is_ok();
            pending.push(if is_renamed { other } else { child });
        }
        folders.push(path.to_owned());
    }

    for folder in folders.iter().rev() {
        if files.children(folder).at(folder)?.next().is_none() {
            volume.change(folder, |path| files.remove_dir(path))?;
        }
    }
    Ok(())
}

/// Writes into a file, and creates it and its folders if necessary.
fn create(files: &Files, path: &Path, member: &Member, offset: u64, bytes: &[u8]) -> io::Result<()> {
    let write = || files.create(path, member.kind == EntryKind::Executable, offset, bytes);
    match write() {
        Err(error) if error.kind() == io::ErrorKind::NotFound => {
            files.create_dir_all(directory(path)).and_then(|()| write())
        }
        result => result,
    }
}
