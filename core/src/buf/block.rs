//! Queue blocks, and a small pool of drained blocks for reuse.

use alloc::vec::Vec;

use bytes::Bytes;

/// Largest block that a queue allocates, in bytes.
pub(crate) const BLOCK_LEN: usize = 16 * 1024;
/// Smallest block that a queue allocates, in bytes, unless the window has less room.
pub(crate) const MIN_BLOCK_LEN: usize = 256;

/// A contiguous part of a queue.
#[derive(Debug)]
pub(super) enum Block {
    /// Still being appended to.
    Filling(Vec<u8>),
    /// Shared with or provided by the application. Accounted as `capacity` bytes.
    Frozen { bytes: Bytes, capacity: usize },
}

impl Block {
    pub(super) fn capacity(&self) -> usize {
        match self {
            Self::Filling(data) => data.capacity(),
            Self::Frozen { capacity, .. } => *capacity,
        }
    }

    /// Number of bytes that can be appended without growing the block.
    pub(super) fn room(&self) -> usize {
        match self {
            Self::Filling(data) => data.capacity().saturating_sub(data.len()),
            Self::Frozen { .. } => 0,
        }
    }
}

/// A pool of drained blocks, so that a busy session does not allocate.
///
/// The pool holds one minimum-size block for small requests and responses, which a session keeps until its last stream
/// closes. The other blocks take 16 KiB each, so only busy sessions should hold them. A session frees them at its next
/// keep-alive tick.
///
/// A driver with many connections keeps one pool per worker. It lends the pool to the connection that it is serving
/// ([`Connection::lend_spare_blocks`](crate::Connection::lend_spare_blocks)) and takes it back when that connection
/// goes quiet.
#[derive(Debug)]
pub struct SpareBlocks {
    blocks: Vec<Vec<u8>>,
    /// Maximum number of full-size blocks.
    max: u32,
    /// Whether queues use only blocks of the minimum size, as on a host with a bounded heap.
    is_small: bool,
    smallest: Option<Vec<u8>>,
}

impl SpareBlocks {
    /// Creates a pool that keeps at most `max` full-size blocks.
    pub fn new(max: usize) -> Self {
        Self { blocks: Vec::new(), max: u32::try_from(max).unwrap_or(u32::MAX), is_small: false, smallest: None }
    }

    /// With `is_small`, the queues that draw from this pool use only blocks of the minimum size.
    pub(crate) fn small_if(self, is_small: bool) -> Self {
        Self { is_small, ..self }
    }

    pub(crate) fn is_small(&self) -> bool {
        self.is_small
    }

    /// Moves as many full-size blocks as fit from `other` into this pool.
    pub(crate) fn take_from(&mut self, other: &mut Self) {
        if self.blocks.is_empty() && other.blocks.len() <= self.max as usize {
            core::mem::swap(&mut self.blocks, &mut other.blocks);
            return;
        }
        while self.blocks.len() < self.max as usize
            && let Some(block) = other.blocks.pop()
        {
            self.blocks.push(block);
        }
    }

    /// Keeps `data` for reuse if it has one of the two pooled sizes and there is room.
    pub(super) fn put(&mut self, mut data: Vec<u8>) {
        data.clear();
        match data.capacity() {
            MIN_BLOCK_LEN if self.smallest.is_none() => self.smallest = Some(data),
            BLOCK_LEN if self.blocks.len() < self.max as usize => self.blocks.push(data),
            _ => {}
        }
    }

    /// Whether the pool has a full-size block.
    pub(crate) fn has_full_size(&self) -> bool {
        !self.blocks.is_empty()
    }

    /// Takes a block of exactly `size` bytes, if the pool has one.
    pub(super) fn take(&mut self, size: usize) -> Option<Vec<u8>> {
        match size {
            MIN_BLOCK_LEN => self.smallest.take(),
            BLOCK_LEN => self.blocks.pop(),
            _ => None,
        }
    }

    /// Frees the full-size blocks and their list.
    pub(crate) fn drop_full_size(&mut self) {
        if self.blocks.capacity() > 0 {
            self.blocks = Vec::new();
        }
    }

    /// Frees the minimum-size block.
    pub(crate) fn drop_smallest(&mut self) {
        self.smallest = None;
    }

    /// Frees all memory of the pool.
    pub(crate) fn drop_all(&mut self) {
        self.drop_full_size();
        self.drop_smallest();
    }

    /// Returns the total size of the pooled blocks, in bytes.
    pub fn capacity(&self) -> usize {
        let smallest = self.smallest.as_ref().map_or(0, Vec::capacity);
        self.blocks.len().saturating_mul(BLOCK_LEN).saturating_add(smallest)
    }
}
