//! Data that would be lost if a connection ended now.

use super::{EntryState, Streams};

impl Streams {
    /// Whether data is in flight on a stream, or the peer has not answered its proposal. Looks at every stream.
    pub(in crate::connection) fn is_unfinished(&self) -> bool {
        let is_unanswered =
            self.entries.values().any(|entry| !entry.unaccepted && matches!(entry.state, EntryState::Negotiating(_)));
        is_unanswered || self.session.yamux().is_none_or(|session| session.has_data_under_way())
    }
}
