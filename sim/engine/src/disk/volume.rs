//! The space and the durability of a disk. It has a journal of names, as ext4 has.

use std::{
    collections::{BTreeSet, VecDeque},
    io::{self, ErrorKind},
    mem,
    path::{Path, PathBuf},
    sync::{Arc, Weak},
    time::Duration,
};

use super::{
    file::{Change, Tearing},
    namespace::Namespace,
    node::{Inode, Name, NewNode, Node},
};
use crate::rng::LazyRng;

/// The size of a host's disk: 256 MiB. Each file and folder takes 256 bytes more than its content.
///
/// Beyond it writes fail with `StorageFull`, so that a program that writes without end cannot exhaust the memory.
pub const DISK_SIZE: usize = 256 << 20;
/// The space that a file or folder takes without its content, and the memory that a change takes without its bytes.
pub(super) const OVERHEAD: usize = 256;
/// After changes of this many bytes everything is synced, as a kernel would. It bounds the memory for undoing them.
pub(super) const MAX_UNSYNCED: usize = 64 << 20;

pub(super) struct Volume {
    pub(super) names: Namespace,
    /// The time that changes are stamped with.
    pub(super) now: Duration,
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

/// A new name, a removal or a rename.
pub(super) struct Entry {
    pub(super) inode: Inode,
    pub(super) from: Option<Name>,
    pub(super) to: Option<Name>,
    /// The previous owner of `to`.
    pub(super) replaced: Option<Inode>,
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
        self.record(Entry { inode, from: None, to: Some(name), replaced: None });
        Ok(())
    }

    pub(super) fn record(&mut self, entry: Entry) {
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
        node.file_mut()?.change(change);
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
        node.synced_position = end;
        let position = node.journal_position;
        self.commit(position);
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
            }
        }
        self.free_orphans();
    }

    /// Undoes the newest changes of names, and damages unsynced content. A third of crashes lose all of that content.
    ///
    /// Returns each path that has changed, and how.
    pub(super) fn crash(&mut self, tearing: Tearing, rng: &mut LazyRng) -> Vec<(PathBuf, &'static str)> {
        self.close_files();
        let mut before = self.names.paths();

        let kept = [0, self.journal.len(), rng.below(self.journal.len() + 1)][rng.below(3)];
        self.cut_journal(kept);
        let damaged = self.damage_files(tearing, rng);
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
        for Entry { inode, from, to, replaced } in self.journal.split_off(kept).into_iter().rev() {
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

    fn damage_files(&mut self, tearing: Tearing, rng: &mut LazyRng) -> BTreeSet<Inode> {
        let loses_all = rng.below(3) == 0;
        let mut damaged = BTreeSet::new();
        for (inode, node) in &mut self.names.nodes {
            if let Ok(file) = node.file_mut()
                && file.crash(loses_all, tearing, rng)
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
