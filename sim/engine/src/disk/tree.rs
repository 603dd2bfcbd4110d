//! A file system in memory, with a journal of names as ext4 has. Its errors are those of Linux.

use std::{
    collections::{BTreeMap, BTreeSet, VecDeque},
    ffi::OsString,
    io::{self, ErrorKind},
    path::{Component, Path, PathBuf},
    sync::Arc,
};

use septa_driver::runtime::{FileStat, FileWrite};

use super::file::{Change, File};
use crate::rng::LazyRng;

/// The size of a host's disk: 256 MiB. Each file and folder takes 256 bytes more than its content.
///
/// Beyond it writes fail with `StorageFull`, so that a program that writes without end cannot exhaust the memory.
pub const DISK_SIZE: usize = 256 << 20;
/// The space that a file or folder takes without its content, and the memory that a change takes without its bytes.
pub(super) const OVERHEAD: usize = 256;
/// After changes of this many bytes everything is synced, as a kernel would. It bounds the memory for undoing them.
pub(super) const MAX_UNSYNCED: usize = 64 << 20;

type Inode = u64;
/// A folder, and a name in it.
type Name = (Inode, OsString);

/// A file or folder, by its path or by a handle.
pub(crate) trait Target: Copy {
    fn inode(self, tree: &Tree) -> io::Result<Inode>;
}

impl Target for &Path {
    fn inode(self, tree: &Tree) -> io::Result<Inode> {
        tree.inode(self)
    }
}

/// Keeps the content of a file after its removal. It must not be used after a crash.
pub(crate) struct Handle {
    inode: Inode,
    _count: Option<Arc<()>>,
}

impl Target for &Handle {
    fn inode(self, _: &Tree) -> io::Result<Inode> {
        Ok(self.inode)
    }
}

const ROOT: Inode = 0;

pub(crate) struct Tree {
    pub(crate) rng: LazyRng,
    /// Whether no more space can be taken.
    pub(crate) is_full: bool,
    names: BTreeMap<Name, Inode>,
    /// All other inodes are folders.
    files: BTreeMap<Inode, File>,
    /// The changes of names that a crash can undo, oldest first.
    journal: VecDeque<Entry>,
    /// Deleted files that were still open.
    orphans: Vec<Inode>,
    last_inode: Inode,
    /// Includes deleted files until their deletion is synced.
    used: usize,
    unsynced: usize,
}

/// A creation, a removal or a rename.
struct Entry {
    inode: Inode,
    from: Option<Name>,
    to: Option<Name>,
    /// The previous owner of `to`.
    replaced: Option<Inode>,
}

/// The place that a path leads to.
struct Place {
    /// The folders above it.
    above: Vec<Inode>,
    /// `None` for the root, and for a path that ends with `..`.
    name: Option<Name>,
    inode: Option<Inode>,
}

impl Tree {
    pub(super) fn new(rng: LazyRng) -> Self {
        Self {
            rng,
            is_full: false,
            names: BTreeMap::new(),
            files: BTreeMap::new(),
            journal: VecDeque::new(),
            orphans: Vec::new(),
            last_inode: ROOT,
            used: 0,
            unsynced: 0,
        }
    }

    pub(crate) fn open(&self, path: &Path) -> io::Result<Handle> {
        let inode = self.inode(path)?;
        Ok(Handle { inode, _count: self.files.get(&inode).map(|file| file.handles.clone()) })
    }

    pub(crate) fn read(&self, target: impl Target) -> io::Result<&[u8]> {
        Ok(&self.files.get(&target.inode(self)?).ok_or(ErrorKind::IsADirectory)?.bytes)
    }

    pub(crate) fn write(&mut self, path: &Path, write: FileWrite<'_>) -> io::Result<()> {
        let inode = match (self.find(path)?, write) {
            (Place { inode: Some(inode), .. }, _) => inode,
            (_, FileWrite::At(..) | FileWrite::SetLen(_)) => return Err(ErrorKind::NotFound.into()),
            (place, FileWrite::Create { is_executable }) => self.create(place.name, Some(File::new(is_executable)))?,
            (place, _) => self.create(place.name, Some(File::default()))?,
        };
        self.write_inode(inode, write)
    }

    pub(crate) fn write_open(&mut self, handle: &Handle, write: FileWrite<'_>) -> io::Result<()> {
        self.write_inode(handle.inode, write)
    }

    fn write_inode(&mut self, inode: Inode, write: FileWrite<'_>) -> io::Result<()> {
        let len = self.files.get(&inode).ok_or(ErrorKind::IsADirectory)?.bytes.len();
        match write {
            FileWrite::Replace(bytes) => {
                if len > 0 {
                    self.change(inode, Change::SetLen(0));
                }
                self.write_at(inode, 0, bytes)
            }
            FileWrite::Append(bytes) => self.write_at(inode, len, bytes),
            FileWrite::Create { .. } => Ok(()),
            FileWrite::At(offset, bytes) => self.write_at(inode, offset.try_into().unwrap_or(usize::MAX), bytes),
            FileWrite::SetLen(new) => match usize::try_from(new).unwrap_or(usize::MAX) {
                new if new > len => self.write_at(inode, new - 1, &[0]),
                new => {
                    self.change(inode, Change::SetLen(new));
                    Ok(())
                }
            },
        }
    }

    pub(crate) fn stat(&self, target: impl Target) -> io::Result<FileStat> {
        let inode = target.inode(self)?;
        Ok(match self.files.get(&inode) {
            Some(&File { ref bytes, is_executable, changes, .. }) => {
                FileStat { inode, changes, len: bytes.len() as u64, is_folder: false, is_executable }
            }
            None => FileStat { inode, is_folder: true, ..FileStat::default() },
        })
    }

    /// Returns `None` if the file is locked already.
    pub(crate) fn lock(&mut self, path: &Path) -> io::Result<Option<Arc<()>>> {
        let file = self.files.get_mut(&self.inode(path)?).ok_or(ErrorKind::IsADirectory)?;
        Ok((file.lock.strong_count() == 0).then(Arc::default).inspect(|lock| file.lock = Arc::downgrade(lock)))
    }

    pub(super) fn is_empty(&self) -> bool {
        self.names.is_empty()
    }

    pub(crate) fn sync(&mut self, target: impl Target) -> io::Result<()> {
        let inode = target.inode(self)?;
        self.files.get_mut(&inode).into_iter().for_each(File::sync);
        let is_needed = |entry: &Entry| {
            let is_inside = [&entry.from, &entry.to].into_iter().flatten().any(|(folder, _)| *folder == inode);
            is_inside || (entry.inode == inode && entry.from.is_none())
        };
        self.commit(self.journal.iter().rposition(is_needed).map_or(0, |last| last + 1));
        Ok(())
    }

    pub(crate) fn rename(&mut self, from: &Path, to: &Path) -> io::Result<()> {
        let (from, to) = (self.find(from)?, self.find(to)?);
        let inode = from.inode.ok_or(ErrorKind::NotFound)?;
        let is_file = |inode| self.files.contains_key(&inode);
        let error = match to.inode {
            _ if from.name.is_none() || to.name.is_none() => ErrorKind::ResourceBusy,
            _ if to.above.contains(&inode) => ErrorKind::InvalidInput,
            Some(old) if old == inode => return Ok(()),
            Some(old) if from.above.contains(&old) => ErrorKind::DirectoryNotEmpty,
            Some(old) if is_file(inode) && !is_file(old) => ErrorKind::IsADirectory,
            Some(old) if !is_file(inode) && is_file(old) => ErrorKind::NotADirectory,
            Some(old) if self.children(old).next().is_some() => ErrorKind::DirectoryNotEmpty,
            replaced => {
                self.record(Entry { inode, from: from.name, to: to.name, replaced });
                return Ok(());
            }
        };
        Err(error.into())
    }

    pub(crate) fn remove(&mut self, path: &Path) -> io::Result<()> {
        let place = self.find(path)?;
        let inode = place.inode.ok_or(ErrorKind::NotFound)?;
        if self.children(inode).next().is_some() {
            return Err(ErrorKind::DirectoryNotEmpty.into());
        }
        self.record(Entry { inode, from: Some(place.name.ok_or(ErrorKind::ResourceBusy)?), to: None, replaced: None });
        Ok(())
    }

    pub(crate) fn create_dir_all(&mut self, path: &Path) -> io::Result<()> {
        let folders: Vec<_> = path.ancestors().filter(|folder| !folder.as_os_str().is_empty()).collect();
        for folder in folders.into_iter().rev() {
            match self.find(folder)? {
                Place { inode: None, .. } if self.is_full => return Err(ErrorKind::StorageFull.into()),
                Place { inode: None, name, .. } => _ = self.create(name, None)?,
                Place { inode: Some(inode), .. } if folder == path && self.files.contains_key(&inode) => {
                    return Err(ErrorKind::AlreadyExists.into());
                }
                Place { .. } => {}
            }
        }
        Ok(())
    }

    pub(crate) fn list(&self, folder: &Path) -> io::Result<Vec<OsString>> {
        Ok(self.children(self.folder(Some(self.inode(folder)?))?).cloned().collect())
    }

    /// Undoes the newest changes of names, and damages unsynced content. A third of crashes lose all of that content.
    ///
    /// Returns each path that has changed, and how.
    pub(super) fn crash(&mut self) -> Vec<(PathBuf, &'static str)> {
        for file in self.files.values_mut() {
            file.handles = Arc::default();
        }
        self.free_orphans();

        let mut before = self.paths();
        let kept = [0, self.journal.len(), self.rng.below(self.journal.len() + 1)][self.rng.below(3)];
        for Entry { inode, from, to, replaced } in self.journal.split_off(kept).into_iter().rev() {
            if let Some(to) = to {
                self.names.remove(&to);
                self.names.extend(replaced.map(|replaced| (to, replaced)));
            }
            match from {
                Some(from) => _ = self.names.insert(from, inode),
                None => self.free(inode),
            }
        }
        self.commit(kept);
        let loses_all = self.rng.below(3) == 0;
        let damage = |(inode, file): (&Inode, &mut File)| file.crash(loses_all, &mut self.rng).then_some(*inode);
        let damaged = BTreeSet::from_iter(self.files.iter_mut().filter_map(damage));
        self.used = self.names.len() * OVERHEAD + self.files.values().map(|file| file.bytes.len()).sum::<usize>();
        self.unsynced = 0;
        let compare = |(path, inode)| match before.remove(&path) {
            Some(old) if old == inode => damaged.contains(&inode).then_some((path, "loses unsynced writes to")),
            _ => Some((path, "brings back the earlier")),
        };
        let changed = Vec::from_iter(self.paths().into_iter().filter_map(compare));
        changed.into_iter().chain(before.into_keys().map(|path| (path, "loses the unsynced name"))).collect()
    }

    fn paths(&self) -> BTreeMap<PathBuf, Inode> {
        let (mut paths, mut folders) = (BTreeMap::new(), vec![(PathBuf::new(), ROOT)]);
        while let Some((path, folder)) = folders.pop() {
            folders.extend(self.entries(folder).map(|(name, inode)| (path.join(name), inode)));
            paths.insert(path, folder);
        }
        paths
    }

    /// Relative paths start at the root.
    fn find(&self, path: &Path) -> io::Result<Place> {
        let mut place = Place { above: Vec::new(), name: None, inode: Some(ROOT) };
        if path.as_os_str().is_empty() {
            return Err(ErrorKind::NotFound.into());
        }
        for component in path.components() {
            let folder = self.folder(place.inode)?;
            match component {
                Component::Normal(name) => {
                    let name = (folder, name.to_owned());
                    place.above.push(folder);
                    (place.inode, place.name) = (self.names.get(&name).copied(), Some(name));
                }
                Component::ParentDir => (place.inode, place.name) = (Some(place.above.pop().unwrap_or(ROOT)), None),
                Component::Prefix(_) | Component::RootDir | Component::CurDir => {}
            }
        }
        Ok(place)
    }

    fn inode(&self, path: &Path) -> io::Result<Inode> {
        Ok(self.find(path)?.inode.ok_or(ErrorKind::NotFound)?)
    }

    fn folder(&self, inode: Option<Inode>) -> io::Result<Inode> {
        let inode = inode.ok_or(ErrorKind::NotFound)?;
        if self.files.contains_key(&inode) { Err(ErrorKind::NotADirectory.into()) } else { Ok(inode) }
    }

    fn children(&self, folder: Inode) -> impl Iterator<Item = &OsString> {
        self.entries(folder).map(|(name, _)| name)
    }

    fn entries(&self, folder: Inode) -> impl Iterator<Item = (&OsString, Inode)> {
        let names = self.names.range((folder, OsString::new())..(folder + 1, OsString::new()));
        names.map(|((_, name), inode)| (name, *inode))
    }

    /// Creates a file, or else a folder.
    fn create(&mut self, name: Option<Name>, file: Option<File>) -> io::Result<Inode> {
        if self.room(OVERHEAD) < OVERHEAD {
            return Err(ErrorKind::StorageFull.into());
        }
        self.used += OVERHEAD;
        self.last_inode += 1;
        let inode = self.last_inode;
        self.files.extend(file.map(|file| (inode, file)));
        self.record(Entry { inode, from: None, to: name, replaced: None });
        Ok(inode)
    }

    /// Writes as much as fits.
    fn write_at(&mut self, inode: Inode, offset: usize, bytes: &[u8]) -> io::Result<()> {
        let len = self.files[&inode].bytes.len();
        let needed = offset.saturating_add(bytes.len()).saturating_sub(len);
        let mut room = self.room(needed);
        if self.is_full {
            // The last block of a file can have some room.
            room = room.min(self.rng.below(2) * self.rng.below(needed));
        }
        let part = &bytes[..bytes.len().min((len + room).saturating_sub(offset))];
        if !part.is_empty() {
            self.change(inode, Change::Write { offset, bytes: part.to_vec() });
        }
        if part.len() == bytes.len() { Ok(()) } else { Err(ErrorKind::StorageFull.into()) }
    }

    /// Returns the free space. If that is less than `needed`, it first frees that of deleted files.
    fn room(&mut self, needed: usize) -> usize {
        if self.used.saturating_add(needed) > DISK_SIZE {
            self.free_orphans();
            self.commit(self.journal.len());
        }
        DISK_SIZE.saturating_sub(self.used)
    }

    fn change(&mut self, inode: Inode, change: Change) {
        let Some(file) = self.files.get_mut(&inode) else { return };
        let (before, size) =
            (file.bytes.len(), if let Change::Write { bytes, .. } = &change { bytes.len() } else { 0 });
        file.change(change);
        self.used = self.used + file.bytes.len() - before;
        self.count_unsynced(size);
    }

    fn record(&mut self, entry: Entry) {
        entry.from.iter().for_each(|from| _ = self.names.remove(from));
        self.names.extend(entry.to.clone().map(|to| (to, entry.inode)));
        self.journal.push_back(entry);
        self.count_unsynced(0);
    }

    fn count_unsynced(&mut self, bytes: usize) {
        self.unsynced += bytes + OVERHEAD;
        if self.unsynced > MAX_UNSYNCED {
            self.files.values_mut().for_each(File::sync);
            self.commit(self.journal.len());
            self.unsynced = 0;
        }
    }

    /// Makes the oldest `count` entries of the journal survive a crash.
    fn commit(&mut self, count: usize) {
        let deleted = |entry: Entry| if entry.to.is_none() { Some(entry.inode) } else { entry.replaced };
        let deleted: Vec<_> = self.journal.drain(..count).filter_map(deleted).collect();
        deleted.into_iter().for_each(|inode| self.free(inode));
    }

    fn free_orphans(&mut self) {
        for inode in std::mem::take(&mut self.orphans) {
            self.free(inode);
        }
    }

    fn free(&mut self, inode: Inode) {
        if self.files.get(&inode).is_some_and(|file| Arc::strong_count(&file.handles) > 1) {
            self.orphans.push(inode);
            return;
        }
        self.used -= OVERHEAD + self.files.remove(&inode).map_or(0, |file| file.bytes.len());
    }
}
