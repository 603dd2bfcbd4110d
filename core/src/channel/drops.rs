//! Counters of dropped messages, by reason.

/// Why a message will not arrive.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Debug)]
#[non_exhaustive]
pub enum DropReason {
    /// There was no room, and the channel drops instead of waiting.
    BufferFull,
    /// The message exceeds the length limit. Its sender got an error.
    TooLong,
    /// The stream was lost while the message was partly written.
    StreamLost,
    /// The message was still queued when the channel was closed.
    Closed,
    /// The message was still queued when this end gave up on the peer.
    PeerGone,
}

impl DropReason {
    /// All reasons.
    pub const ALL: [Self; 5] = [Self::BufferFull, Self::TooLong, Self::StreamLost, Self::Closed, Self::PeerGone];
}

/// The number of dropped messages for each reason.
#[derive(Clone, Copy, PartialEq, Eq, Default)]
pub struct DropCounts([u64; DropReason::ALL.len()]);

impl core::fmt::Debug for DropCounts {
    fn fmt(&self, f: &mut core::fmt::Formatter<'_>) -> core::fmt::Result {
        f.debug_map().entries(DropReason::ALL.into_iter().zip(self.0)).finish()
    }
}

impl DropCounts {
    /// Returns the number of messages dropped for this reason.
    pub fn get(&self, reason: DropReason) -> u64 {
        self.0.get(reason as usize).copied().unwrap_or(0)
    }

    /// Returns the number of messages dropped for any reason.
    pub fn total(&self) -> u64 {
        self.0.iter().fold(0, |sum, count| sum.saturating_add(*count))
    }

    /// Adds the counts of `other`.
    pub fn merge(&mut self, other: &Self) {
        for (reason, count) in DropReason::ALL.into_iter().zip(other.0) {
            self.add(reason, count);
        }
    }

    /// Counts `messages` as dropped for `reason`.
    pub fn add(&mut self, reason: DropReason, messages: u64) {
        if let Some(count) = self.0.get_mut(reason as usize) {
            *count = count.saturating_add(messages);
        }
    }
}
