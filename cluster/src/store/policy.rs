//! Chooses the entries to evict, by S3-FIFO (Yang and others, SOSP 2023).
//!
//! A new entry starts in a small queue, and moves to the main queue only if it is read there. Keys that are used once,
//! as in a scan, therefore cannot displace the popular ones. A key that returns soon after its eviction skips the small
//! queue.

use alloc::{
    collections::{LinkedList, VecDeque},
    vec,
    vec::Vec,
};
use core::hint::black_box;

use septa_core::Instant;

use super::{
    entry::{Entry, Handle, KeyHash},
    table::Table,
};

/// The small queue holds one in this many entries.
pub(super) const SMALL_SHARE: usize = 32;
/// The most rounds of the main queue that an entry survives without a read.
pub(super) const MAX_READS: u8 = 3;
/// The memory of a queued handle, with its share of the block's header.
pub(super) const HANDLE_BYTES: usize = size_of::<Handle>() + 1;

/// Handles in a block of a queue.
const BLOCK: usize = 64;
/// Both queues can have a partly used block at each end.
const SLACK_BYTES: usize = 4 * BLOCK * HANDLE_BYTES;
/// The store has a slot for one evicted key for each this many bytes of its limit.
const BYTES_PER_GHOST: usize = 256;

pub(super) struct Policy {
    small: Queue,
    main: Queue,
    ghosts: Ghosts,
}

impl Policy {
    pub(super) fn new(max_bytes: usize) -> Self {
        let ghosts = Ghosts { slots: Vec::new(), capacity: max_bytes / BYTES_PER_GHOST, inserted: 0 };
        Self { small: Queue::default(), main: Queue::default(), ghosts }
    }

    /// Returns the memory in use.
    pub(super) fn bytes(&self) -> usize {
        let queues = self.len().saturating_mul(HANDLE_BYTES).saturating_add(SLACK_BYTES);
        queues.saturating_add(size_of_val(self.ghosts.slots.as_slice()))
    }

    /// Returns the memory that the first eviction is going to allocate.
    pub(super) fn reserved_bytes(&self) -> usize {
        self.ghosts.capacity.saturating_sub(self.ghosts.slots.len()).saturating_mul(size_of::<Ghost>())
    }

    pub(super) fn was_evicted_recently(&self, hash: KeyHash) -> bool {
        self.ghosts.age(hash).is_some_and(|age| age < self.len())
    }

    /// Queues a new entry.
    pub(super) fn admit(&mut self, handle: Handle, skips_small: bool) {
        if skips_small {
            self.main.push(handle);
        } else {
            self.small.push(handle);
        }
    }

    /// Dequeues the next entry to evict, and returns it with its time of expiry.
    pub(super) fn pop_victim(&mut self, now: Instant, table: &mut Table) -> Option<(Handle, Instant)> {
        loop {
            let from_small = self.small.len > self.len() / SMALL_SHARE;
            let queue = if from_small { &mut self.small } else { &mut self.main };
            queue.prefetch(table);
            let handle = queue.pop()?;
            let Some(Entry { reads, expires, .. }) = table.get_mut(handle) else { continue };
            if *reads == 0 || *expires <= now {
                if from_small {
                    self.ghosts.insert(handle.hash);
                }
                return Some((handle, *expires));
            }
            *reads = reads.saturating_sub(1);
            self.main.push(handle);
        }
    }

    /// Drops the handles of removed entries once they are the majority, which is constant time for each on average.
    pub(super) fn prune(&mut self, table: &Table) {
        if self.len() <= table.len().saturating_mul(2) {
            return;
        }
        for queue in [&mut self.small, &mut self.main] {
            for _ in 0..queue.len {
                if let Some(handle) = queue.pop().filter(|handle| table.get(*handle).is_some()) {
                    queue.push(handle);
                }
            }
        }
    }

    fn len(&self) -> usize {
        self.small.len.saturating_add(self.main.len)
    }
}

/// A FIFO queue that grows and shrinks by small blocks. One `VecDeque` would double just when memory is full.
#[derive(Default)]
struct Queue {
    blocks: LinkedList<VecDeque<Handle>>,
    len: usize,
}

impl Queue {
    fn push(&mut self, handle: Handle) {
        if self.blocks.back().is_none_or(|block| block.len() == BLOCK) {
            self.blocks.push_back(VecDeque::with_capacity(BLOCK));
        }
        if let Some(block) = self.blocks.back_mut() {
            block.push_back(handle);
            self.len = self.len.saturating_add(1);
        }
    }

    /// Reads the entries of the first block when its turn begins. In one loop, their cache misses overlap.
    fn prefetch(&self, table: &Table) {
        // A block that is also the last can be refilled after each pop.
        let Some(block) = self.blocks.front().filter(|block| block.len() == BLOCK && self.len > BLOCK) else { return };
        for handle in block {
            black_box(table.get(*handle).and_then(|entry| entry.record().key.first().copied()));
        }
    }

    fn pop(&mut self) -> Option<Handle> {
        let block = self.blocks.front_mut()?;
        let handle = block.pop_front()?;
        if block.is_empty() {
            self.blocks.pop_front();
        }
        self.len = self.len.saturating_sub(1);
        Some(handle)
    }
}

/// Keys recently evicted from the small queue. Each has one possible slot, and overwrites the key that was there.
struct Ghosts {
    slots: Vec<Ghost>,
    capacity: usize,
    inserted: u32,
}

/// The upper half of a key's hash, and the value of `inserted` at its eviction.
type Ghost = (u32, u32);

impl Ghosts {
    fn insert(&mut self, hash: KeyHash) {
        if self.slots.is_empty() {
            self.slots = vec![(0, 0); self.capacity];
        }
        self.inserted = self.inserted.wrapping_add(1);
        let (index, fingerprint) = self.locate(hash);
        if let Some(slot) = self.slots.get_mut(index) {
            *slot = (fingerprint, self.inserted);
        }
    }

    /// Returns how many keys were inserted after this one.
    fn age(&self, hash: KeyHash) -> Option<usize> {
        let (index, fingerprint) = self.locate(hash);
        let &(found, inserted) = self.slots.get(index)?;
        (found == fingerprint).then_some(self.inserted.wrapping_sub(inserted) as usize)
    }

    fn locate(&self, KeyHash(hash): KeyHash) -> (usize, u32) {
        ((u64::from(hash as u32).wrapping_mul(self.capacity as u64) >> 32) as usize, (hash >> 32) as u32)
    }
}
