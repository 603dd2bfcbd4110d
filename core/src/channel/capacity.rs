//! Decides when a channel is too full to receive. `gate.rs` does the same for sending.

use super::Config;

/// Bytes that a received message counts for in addition to its length, until it is taken.
///
/// They cover its entry in a queue and the smallest block of memory, which a message may have for itself. Stops many
/// peers from filling memory with empty or one-byte messages.
pub const MESSAGE_OVERHEAD: usize = 288;

/// Maximum number of streams of one peer that are open or full of untaken messages.
///
/// One connection needs two where both ends send on the same stream. Two more are for a peer that reconnects before all
/// its messages were taken. A stream that has ended counts by how full it is, and at least as 1/256. Stops a peer that
/// finishes one full stream after another from filling memory.
pub const MAX_STREAMS_PER_PEER: usize = 4;

/// Replaces [`MAX_STREAMS_PER_PEER`] on a host with a bounded heap.
pub(super) const MAX_BOUNDED_STREAMS_PER_PEER: usize = 2;

/// The parts into which a stream is divided for [`MAX_STREAMS_PER_PEER`].
pub(super) const STREAM_PARTS: usize = 256;

/// The limits of a channel across all its peers. A limit of zero lets no message pass.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct TotalLimits {
    /// Maximum number of peers with an open stream or queued messages, in each direction. Each can fill its own queues.
    /// Stops a crowd of peers from filling memory with streams. Default: 4096.
    pub max_peers: usize,
    /// Maximum number of received bytes that wait for the application. Each message counts for [`MESSAGE_OVERHEAD`]
    /// bytes more. At the limit, peers are read in turns. Stops many peers together from filling memory. Default: 64 MiB.
    pub max_received_bytes: usize,
}

impl Default for TotalLimits {
    fn default() -> Self {
        Self { max_peers: 4096, max_received_bytes: 64 * 1024 * 1024 }
    }
}

impl TotalLimits {
    /// Whether a channel that has `peers` peers in one direction accepts another.
    pub fn admits_peer(&self, peers: usize) -> bool {
        peers < self.max_peers
    }
}

/// The limits on the untaken messages of one stream.
#[derive(Debug)]
pub(super) struct StreamCapacity {
    max_messages: usize,
    max_bytes: usize,
}

impl StreamCapacity {
    pub(super) const UNLIMITED: Self = Self { max_messages: usize::MAX, max_bytes: usize::MAX };

    pub(super) fn new(config: &Config) -> Self {
        Self { max_messages: config.max_received_messages, max_bytes: config.max_received_bytes }
    }

    #[inline]
    pub(super) fn has_room(&self, messages: usize, bytes: usize) -> bool {
        messages < self.max_messages && bytes < self.max_bytes
    }

    /// Returns the parts of a whole stream, of [`STREAM_PARTS`], that an ended one with these messages counts for.
    pub(super) fn parts_used(&self, messages: usize, bytes: usize) -> usize {
        let parts = |used: usize, max: usize| used.saturating_mul(STREAM_PARTS).div_ceil(max.max(1));
        parts(messages, self.max_messages).max(parts(bytes, self.max_bytes)).min(STREAM_PARTS)
    }
}

/// Returns the number of bytes that untaken messages count for.
#[inline]
pub(super) fn cost(messages: usize, bytes: usize) -> usize {
    bytes.saturating_add(messages.saturating_mul(MESSAGE_OVERHEAD))
}
