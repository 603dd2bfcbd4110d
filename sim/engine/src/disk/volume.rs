//! The space and the durability of a disk. It has a journal of names, as ext4 has.

use std::{
    collections::{BTreeMap, BTreeSet, VecDeque},
    io::{self, ErrorKind},
    mem,
    path::{Path, PathBuf},
    sync::{Arc, Weak},
    time::Duration,
};

use super::{
    fate::{Fate, Shape},
    file::{Change, File, Tearing},
    journal::{self, Entry},
    namespace::Namespace,
    node::{Inode, Name, NewNode, Node},
};
use crate::{plan::Keeps, rng::LazyRng};

/// The size of a host's disk: 256 MiB. Each file and folder takes 256 bytes more than its content.
///
/// Beyond it writes fail with `StorageFull`, so that a program that writes without end cannot exhaust the memory.
pub const DISK_SIZE: usize = 256 << 20;
/// The space that a file or folder takes without its content, and the memory that a change takes without its bytes.
pub(super) const OVERHEAD: usize = 256;
/// After changes of this many bytes everything is synced, as a kernel would. It bounds the memory for undoing them.
pub(super) const MAX_UNSYNCED: usize = 64 << 20;
/// Beyond this many unsynced names, a sync keeps them all. Finding those that it needs takes time for each.
const MAX_SORTED_NAMES: usize = 1024;

pub(super) struct Volume {
    pub(super) names: Namespace,
    /// The time that changes are stamped with.
    pub(super) now: Duration,
    /// A sync keeps only the names that it needs, as on XFS. Otherwise it keeps all earlier ones, as on ext4.
    pub(super) syncs_few_names: bool,
    last_serial: u64,
    /// The changes of names that a crash can undo, oldest first.
    journal: VecDeque<Entry>,
    /// The position of the oldest entry of the journal.
    committed: u64,
    /// Nodes without a name that were still open.
    orphans: BTreeSet<Inode>,
    last_inode: Inode,
    /// Includes deleted files until their deletion is synced.
    used: usize,
    unsynced: usize,
}

/// A synced file whose path is durable only because this disk, like ext4, syncs new names with the file.
#[derive(Debug)]
pub struct MissingFolderSync {
    /// The synced file.
    pub file: PathBuf,
    /// The folders that were not synced after they got a new name on that path, the innermost first.
    pub folders: Vec<PathBuf>,
}

impl Volume {
    pub(super) fn new() -> Self {
        Self {
            names: Namespace::new(),
            now: Duration::ZERO,
            syncs_few_names: false,
            last_serial: 0,
            journal: VecDeque::new(),
            committed: 0,
            orphans: BTreeSet::new(),
            last_inode: 0,
            used: 0,
            unsynced: 0,
        }
    }

    /// Creates a node without a name. The caller must link or open it next.
    pub(super) fn allocate(&mut self, new: NewNode) -> io::Result<Inode> {
        let node = Node::new(new, self.now);
        self.take_space(OVERHEAD + node.len())?;
        self.last_inode += 1;
        self.names.nodes.insert(self.last_inode, node);
        self.orphans.insert(self.last_inode);
        Ok(self.last_inode)
    }

    /// Gives an unused name to a node.
    pub(super) fn link(&mut self, inode: Inode, name: Name) -> io::Result<()> {
        // The space of a node includes its first name.
        if !self.orphans.remove(&inode) {
            self.take_space(OVERHEAD)?;
        }
        self.names.node_mut(inode).references += 1;
        self.record(inode, None, Some(name), None);
        Ok(())
    }

    /// Changes a name. `replaced` is the previous owner of `to`.
    pub(super) fn record(&mut self, inode: Inode, from: Option<Name>, to: Option<Name>, replaced: Option<Inode>) {
        self.last_serial += 1;
        let moves_folder = from.is_some() && to.is_some() && self.names.is_folder(inode);
        let entry = Entry { serial: self.last_serial, inode, from, to, replaced, moves_folder };
        let position = self.journal_end() + 1;
        for (name, owner) in [(&entry.from, None), (&entry.to, Some(entry.inode))] {
            let Some(name) = name else { continue };
            self.names.assign(name, owner);
            let folder = self.names.node_mut(name.0);
            folder.journal_position = position;
            folder.touch(self.now);
        }

        let node = self.names.node_mut(entry.inode);
        node.attributes.changed = self.now;
        if entry.from.is_none() {
            node.journal_position = position;
            node.linked_position = position;
        } else if entry.to.is_some() {
            node.linked_position = 0;
        }
        self.journal.push_back(entry);
        self.count_unsynced(0);
    }

    pub(super) fn change(&mut self, inode: Inode, change: Change) -> io::Result<()> {
        let size = if let Change::Write { bytes, .. } = &change { bytes.len() } else { 0 };
        let node = self.names.node_mut(inode);
        let len_before = node.len();
        self.last_serial += 1;
        node.file_mut()?.change(self.last_serial, change);
        node.touch(self.now);

        self.used = self.used + node.len() - len_before;
        self.count_unsynced(size);
        Ok(())
    }

    /// Returns the free space. If that is less than `needed`, it first frees that of deleted files.
    pub(super) fn room(&mut self, needed: usize) -> usize {
        if self.used.saturating_add(needed) > DISK_SIZE {
            self.free_orphans();
            self.commit(self.journal_end());
        }
        DISK_SIZE.saturating_sub(self.used)
    }

    /// Returns the space that writes could take, without making any deletion durable.
    pub(super) fn available(&self) -> usize {
        DISK_SIZE.saturating_sub(self.needed_space())
    }

    fn needed_space(&self) -> usize {
        let kept = self.names.nodes.values().filter(|node| node.links > 0 || Arc::strong_count(&node.handles) > 1);
        self.names.name_count() * OVERHEAD + kept.map(Node::len).sum::<usize>()
    }

    /// Makes the creation and the content of a node durable. The content of a folder is its names.
    pub(super) fn sync(&mut self, inode: Inode) {
        let end = self.journal_end();
        let node = self.names.node_mut(inode);
        if let Ok(file) = node.file_mut() {
            file.sync();
        }
        node.was_synced = true;
        let has_new_names = mem::replace(&mut node.synced_position, end) < node.journal_position;
        let position = node.journal_position;
        if !self.syncs_few_names {
            self.commit(position);
        } else if has_new_names && self.journal.len() > MAX_SORTED_NAMES {
            self.commit(end);
        } else if has_new_names {
            let needed = journal::put_first(&mut self.journal, |entry| entry.is_synced_by(inode));
            self.commit(self.committed + needed as u64);
        }
    }

    pub(super) fn fail_sync(&mut self, inode: Inode) {
        if let Ok(file) = self.names.node_mut(inode).file_mut() {
            file.fail_sync();
        }
    }

    /// Describes the changes that a crash can lose, by their serial numbers.
    pub(super) fn unsynced(&self) -> BTreeMap<u64, Shape> {
        let of_name = |inode| Shape { inode, len: 0, is_of_name: true, spans_sectors: false, extends: false };
        let names = self.journal.iter().map(|entry| (entry.serial, of_name(entry.inode)));
        let named = self.names.nodes.iter().filter(|(_, node)| node.references > 0);
        let files = named.filter_map(|(inode, node)| Some(node.file().ok()?.shapes(*inode)));
        names.chain(files.flatten()).collect()
    }

    pub(super) fn sync_all(&mut self) {
        let end = self.journal_end();
        for node in self.names.nodes.values_mut() {
            if let Ok(file) = node.file_mut() {
                file.sync();
            }
            node.synced_position = end;
        }
        self.commit(end);
        self.unsynced = 0;
    }

    /// Looks for a synced file with a name on its path that was created before this time, and never synced.
    pub(super) fn missing_folder_sync(&self, before: Duration) -> Option<MissingFolderSync> {
        let paths = self.names.paths();
        let node = |path: &Path| self.names.node(paths[path]);
        let unsynced_folder = |path: &Path| {
            let folder = path.parent().filter(|_| node(path).attributes.created < before)?;
            (node(folder).synced_position < node(path).linked_position).then(|| Path::new("/").join(folder))
        };

        let mut synced_files = paths.keys().filter(|path| node(path).file().is_ok() && node(path).was_synced);
        synced_files.find_map(|file| {
            let folders: Vec<_> = file.ancestors().filter_map(unsynced_folder).collect();
            (!folders.is_empty()).then(|| MissingFolderSync { file: Path::new("/").join(file), folders })
        })
    }

    /// Releases all handles and locks. The frozen threads of an ended process never drop theirs.
    pub(super) fn close_files(&mut self) {
        self.names.working_folder = None;
        for node in self.names.nodes.values_mut() {
            node.handles = Arc::default();
            if let Ok(file) = node.file_mut() {
                file.lock = Weak::new();
                file.evict();
            }
        }
        self.free_orphans();
    }

    /// Undoes the newest changes of names, and damages unsynced content. Many crashes lose all of that content.
    ///
    /// Returns each path that has changed, and how.
    pub(super) fn crash(&mut self, tearing: Tearing, rng: &mut LazyRng) -> Vec<(PathBuf, &'static str)> {
        self.crash_with(|volume| {
            let kept = [0, volume.journal.len(), rng.below(volume.journal.len() + 1)][rng.below(3)];
            volume.cut_journal(kept);
            // Stored plans depend on the damage to the disks of other hosts than processes.
            if matches!(tearing, Tearing::BetweenSectors) && rng.below(4) == 0 {
                return volume.damage_files(|file| file.crash_keeping(|_| Fate::LengthOnly));
            }
            let loses_all = rng.below(3) == 0;
            volume.damage_files(|file| file.crash(loses_all, tearing, rng))
        })
    }

    /// Works like [`crash`](Self::crash), with a chosen result.
    pub(super) fn crash_keeping(&mut self, keeps: Keeps) -> Vec<(PathBuf, &'static str)> {
        let serials = Vec::from_iter(self.unsynced().into_keys());
        let fate = |serial| serials.binary_search(&serial).map_or(Fate::Lost, |index| keeps.fate(index, serials.len()));
        self.crash_with(|volume| {
            let kept = match keeps {
                Keeps::Only(_) => journal::put_first(&mut volume.journal, |entry| fate(entry.serial) != Fate::Lost),
                _ => journal::put_last(&mut volume.journal, |entry| fate(entry.serial) == Fate::Lost),
            };
            volume.cut_journal(kept);
            volume.damage_files(|file| file.crash_keeping(fate))
        })
    }

    /// `damage` returns the files whose content it has changed.
    fn crash_with(&mut self, damage: impl FnOnce(&mut Self) -> BTreeSet<Inode>) -> Vec<(PathBuf, &'static str)> {
        self.close_files();
        let mut before = self.names.paths();
        let damaged = damage(self);
        self.used = self.needed_space();
        self.unsynced = 0;

        let mut changed = Vec::new();
        for (path, inode) in self.names.paths() {
            if before.remove(&path) != Some(inode) {
                changed.push((path, "brings back the earlier"));
            } else if damaged.contains(&inode) {
                changed.push((path, "loses unsynced writes to"));
            }
        }
        changed.extend(before.into_keys().map(|path| (path, "loses the unsynced name")));
        changed
    }

    /// Commits the oldest entries of the journal, and undoes the others.
    fn cut_journal(&mut self, kept: usize) {
        let end = self.journal_end();
        for Entry { inode, from, to, replaced, .. } in self.journal.split_off(kept).into_iter().rev() {
            if let Some(to) = to {
                self.names.assign(&to, replaced);
            }
            match from {
                Some(from) => self.names.assign(&from, Some(inode)),
                None => self.release(inode),
            }
        }
        self.commit(self.journal_end());
        // Nodes still hold the positions of the undone entries.
        self.committed = end;
    }

    fn damage_files(&mut self, mut damage: impl FnMut(&mut File) -> bool) -> BTreeSet<Inode> {
        let mut damaged = BTreeSet::new();
        for (inode, node) in &mut self.names.nodes {
            if let Ok(file) = node.file_mut()
                && damage(file)
            {
                damaged.insert(*inode);
            }
        }
        damaged
    }

    fn take_space(&mut self, size: usize) -> io::Result<()> {
        if self.room(size) < size {
            return Err(ErrorKind::StorageFull.into());
        }
        self.used += size;
        Ok(())
    }

    fn count_unsynced(&mut self, bytes: usize) {
        self.unsynced += bytes + OVERHEAD;
        if self.unsynced > MAX_UNSYNCED {
            self.sync_all();
        }
    }

    fn journal_end(&self) -> u64 {
        self.committed + self.journal.len() as u64
    }

    /// Makes the entries before this position survive a crash.
    fn commit(&mut self, position: u64) {
        while self.committed < position
            && let Some(entry) = self.journal.pop_front()
        {
            self.committed += 1;
            let unlinked = if entry.to.is_none() { Some(entry.inode) } else { entry.replaced };
            if let Some(inode) = unlinked {
                self.release(inode);
            }
        }
    }

    /// Accounts for a name that cannot come back.
    fn release(&mut self, inode: Inode) {
        let node = self.names.node_mut(inode);
        node.references -= 1;
        if node.references == 0 {
            self.free(inode);
        } else {
            self.used -= OVERHEAD;
        }
    }

    fn free_orphans(&mut self) {
        for inode in mem::take(&mut self.orphans) {
            self.free(inode);
        }
    }

    fn free(&mut self, inode: Inode) {
        let node = self.names.node(inode);
        if Arc::strong_count(&node.handles) > 1 {
            self.orphans.insert(inode);
            return;
        }
        self.used -= OVERHEAD + node.len();
        self.names.nodes.remove(&inode);
    }
}
