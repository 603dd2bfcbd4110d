//! Tells a full node whether the streams of a connection are in use.

use super::{Entry, EntryState, Streams};
use crate::connection::negotiation::BASIC;

impl Streams {
    /// Whether every stream is open only for later messages or calls, so that a close would cut nothing off.
    pub(in crate::connection) fn are_all_idle(&self) -> bool {
        // A released stream has no entry, but its data can still be under way.
        let has_released = self.session.stream_count() > self.entries.len();
        !has_released && !self.has_queued_data() && self.entries.values().all(|entry| is_idle(entry))
    }

    /// Whether a call runs, or the application has an open stream. Gossip and channels continue on a new connection.
    pub(in crate::connection) fn has_any_work(&self) -> bool {
        self.entries.iter().any(|(id, entry)| self.has_work(*id, entry))
    }
}

/// Any other stream can be silent because it waits for data, as a long poll, a subscription or a circuit does.
fn is_idle(entry: &Entry) -> bool {
    let EntryState::Agreed(protocol) = &entry.state else { return false };
    entry.is_idle || BASIC.contains(protocol)
}
