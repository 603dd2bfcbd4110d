//! The operations of a file system in memory. Its errors are those of Linux.

use std::{
    ffi::OsString,
    io::{self, ErrorKind},
    path::{Path, PathBuf},
    sync::Arc,
    time::Duration,
};

use septa_core::Seed;
use septa_driver::runtime::{FileStat, FileWrite};

use super::{
    fate::Shape,
    file::{Change, Tearing},
    namespace::{Handle, Place, Target},
    node::{Attributes, Content, FOLDER_MODE, Inode, Kind, Metadata, Name, NewNode},
    volume::{MissingFolderSync, Volume},
};
use crate::{plan::Keeps, rng::LazyRng};

pub(crate) struct Tree {
    pub(crate) rng: LazyRng,
    /// Whether no more space can be taken.
    pub(crate) is_full: bool,
    /// The seed of a disk on which a process has started.
    process_seed: Option<u64>,
    volume: Volume,
}

impl Tree {
    pub(super) fn new(rng: LazyRng) -> Self {
        Self { rng, is_full: false, process_seed: None, volume: Volume::new() }
    }

    /// Prepares the disk for a process. Returns true for its first one.
    ///
    /// Each start draws the same numbers, so that a plan still fails after its earlier faults were removed.
    pub(crate) fn start_process(&mut self) -> bool {
        let is_first = self.process_seed.is_none();
        let seed = *self.process_seed.get_or_insert_with(|| self.rng.next_u64());
        self.rng = rng_of(seed, 0);
        self.volume.syncs_few_names = true;
        is_first
    }

    /// Sets the time that the following changes are stamped with.
    pub(crate) fn set_time(&mut self, now: Duration) {
        self.volume.now = now;
    }

    pub(crate) fn open<'a>(&self, target: impl Into<Target<'a>>) -> io::Result<Handle> {
        Ok(self.volume.names.open(self.inode(target)?))
    }

    pub(crate) fn read<'a>(&self, target: impl Into<Target<'a>>) -> io::Result<&[u8]> {
        Ok(&self.volume.names.node(self.inode(target)?).file()?.bytes)
    }

    pub(crate) fn read_link(&self, target: Target<'_>) -> io::Result<PathBuf> {
        match &self.volume.names.node(self.inode(target)?).content {
            Content::Symlink(path) => Ok(path.clone()),
            _ => Err(ErrorKind::InvalidInput.into()),
        }
    }

    pub(crate) fn write(&mut self, path: &Path, write: FileWrite<'_>) -> io::Result<()> {
        let handle = match (self.volume.names.find(path)?.inode, write) {
            (Some(inode), _) => self.volume.names.open(inode),
            (None, FileWrite::At(..) | FileWrite::SetLen(_)) => return Err(ErrorKind::NotFound.into()),
            (None, FileWrite::Create { is_executable: true }) => self.create(path, NewNode::File { mode: 0o755 })?,
            (None, _) => self.create(path, NewNode::File { mode: 0o644 })?,
        };
        self.write_open(&handle, write)
    }

    pub(crate) fn write_open(&mut self, handle: &Handle, write: FileWrite<'_>) -> io::Result<()> {
        let len = self.read(handle)?.len() as u64;
        let (offset, bytes) = match write {
            FileWrite::Replace(bytes) => {
                if len > 0 {
                    self.resize(handle, 0)?;
                }
                (0, bytes)
            }
            FileWrite::Append(bytes) => (len, bytes),
            FileWrite::Create { .. } => return Ok(()),
            FileWrite::At(offset, bytes) => (offset, bytes),
            // Stored plans depend on the numbers that a write draws.
            FileWrite::SetLen(new) if new > len => (new - 1, &[0][..]),
            FileWrite::SetLen(new) => return self.resize(handle, new),
        };
        if self.write_at(handle, offset, bytes)? == bytes.len() { Ok(()) } else { Err(ErrorKind::StorageFull.into()) }
    }

    /// Writes as many bytes as fit, and returns their number. Fails if none fits.
    pub(crate) fn write_at(&mut self, handle: &Handle, offset: u64, bytes: &[u8]) -> io::Result<usize> {
        let offset = usize::try_from(offset).unwrap_or(usize::MAX);
        let len = self.read(handle)?.len();
        let needed = offset.saturating_add(bytes.len()).saturating_sub(len);
        let mut room = self.volume.room(needed);
        if self.is_full {
            // The last block of a file can have some room.
            room = room.min(self.rng.below(2) * self.rng.below(needed));
        }

        let part = &bytes[..bytes.len().min((len + room).saturating_sub(offset))];
        if !part.is_empty() {
            self.volume.change(handle.inode, Change::Write { offset, bytes: part.to_vec() })?;
        } else if !bytes.is_empty() {
            return Err(ErrorKind::StorageFull.into());
        }
        Ok(part.len())
    }

    /// Cuts or extends a file. A crash keeps or loses that as a whole.
    pub(crate) fn resize(&mut self, handle: &Handle, len: u64) -> io::Result<()> {
        let len = usize::try_from(len).unwrap_or(usize::MAX);
        let needed = len.saturating_sub(self.read(handle)?.len());
        if needed > 0 && (self.is_full || self.volume.room(needed) < needed) {
            return Err(ErrorKind::StorageFull.into());
        }
        self.volume.change(handle.inode, Change::SetLen(len))
    }

    pub(crate) fn stat<'a>(&self, target: impl Into<Target<'a>>) -> io::Result<FileStat> {
        let inode = self.inode(target)?;
        let node = self.volume.names.node(inode);
        let Ok(file) = node.file() else { return Ok(FileStat { inode, is_folder: true, ..FileStat::default() }) };
        let is_executable = node.attributes.mode & 0o100 != 0;
        Ok(FileStat { inode, changes: file.changes, len: node.len() as u64, is_folder: false, is_executable })
    }

    /// Returns `None` if only the last name of the path is missing.
    pub(crate) fn kind(&self, target: Target<'_>) -> io::Result<Option<Kind>> {
        let names = &self.volume.names;
        Ok(names.find(target)?.inode.map(|inode| names.node(inode).kind()))
    }

    pub(crate) fn metadata(&self, target: Target<'_>) -> io::Result<Metadata> {
        let inode = self.inode(target)?;
        Ok(self.volume.names.node(inode).metadata(inode))
    }

    /// Returns the attributes of a node, and stamps it as changed.
    pub(crate) fn attributes_mut(&mut self, target: Target<'_>) -> io::Result<&mut Attributes> {
        let inode = self.inode(target)?;
        let attributes = &mut self.volume.names.node_mut(inode).attributes;
        attributes.changed = self.volume.now;
        Ok(attributes)
    }

    /// Returns `None` if the file is locked already.
    pub(crate) fn lock(&mut self, path: &Path) -> io::Result<Option<Arc<()>>> {
        let inode = self.inode(path)?;
        let file = self.volume.names.node_mut(inode).file_mut()?;
        if file.lock.strong_count() > 0 {
            return Ok(None);
        }
        let lock = Arc::default();
        file.lock = Arc::downgrade(&lock);
        Ok(Some(lock))
    }

    pub(super) fn is_empty(&self) -> bool {
        self.volume.names.name_count() == 0
    }

    pub(crate) fn available(&self) -> usize {
        if self.is_full { 0 } else { self.volume.available() }
    }

    pub(crate) fn sync<'a>(&mut self, target: impl Into<Target<'a>>) -> io::Result<()> {
        self.volume.sync(self.inode(target)?);
        Ok(())
    }

    pub(crate) fn fail_sync<'a>(&mut self, target: impl Into<Target<'a>>) -> io::Result<()> {
        self.volume.fail_sync(self.inode(target)?);
        Ok(())
    }

    pub(crate) fn sync_all(&mut self) {
        self.volume.sync_all();
    }

    pub(crate) fn missing_folder_sync(&self, before: Duration) -> Option<MissingFolderSync> {
        self.volume.missing_folder_sync(before)
    }

    pub(crate) fn create<'a>(&mut self, target: impl Into<Target<'a>>, new: NewNode) -> io::Result<Handle> {
        let name = self.unused_name(target.into())?;
        // Unlike an empty file, a folder needs a block.
        if self.is_full && matches!(new, NewNode::Folder { .. }) {
            return Err(ErrorKind::StorageFull.into());
        }
        let handle = self.create_unnamed(new)?;
        self.volume.link(handle.inode, name)?;
        Ok(handle)
    }

    pub(crate) fn create_unnamed(&mut self, new: NewNode) -> io::Result<Handle> {
        let inode = self.volume.allocate(new)?;
        Ok(self.volume.names.open(inode))
    }

    pub(crate) fn link(&mut self, from: Target<'_>, to: Target<'_>) -> io::Result<()> {
        let inode = self.inode(from)?;
        let name = self.unused_name(to)?;
        let node = self.volume.names.node(inode);
        if self.volume.names.is_folder(inode) {
            return Err(ErrorKind::PermissionDenied.into());
        }
        // A deleted file stays deleted. One that never had a name was never in the journal.
        if node.links == 0 && node.journal_position > 0 {
            return Err(ErrorKind::NotFound.into());
        }
        self.volume.link(inode, name)
    }

    pub(crate) fn rename<'a>(&mut self, from: impl Into<Target<'a>>, to: impl Into<Target<'a>>) -> io::Result<()> {
        let names = &self.volume.names;
        let from = names.find(from.into().unfollowed())?;
        let to = names.find(to.into().unfollowed())?;
        let inode = from.inode.ok_or(ErrorKind::NotFound)?;
        let is_within = |place: &Place, folder| {
            place.name.as_ref().is_some_and(|(parent, _)| names.ancestors(*parent).any(|above| above == folder))
        };

        let error = match to.inode {
            _ if from.name.is_none() || to.name.is_none() => ErrorKind::ResourceBusy,
            _ if self.is_in_removed_folder(&to) => ErrorKind::NotFound,
            _ if is_within(&to, inode) => ErrorKind::InvalidInput,
            Some(old) if old == inode => return Ok(()),
            Some(old) if is_within(&from, old) => ErrorKind::DirectoryNotEmpty,
            Some(old) if !names.is_folder(inode) && names.is_folder(old) => ErrorKind::IsADirectory,
            Some(old) if names.is_folder(inode) && !names.is_folder(old) => ErrorKind::NotADirectory,
            Some(old) if names.entries(old).next().is_some() => ErrorKind::DirectoryNotEmpty,
            replaced => {
                self.volume.record(inode, from.name, to.name, replaced);
                return Ok(());
            }
        };
        Err(error.into())
    }

    pub(crate) fn remove<'a>(&mut self, target: impl Into<Target<'a>>) -> io::Result<()> {
        let place = self.volume.names.find(target.into().unfollowed())?;
        let inode = place.inode.ok_or(ErrorKind::NotFound)?;
        if self.volume.names.entries(inode).next().is_some() {
            return Err(ErrorKind::DirectoryNotEmpty.into());
        }
        let name = place.name.ok_or(ErrorKind::ResourceBusy)?;
        self.volume.record(inode, Some(name), None, None);
        Ok(())
    }

    pub(crate) fn create_dir_all(&mut self, path: &Path) -> io::Result<()> {
        let folders: Vec<_> = path.ancestors().filter(|folder| !folder.as_os_str().is_empty()).collect();
        for folder in folders.into_iter().rev() {
            match self.volume.names.find(folder)?.inode {
                None => _ = self.create(folder, NewNode::Folder { mode: FOLDER_MODE })?,
                Some(inode) if folder == path && !self.volume.names.is_folder(inode) => {
                    return Err(ErrorKind::AlreadyExists.into());
                }
                Some(_) => {}
            }
        }
        Ok(())
    }

    pub(crate) fn list(&self, folder: &Path) -> io::Result<Vec<OsString>> {
        Ok(self.entries(folder.into())?.into_iter().map(|(name, _)| name).collect())
    }

    /// Returns the content of a folder, sorted by name.
    pub(crate) fn entries(&self, folder: Target<'_>) -> io::Result<Vec<(OsString, Metadata)>> {
        let names = &self.volume.names;
        let entries = names.entries(names.folder(names.find(folder)?.inode)?);
        Ok(entries.map(|(name, inode)| (name.clone(), names.node(inode).metadata(inode))).collect())
    }

    pub(crate) fn path_of_folder(&self, folder: Target<'_>) -> io::Result<PathBuf> {
        self.volume.names.path_of_folder(self.inode(folder)?)
    }

    pub(crate) fn set_working_folder(&mut self, folder: Target<'_>) -> io::Result<()> {
        let names = &mut self.volume.names;
        let folder = names.folder(names.find(folder)?.inode)?;
        names.working_folder = Some(names.open(folder));
        Ok(())
    }

    pub(super) fn close_files(&mut self) {
        self.volume.close_files();
    }

    /// Returns each path that the crash has changed, and how.
    pub(super) fn crash(&mut self) -> Vec<(PathBuf, &'static str)> {
        // Stored plans depend on the damage to the disks of other hosts than processes.
        let Some(seed) = self.process_seed else { return self.volume.crash(Tearing::AtAnyByte, &mut self.rng) };
        // The damage depends only on what can be lost, and so not on earlier faults.
        let size = self.unsynced().iter().map(|shape| shape.len as u64 + 1).sum();
        self.volume.crash(Tearing::BetweenSectors, &mut rng_of(seed, size))
    }

    pub(super) fn crash_keeping(&mut self, keeps: Keeps) -> Vec<(PathBuf, &'static str)> {
        self.volume.crash_keeping(keeps)
    }

    pub(super) fn unsynced(&self) -> Vec<Shape> {
        self.volume.unsynced().into_values().collect()
    }

    fn inode<'a>(&self, target: impl Into<Target<'a>>) -> io::Result<Inode> {
        self.volume.names.inode(target)
    }

    fn is_in_removed_folder(&self, place: &Place) -> bool {
        place.name.as_ref().is_some_and(|(folder, _)| self.volume.names.node(*folder).links == 0)
    }

    fn unused_name(&self, target: Target<'_>) -> io::Result<Name> {
        match self.volume.names.find(target)? {
            place if self.is_in_removed_folder(&place) => Err(ErrorKind::NotFound.into()),
            Place { name: Some(name), inode: None } => Ok(name),
            _ => Err(ErrorKind::AlreadyExists.into()),
        }
    }
}

fn rng_of(seed: u64, purpose: u64) -> LazyRng {
    let mut bytes = [0; 32];
    bytes[..8].copy_from_slice(&seed.to_be_bytes());
    bytes[8..16].copy_from_slice(&purpose.to_be_bytes());
    LazyRng::new(Seed::from_bytes(bytes))
}
