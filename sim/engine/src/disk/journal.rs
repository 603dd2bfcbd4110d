//! The changes of names that a crash can undo, and the order that a file system must keep between them.

use std::collections::{BTreeSet, VecDeque};

use super::node::{Inode, Name};

/// A new name, a removal or a rename.
pub(super) struct Entry {
    /// Orders it among all unsynced changes of its disk.
    pub(super) serial: u64,
    pub(super) inode: Inode,
    pub(super) from: Option<Name>,
    pub(super) to: Option<Name>,
    /// The previous owner of `to`.
    pub(super) replaced: Option<Inode>,
    pub(super) moves_folder: bool,
}

impl Entry {
    /// Whether a sync of this node makes it durable.
    pub(super) fn is_synced_by(&self, inode: Inode) -> bool {
        (self.inode == inode && self.from.is_none()) || self.folders().any(|folder| folder == inode)
    }

    fn folders(&self) -> impl Iterator<Item = Inode> {
        self.from.iter().chain(&self.to).map(|(folder, _)| *folder)
    }

    fn nodes(&self) -> impl Iterator<Item = Inode> {
        self.folders().chain(self.replaced).chain([self.inode])
    }
}

/// Moves the entries that are needed to the front, with the earlier ones that they depend on. Returns their number.
pub(super) fn put_first(journal: &mut VecDeque<Entry>, is_needed: impl Fn(&Entry) -> bool) -> usize {
    let needed = with_dependent(journal.iter().rev(), is_needed);
    journal.make_contiguous().sort_by_key(|entry| !needed.contains(&entry.serial));
    needed.len()
}

/// Moves the entries that are lost to the back, with the later ones that depend on them. Returns the number of others.
pub(super) fn put_last(journal: &mut VecDeque<Entry>, is_lost: impl Fn(&Entry) -> bool) -> usize {
    let lost = with_dependent(journal.iter(), is_lost);
    journal.make_contiguous().sort_by_key(|entry| lost.contains(&entry.serial));
    journal.len() - lost.len()
}

/// Entries keep their order if they share a node or a folder. A moved folder can affect any path.
fn with_dependent<'j>(entries: impl Iterator<Item = &'j Entry>, is_chosen: impl Fn(&Entry) -> bool) -> BTreeSet<u64> {
    let mut serials = BTreeSet::new();
    let mut nodes = BTreeSet::new();
    let mut takes_all = false;
    for entry in entries {
        let follows = (entry.moves_folder && !serials.is_empty()) || entry.nodes().any(|node| nodes.contains(&node));
        if takes_all || follows || is_chosen(entry) {
            serials.insert(entry.serial);
            nodes.extend(entry.nodes());
            takes_all |= entry.moves_folder;
        }
    }
    serials
}
