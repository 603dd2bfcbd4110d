//! Block queues for a stream's unread and unsent bytes.
//!
//! Blocks hold at most 16 KiB and are accounted by capacity, not by length. A slow reader or a peer that trickles data
//! therefore cannot pin more memory than the accounting shows.

mod block;
mod chunk_queue;
mod pinned;
mod send_queue;
#[cfg(test)]
mod tests;

pub use block::SpareBlocks;
pub(crate) use block::{BLOCK_LEN, MIN_BLOCK_LEN};
pub(crate) use chunk_queue::ChunkQueue;
pub(crate) use pinned::Pinned;
pub(crate) use send_queue::SendQueue;

/// Moves as many bytes as fit from the front of `queue` to `out`.
#[inline]
pub(crate) fn take_front(queue: &mut alloc::vec::Vec<u8>, out: &mut [u8]) -> usize {
    if queue.is_empty() {
        return 0;
    }
    let len = queue.len().min(out.len());
    if let (Some(out), Some(front)) = (out.get_mut(..len), queue.get(..len)) {
        out.copy_from_slice(front);
    }
    if len == queue.len() {
        *queue = Default::default();
    } else {
        queue.drain(..len);
    }
    len
}
