//! Block queues for a stream's unread and unsent bytes.
//!
//! Blocks hold at most 16 KiB and are accounted by capacity, not by length. A slow reader or a peer that trickles data
//! therefore cannot pin more memory than the accounting shows.

mod block;
mod chunk_queue;
mod send_queue;
#[cfg(test)]
mod tests;

pub(crate) use block::BLOCK_LEN;
pub use block::SpareBlocks;
pub(crate) use chunk_queue::ChunkQueue;
pub(crate) use send_queue::SendQueue;
