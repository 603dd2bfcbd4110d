//! The content of one file: what a program reads, and what would survive a crash.

use std::{collections::BTreeSet, mem, ops::Range, sync::Weak};

use super::fate::{Fate, Shape};
use crate::rng::LazyRng;

const SECTOR_LEN: usize = 512;

/// Where a crash can tear a write.
#[derive(Clone, Copy)]
pub(super) enum Tearing {
    AtAnyByte,
    /// A real disk writes whole sectors, and storage engines rely on that.
    BetweenSectors,
}

#[derive(Default)]
pub(super) struct File {
    pub(super) bytes: Vec<u8>,
    /// The number of changes so far.
    pub(super) changes: u64,
    /// Alive while the file is locked.
    pub(super) lock: Weak<()>,
    synced: Vec<u8>,
    /// The changes that lead from `synced` to `bytes`, with their serial numbers.
    unsynced: Vec<(u64, Change)>,
    /// A failed sync has dropped writes that only `bytes` still has.
    has_dropped_writes: bool,
}

pub(super) enum Change {
    Write { offset: usize, bytes: Vec<u8> },
    SetLen(usize),
}

impl File {
    pub(super) fn change(&mut self, serial: u64, change: Change) {
        change.apply(&mut self.bytes);
        self.changes += 1;
        self.unsynced.push((serial, change));
    }

    pub(super) fn sync(&mut self) {
        mem::take(&mut self.unsynced).iter().for_each(|(_, change)| change.apply(&mut self.synced));
    }

    /// As Linux does, it marks the written pages as clean. So they can be read for a while, but no later sync saves them.
    pub(super) fn fail_sync(&mut self) {
        self.crash_with(|_| Fate::LengthOnly);
        self.has_dropped_writes = true;
    }

    /// Forgets what only the page cache has.
    pub(super) fn evict(&mut self) {
        if mem::take(&mut self.has_dropped_writes) {
            self.bytes.clone_from(&self.synced);
            self.unsynced.iter().for_each(|(_, change)| change.apply(&mut self.bytes));
            self.changes += 1;
        }
    }

    pub(super) fn shapes(&self, inode: u64) -> impl Iterator<Item = (u64, Shape)> {
        self.unsynced.iter().map(move |(serial, change)| {
            let range = match change {
                Change::Write { offset, bytes } => *offset..offset + bytes.len(),
                Change::SetLen(_) => 0..0,
            };
            let spans_sectors = sectors_of(&range).len() > 1;
            let extends = range.end > self.synced.len();
            (*serial, Shape { inode, len: range.len(), is_of_name: false, spans_sectors, extends })
        })
    }

    /// Gives each unsynced change its fate, by its serial number. Returns whether the content has changed.
    pub(super) fn crash_keeping(&mut self, fate: impl Fn(u64) -> Fate) -> bool {
        if self.unsynced.is_empty() {
            return false;
        }
        self.crash_with(fate);
        mem::replace(&mut self.bytes, self.synced.clone()) != self.bytes
    }

    fn crash_with(&mut self, fate: impl Fn(u64) -> Fate) {
        let mut stale = BTreeSet::new();
        for (serial, change) in mem::take(&mut self.unsynced) {
            for part in change.meet(fate(serial), self.synced.len(), &mut stale) {
                part.apply(&mut self.synced);
            }
        }
    }

    /// Keeps, loses or tears each unsynced change, or loses them all. Returns whether the content has changed.
    pub(super) fn crash(&mut self, loses_all: bool, tearing: Tearing, rng: &mut LazyRng) -> bool {
        if self.unsynced.is_empty() {
            return false;
        }
        // Changes are intact up to some point. A disk that writes in order damages one more, and loses the rest.
        let (intact, damaged) =
            if loses_all { (0, 0) } else { (rng.below(self.unsynced.len()), [1, usize::MAX][rng.below(2)]) };
        let rest = self.unsynced.split_off(intact);
        self.sync();

        let mut stale = BTreeSet::new();
        for (_, change) in rest.into_iter().take(damaged) {
            let parts = match tearing {
                Tearing::AtAnyByte => change.damage(rng),
                Tearing::BetweenSectors => change.damage_sectors(self.synced.len(), &mut stale, rng),
            };
            parts.iter().for_each(|part| part.apply(&mut self.synced));
        }
        mem::replace(&mut self.bytes, self.synced.clone()) != self.bytes
    }
}

impl Change {
    fn apply(&self, content: &mut Vec<u8>) {
        match self {
            Self::SetLen(len) => {
                extend_with_zeros(content, *len);
                content.truncate(*len);
                // An exact fit would copy a file each time that it grows by a step.
                if *len < content.capacity() / 2 {
                    content.shrink_to_fit();
                }
            }
            Self::Write { offset, bytes } => {
                extend_with_zeros(content, *offset);
                let (over, beyond) = bytes.split_at(bytes.len().min(content.len() - offset));
                content[*offset..][..over.len()].copy_from_slice(over);
                content.extend_from_slice(beyond);
            }
        }
    }

    /// Returns the parts that reach the disk.
    fn damage(self, rng: &mut LazyRng) -> Vec<Self> {
        match (rng.below(4), self) {
            (0, _) => Vec::new(),
            (how @ (1 | 2), Self::Write { offset, bytes }) => {
                let start = rng.below(bytes.len());
                let mut parts = vec![Self::Write { offset, bytes: bytes[..start].to_vec() }];
                if how == 2 {
                    // The hole keeps the bytes that were there. Beyond the old end of the file those are zeros.
                    let end = start + 1 + rng.below(bytes.len() - start);
                    parts.push(Self::Write { offset: offset + end, bytes: bytes[end..].to_vec() });
                }
                parts
            }
            (_, intact) => vec![intact],
        }
    }

    /// Works like [`damage`](Self::damage) for whole sectors. One that misses a write is `stale`, and misses all later ones.
    fn damage_sectors(self, file_len: usize, stale: &mut BTreeSet<usize>, rng: &mut LazyRng) -> Vec<Self> {
        let Self::Write { offset, bytes } = &self else { return self.damage(rng) };
        let sectors = sectors_of(&(*offset..offset + bytes.len()));
        let cut = offset + rng.below(bytes.len());
        let torn = cut / SECTOR_LEN;
        let lost = match rng.below(4) {
            0 => sectors.clone(),
            // An append can end at any byte, as it does if a sector ends there. Short records would rarely tear otherwise.
            1 if *offset == file_len && stale.is_empty() => {
                stale.extend(torn..sectors.end);
                return vec![Self::Write { offset: *offset, bytes: bytes[..cut - offset].to_vec() }];
            }
            1 => torn..sectors.end,
            2 => torn..torn + 1 + rng.below(sectors.end - torn),
            _ => 0..0,
        };
        stale.extend(lost);
        self.without(stale)
    }

    /// Returns the parts that reach the disk with this fate. `stale` is as for [`damage_sectors`](Self::damage_sectors).
    fn meet(self, fate: Fate, file_len: usize, stale: &mut BTreeSet<usize>) -> Vec<Self> {
        let Self::Write { offset, bytes } = &self else { return Vec::from_iter((fate != Fate::Lost).then_some(self)) };
        let end = offset + bytes.len();
        let sectors = sectors_of(&(*offset..end));
        let middle = sectors.start + sectors.len() / 2;
        match fate {
            Fate::Kept => {}
            Fate::Head
                if sectors.len() == 1 && *offset == file_len && stale.is_disjoint(&sectors.clone().collect()) =>
            {
                stale.extend(sectors);
                return vec![Self::Write { offset: *offset, bytes: bytes[..bytes.len() / 2].to_vec() }];
            }
            Fate::Head => stale.extend(middle..sectors.end),
            Fate::Tail => stale.extend(sectors.start..middle),
            Fate::Lost => stale.extend(sectors),
            Fate::LengthOnly => {
                stale.extend(sectors);
                return vec![Self::SetLen(end.max(file_len))];
            }
        }
        self.without(stale)
    }

    /// Returns the parts of a write that are outside these sectors.
    fn without(self, stale: &BTreeSet<usize>) -> Vec<Self> {
        let Self::Write { offset, bytes } = &self else { return vec![self] };
        let end = offset + bytes.len();
        let part_in = |sector: usize| {
            let from = (sector * SECTOR_LEN).max(*offset);
            let to = ((sector + 1) * SECTOR_LEN).min(end);
            Self::Write { offset: from, bytes: bytes[from - offset..to - offset].to_vec() }
        };
        sectors_of(&(*offset..end)).filter(|sector| !stale.contains(sector)).map(part_in).collect()
    }
}

fn sectors_of(bytes: &Range<usize>) -> Range<usize> {
    bytes.start / SECTOR_LEN..bytes.end.div_ceil(SECTOR_LEN)
}

/// Without optimisation, `Vec::resize` writes one byte at a time.
fn extend_with_zeros(content: &mut Vec<u8>, len: usize) {
    content.extend_from_slice(&vec![0; len.saturating_sub(content.len())]);
}
