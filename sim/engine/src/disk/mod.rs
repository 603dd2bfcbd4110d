//! The disks of the hosts, and their faults.

#[cfg(test)]
mod blocking_tests;
mod fate;
mod file;
mod journal;
mod namespace;
mod node;
#[cfg(test)]
mod tests;
mod tree;
mod volume;

use std::{
    collections::BTreeMap,
    path::PathBuf,
    sync::{Mutex, MutexGuard, PoisonError},
    time::Duration,
};

pub(crate) use fate::Shape;
pub use namespace::{Handle, Target};
pub use node::{Attributes, Kind, Metadata, NewNode};
use septa_core::Seed;
pub(crate) use tree::Tree;
pub use volume::{DISK_SIZE, MissingFolderSync};

use crate::{
    ids::HostId,
    plan::{Fault, Keeps},
    rng::LazyRng,
};

/// A host has a disk, and draws a seed for it, only once it uses one.
#[derive(Default)]
pub(crate) struct Disks {
    trees: Mutex<BTreeMap<HostId, Tree>>,
    /// The active faults, by their IDs.
    faults: Mutex<BTreeMap<u64, Fault>>,
}

impl Disks {
    /// Calls `work` with the disk of a host.
    pub(crate) fn with<T>(&self, host: HostId, seed: impl FnOnce() -> Seed, work: impl FnOnce(&mut Tree) -> T) -> T {
        let mut trees = lock(&self.trees);
        let tree = trees.entry(host).or_insert_with(|| Tree::new(LazyRng::new(seed())));
        let is_full = |fault: &Fault| matches!(fault, Fault::DiskFull { host: full } if full.get() == host);
        tree.is_full = lock(&self.faults).values().any(is_full);
        work(tree)
    }

    pub(crate) fn is_used(&self, host: HostId) -> bool {
        lock(&self.trees).get(&host).is_some_and(|tree| !tree.is_empty())
    }

    /// The maximum time that the faults of a host add to an operation.
    pub(crate) fn slowness(&self, host: HostId) -> Option<Duration> {
        let by = |fault: &Fault| match *fault {
            Fault::SlowDisk { host: slow, by } if slow.get() == host => Some(by),
            _ => None,
        };
        lock(&self.faults).values().filter_map(by).max()
    }

    pub(crate) fn begin_fault(&self, id: u64, fault: Fault) {
        lock(&self.faults).insert(id, fault);
    }

    pub(crate) fn end_fault(&self, id: u64) {
        lock(&self.faults).remove(&id);
    }

    /// Returns each path that the crash has changed, and how.
    pub(crate) fn crash(&self, host: HostId, keeps: Option<Keeps>) -> Vec<(PathBuf, &'static str)> {
        let crash = |tree: &mut Tree| match keeps {
            Some(keeps) => tree.crash_keeping(keeps),
            None => tree.crash(),
        };
        lock(&self.trees).get_mut(&host).map(crash).unwrap_or_default()
    }

    /// Describes the changes that a crash can lose, the oldest first.
    pub(crate) fn unsynced(&self, host: HostId) -> Vec<Shape> {
        lock(&self.trees).get(&host).map(Tree::unsynced).unwrap_or_default()
    }

    /// Handles the end of a host's process. Its unsynced changes stay, and a later crash can still lose them.
    pub(crate) fn close_files(&self, host: HostId) {
        if let Some(tree) = lock(&self.trees).get_mut(&host) {
            tree.close_files();
        }
    }

    pub(crate) fn erase(&self, host: HostId) {
        lock(&self.trees).remove(&host);
    }
}

fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}
