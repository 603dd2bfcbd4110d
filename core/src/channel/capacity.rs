//! Decides when a channel is too full to receive. `gate.rs` does the same for sending.

use core::mem;

use super::Config;
use crate::PeerId;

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
    /// bytes more. Reading stops at the limit and resumes at half of it. Stops many peers together from filling memory.
    /// Default: 64 MiB.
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

/// Accounts for the untaken messages of all streams, and decides which readers stop and resume.
///
/// A stream is *blocking* if the peer has finished it, it holds no message, and a later stream of the peer holds some.
/// Those cannot be taken, and so free no memory, until the blocking stream was read to its end. To avoid a deadlock,
/// the blocking stream of one peer at a time is exempt from the limit.
#[derive(Debug)]
pub(super) struct Capacity {
    limits: TotalLimits,
    pub(super) max_streams_per_peer: usize,
    /// The [`cost`] of all untaken messages.
    used: usize,
    /// A reader waits for `used` to fall.
    is_stalled: bool,
    /// The one peer that is read at the limit. With several, each could add a message.
    exempt: Option<PeerId>,
    /// The blocking stream of another peer waits. It must resume as soon as there is any room: the messages that it
    /// blocks may keep `used` above half of the limit for ever.
    is_blocking_stalled: bool,
}

/// The readers that resume.
pub(super) enum Resume {
    None,
    Blocking,
    All,
}

impl Capacity {
    pub(super) fn new(limits: TotalLimits) -> Self {
        Self {
            limits,
            max_streams_per_peer: MAX_STREAMS_PER_PEER,
            used: 0,
            is_stalled: false,
            exempt: None,
            is_blocking_stalled: false,
        }
    }

    /// Whether a peer that has `streams` streams can add one, while `peers` peers have any.
    pub(super) fn admits_stream(&self, peers: usize, streams: usize) -> bool {
        if streams == 0 { self.limits.admits_peer(peers) } else { streams < self.max_streams_per_peer }
    }

    /// Records a change in the cost of one stream.
    #[inline]
    pub(super) fn update(&mut self, before: usize, after: usize) {
        self.used = self.used.saturating_add(after).saturating_sub(before);
    }

    /// Whether any stream can be read. If not, records that a reader waits.
    #[inline]
    pub(super) fn try_read(&mut self) -> bool {
        if self.has_room() {
            self.exempt = None;
        } else {
            self.is_stalled = true;
        }
        self.has_room()
    }

    /// Whether the blocking stream of `peer` can be read at the limit. If not, records that it waits.
    pub(super) fn try_read_blocking(&mut self, peer: PeerId) -> bool {
        let is_exempt = *self.exempt.get_or_insert(peer) == peer;
        self.is_blocking_stalled |= !is_exempt;
        is_exempt
    }

    /// Returns the readers to wake after memory was freed or a stream has ended.
    #[inline]
    pub(super) fn resume(&mut self, has_messages: impl FnOnce(&PeerId) -> bool) -> Resume {
        if self.is_stalled && self.used <= self.limits.max_received_bytes / 2 {
            self.is_stalled = false;
            self.is_blocking_stalled = false;
            return Resume::All;
        }

        // The exemption passes on once its peer has no message left.
        let passes_on = self.exempt.take_if(|peer| !has_messages(peer)).is_some();
        if (self.has_room() || passes_on) && mem::take(&mut self.is_blocking_stalled) {
            return Resume::Blocking;
        }
        Resume::None
    }

    #[inline]
    fn has_room(&self) -> bool {
        self.used < self.limits.max_received_bytes
    }
}
