//! A first-in, first-out queue of bytes in blocks.

use alloc::{collections::VecDeque, vec::Vec};

use bytes::{Buf, Bytes};

use super::block::{BLOCK_LEN, Block, MIN_BLOCK_LEN, SpareBlocks};
use crate::room::{self, GiveBack};

/// Outgoing bytes for which no full block is allocated. They are usually a protocol's name and one short message.
const MAX_SHORT_LEN: usize = 1024;

/// Longest chunk into which blocks are joined, in bytes. It is the first window of a stream.
const MAX_JOINED_LEN: usize = 256 * 1024;

/// A byte queue made of blocks of at most 16 KiB.
///
/// Appending copies into the last block; taking copies out ([`read`](Self::read)) or hands out a
/// whole block ([`take_chunk`](Self::take_chunk)). Only the first block is ever partly read and only
/// the last partly filled.
#[derive(Debug, Default)]
pub(crate) struct ChunkQueue {
    blocks: VecDeque<Block>,
    /// Bytes of the first block that were read already.
    front_read: usize,
    len: usize,
    capacity: usize,
    /// Bytes read from blocks that were released since the last [`take_released`](Self::take_released).
    released: usize,
}

impl ChunkQueue {
    /// Unread bytes.
    pub(crate) fn len(&self) -> usize {
        self.len
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.len == 0
    }

    /// Bytes of memory that the blocks occupy.
    pub(crate) fn capacity(&self) -> usize {
        self.capacity
    }

    /// Bytes of memory that the list of blocks occupies.
    pub(crate) fn list_size(&self) -> usize {
        self.blocks.capacity().saturating_mul(size_of::<Block>())
    }

    /// The most that one more small block allocates. A list that grows is held twice for a moment.
    pub(crate) fn small_block_cost(&self) -> usize {
        let is_full = self.blocks.len() == self.blocks.capacity();
        let list = if is_full { self.list_size().saturating_mul(2).max(size_of::<Block>()) } else { 0 };
        list.saturating_add(MIN_BLOCK_LEN)
    }

    /// Appends received bytes. `limit` is the number of bytes that the remote can still send, including `data`.
    ///
    /// The first block is sized to the data and later ones are full size, but none exceeds `limit`. A stream's memory
    /// therefore never exceeds its window, however the remote fragments the data.
    pub(crate) fn append_received(&mut self, mut data: &[u8], limit: usize, spares: &mut SpareBlocks) {
        let mut limit = limit;
        while !data.is_empty() {
            if self.tail_room() == 0 {
                // A frame in a full TLS record is a little short of a block, and only whole blocks are reused.
                let is_short = self.blocks.is_empty() && data.len() < BLOCK_LEN - MIN_BLOCK_LEN;
                let size = if is_short { data.len().max(MIN_BLOCK_LEN) } else { BLOCK_LEN };
                self.push_block(size.min(limit).max(1), spares);
            }
            let copied = self.fill_tail(data);
            data = data.get(copied..).unwrap_or_default();
            limit = limit.saturating_sub(copied);
        }
    }

    /// Appends bytes to send.
    ///
    /// Consecutive blocks are full size so that they can be reused. The first block, and a second one that ends
    /// within [`MAX_SHORT_LEN`], are sized to the data unless a spare one is available. A block after a shared chunk
    /// is always sized to the data, so headers between chunks do not take a full block each.
    pub(super) fn append_outgoing(&mut self, mut data: &[u8], spares: &mut SpareBlocks) {
        while !data.is_empty() {
            if self.tail_room() == 0 {
                let is_short = self.blocks.len() == 1 && self.len.saturating_add(data.len()) <= MAX_SHORT_LEN;
                let is_full_size = match self.blocks.back() {
                    Some(Block::Filling(_)) if !is_short => true,
                    Some(Block::Frozen { .. }) => false,
                    Some(Block::Filling(_)) | None => spares.has_full_size(),
                };
                let size = if is_full_size { BLOCK_LEN } else { data.len().clamp(MIN_BLOCK_LEN, BLOCK_LEN) };
                self.push_block(size, spares);
            }
            let copied = self.fill_tail(data);
            data = data.get(copied..).unwrap_or_default();
        }
    }

    /// Appends a chunk without copying it.
    pub(super) fn push_shared(&mut self, bytes: Bytes) {
        if bytes.is_empty() {
            return;
        }
        let capacity = bytes.len();
        self.len = self.len.saturating_add(capacity);
        self.capacity = self.capacity.saturating_add(capacity);
        room::push_back(&mut self.blocks, Block::Frozen { bytes, capacity });
    }

    /// The first contiguous unread bytes; empty if there are none.
    pub(crate) fn front(&self) -> &[u8] {
        match self.blocks.front() {
            Some(Block::Filling(data)) => data.get(self.front_read..).unwrap_or_default(),
            Some(Block::Frozen { bytes, .. }) => bytes,
            None => &[],
        }
    }

    /// The first contiguous unread bytes without copying them, if they are shared.
    pub(super) fn front_shared(&self) -> Option<Bytes> {
        if let Some(Block::Frozen { bytes, .. }) = self.blocks.front() { Some(bytes.clone()) } else { None }
    }

    /// Moves as many bytes as fit into `out` and returns the count.
    pub(crate) fn read(&mut self, out: &mut [u8], spares: &mut SpareBlocks) -> usize {
        let mut copied: usize = 0;
        while let Some(rest) = out.get_mut(copied..) {
            let front = self.front();
            let part = front.len().min(rest.len());
            let (Some(from), Some(to)) = (front.get(..part), rest.get_mut(..part)) else { break };
            if part == 0 {
                break;
            }
            to.copy_from_slice(from);
            self.advance_front(part, spares);
            copied = copied.saturating_add(part);
        }
        copied
    }

    /// Takes at most `max` contiguous bytes; `None` if there are none.
    ///
    /// Copies only when taking part of a block that is not full. Sharing that block would prevent filling it, and the
    /// queue would exceed its window by one block.
    pub(crate) fn take_chunk(&mut self, max: usize, spares: &mut SpareBlocks) -> Option<Bytes> {
        let front = self.front();
        let part = front.len().min(max);
        if part == 0 {
            return None;
        }
        if part < front.len() && self.blocks.front().is_some_and(|block| block.room() > 0) {
            let chunk = front.get(..part).map(Bytes::copy_from_slice);
            self.advance_front(part, spares);
            return chunk;
        }
        self.freeze_front();
        let Some(Block::Frozen { bytes, .. }) = self.blocks.front_mut() else { return None };
        let chunk = bytes.split_to(part);
        self.front_read = self.front_read.saturating_add(part);
        self.len = self.len.saturating_sub(part);
        self.pop_if_drained(spares);
        Some(chunk)
    }

    /// Takes several blocks as one copy, and keeps them for later input. `None` if there are no bytes.
    ///
    /// Taking and freeing each block costs more: the allocator returns their pages to the system, and then faults them in.
    pub(crate) fn take_joined(&mut self, spares: &mut SpareBlocks) -> Option<Bytes> {
        if self.len <= BLOCK_LEN || spares.is_small() {
            return self.take_chunk(BLOCK_LEN, spares);
        }

        let len = self.len.min(MAX_JOINED_LEN);
        let mut joined = Vec::with_capacity(len);
        while let front @ [_, ..] = self.front()
            && joined.len() < len
        {
            let part = front.get(..len.saturating_sub(joined.len())).unwrap_or(front);
            joined.extend_from_slice(part);
            self.advance_front(part.len(), spares);
        }
        Some(joined.into())
    }

    /// Drops the first `n` bytes, or all if there are fewer.
    pub(crate) fn consume(&mut self, n: usize, spares: &mut SpareBlocks) {
        let mut left = n.min(self.len);
        while left > 0 {
            let part = self.front().len().min(left);
            if part == 0 {
                break;
            }
            self.advance_front(part, spares);
            left = left.saturating_sub(part);
        }
    }

    /// Drops all bytes and frees the block list.
    pub(crate) fn clear(&mut self, spares: &mut SpareBlocks) {
        self.consume(usize::MAX, spares);
        self.blocks = VecDeque::new();
    }

    /// Returns the number of bytes released since the last call. Bytes count only once their whole block is released,
    /// so window credit is never granted for memory that is still in use.
    pub(crate) fn take_released(&mut self) -> usize {
        core::mem::take(&mut self.released)
    }

    fn tail_room(&self) -> usize {
        self.blocks.back().map_or(0, Block::room)
    }

    fn push_block(&mut self, size: usize, spares: &mut SpareBlocks) {
        let size = if spares.is_small() { size.min(MIN_BLOCK_LEN) } else { size };
        let block = Block::Filling(spares.take(size).unwrap_or_else(|| Vec::with_capacity(size)));
        self.capacity = self.capacity.saturating_add(block.capacity());
        room::push_back(&mut self.blocks, block);
    }

    fn fill_tail(&mut self, data: &[u8]) -> usize {
        let Some(Block::Filling(tail)) = self.blocks.back_mut() else { return 0 };
        let room = tail.capacity().saturating_sub(tail.len());
        let part = data.get(..room).unwrap_or(data);
        tail.extend_from_slice(part);
        self.len = self.len.saturating_add(part.len());
        part.len()
    }

    fn freeze_front(&mut self) {
        let read = self.front_read;
        if let Some(block @ Block::Filling(_)) = self.blocks.front_mut() {
            let capacity = block.capacity();
            if let Block::Filling(data) = block {
                let mut bytes = Bytes::from(core::mem::take(data));
                bytes.advance(read.min(bytes.len()));
                *block = Block::Frozen { bytes, capacity };
            }
        }
    }

    fn advance_front(&mut self, n: usize, spares: &mut SpareBlocks) {
        if let Some(Block::Frozen { bytes, .. }) = self.blocks.front_mut() {
            bytes.advance(n.min(bytes.len()));
        }
        self.front_read = self.front_read.saturating_add(n);
        self.len = self.len.saturating_sub(n);
        self.pop_if_drained(spares);
    }

    fn pop_if_drained(&mut self, spares: &mut SpareBlocks) {
        if !self.front().is_empty() {
            return;
        }
        if let Some(block) = self.blocks.pop_front() {
            self.capacity = self.capacity.saturating_sub(block.capacity());
            self.released = self.released.saturating_add(core::mem::take(&mut self.front_read));
            if let Block::Filling(data) = block {
                spares.put(data);
            }
            if spares.is_small() {
                self.blocks.give_back_if_empty();
            }
        }
    }
}
