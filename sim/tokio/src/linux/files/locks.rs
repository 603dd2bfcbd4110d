//! The advisory locks of one process: those of `flock`, and both kinds of `fcntl`.

use std::{collections::BTreeMap, ops::Range, sync::Mutex};

use septa_sim_libc::{Answer, Errno, c};

use crate::platform::{
    descriptors::{WRITABLE, WaitQueue, block_on},
    threads::lock,
};

/// Maximum number of locked ranges of one file. Beyond it, a call fails with `ENOLCK`.
const MAX_LOCKS: usize = 1024;

pub(super) const WHOLE_FILE: Range<u64> = 0..u64::MAX;

/// The holder of a lock. The numbers identify open files.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Owner {
    /// `F_SETLK`.
    Process,
    /// `F_OFD_SETLK`.
    OpenFile(usize),
    /// `flock`, whose locks conflict only with each other.
    Flock(usize),
}

#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Mode {
    Unlocked,
    Shared,
    Exclusive,
}

#[derive(Clone, PartialEq)]
pub(super) struct Lock {
    pub(super) owner: Owner,
    pub(super) mode: Mode,
    pub(super) range: Range<u64>,
}

impl Lock {
    fn blocks(&self, wanted: &Self) -> bool {
        let is_same_kind = matches!(self.owner, Owner::Flock(_)) == matches!(wanted.owner, Owner::Flock(_));
        let overlaps = self.range.start < wanted.range.end && wanted.range.start < self.range.end;
        let excludes = matches!((self.mode, wanted.mode), (_, Mode::Exclusive) | (Mode::Exclusive, Mode::Shared));
        self.owner != wanted.owner && is_same_kind && overlaps && excludes
    }
}

#[derive(Default)]
pub(super) struct Locks {
    by_inode: Mutex<BTreeMap<u64, Vec<Lock>>>,
    changes: WaitQueue,
}

impl Locks {
    pub(super) fn conflict(&self, inode: u64, wanted: &Lock) -> Option<Lock> {
        lock(&self.by_inode).get(&inode)?.iter().find(|held| held.blocks(wanted)).cloned()
    }

    /// Sets the mode that an owner has for a range. After a conflict, it waits or fails with `EAGAIN`.
    pub(super) fn set(&self, inode: u64, wanted: &Lock, waits: bool) -> Answer<()> {
        let attempt = || self.try_set(inode, wanted);
        let call = if matches!(wanted.owner, Owner::Flock(_)) { "flock" } else { "fcntl" };
        if waits { block_on(call, &[(&self.changes, WRITABLE)], None, attempt) } else { attempt() }
    }

    pub(super) fn release(&self, inode: u64, owner: Owner) {
        // It has no conflict and splits no range, so it cannot fail.
        let _ = self.try_set(inode, &Lock { owner, mode: Mode::Unlocked, range: WHOLE_FILE });
    }

    fn try_set(&self, inode: u64, wanted: &Lock) -> Answer<()> {
        if self.conflict(inode, wanted).is_some() {
            return Err(Errno(c::EAGAIN));
        }

        let mut by_inode = lock(&self.by_inode);
        let locks = updated(by_inode.get(&inode).map_or(&[], Vec::as_slice), wanted.clone());
        match locks.len() {
            0 => by_inode.remove(&inode),
            1..=MAX_LOCKS => by_inode.insert(inode, locks),
            _ => return Err(Errno(c::ENOLCK)),
        };
        drop(by_inode);

        self.changes.notify(WRITABLE);
        Ok(())
    }
}

/// Merges a new lock with those of its owner that have the same mode, and cuts it out of the owner's others.
fn updated(locks: &[Lock], mut new: Lock) -> Vec<Lock> {
    let Range { start, end } = new.range;
    let mut result = Vec::new();
    for held in locks {
        if held.owner != new.owner || held.range.end < start || end < held.range.start {
            result.push(held.clone());
        } else if held.mode == new.mode {
            new.range = new.range.start.min(held.range.start)..new.range.end.max(held.range.end);
        } else {
            let rests = [held.range.start..start, end..held.range.end];
            result.extend(rests.into_iter().filter(|rest| !rest.is_empty()).map(|range| Lock { range, ..*held }));
        }
    }
    if new.mode != Mode::Unlocked {
        result.push(new);
    }
    result
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_file_has_locks_up_to_the_limit_and_neighbours_merge() {
        let locks = Locks::default();
        let lock_byte =
            |at| locks.set(1, &Lock { owner: Owner::Process, mode: Mode::Shared, range: at..at + 1 }, false);
        for index in 0..MAX_LOCKS as u64 {
            lock_byte(2 * index).unwrap();
        }
        assert_eq!(lock_byte(1 << 20), Err(Errno(c::ENOLCK)));
        lock_byte(1).unwrap();
        lock_byte(1 << 20).unwrap();
    }
}
