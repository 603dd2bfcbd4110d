//! Counts the streams against the limit. One that was reset gives way, although the application still holds it.

use super::{Config, Session, StreamId};
use crate::sync::Arc;

/// The most streams of a connection that have given up their place. Stops a peer from filling the memory of an
/// application that never releases its streams. No default limit on handlers is higher.
pub(crate) const MAX_WITHOUT_PLACE: u16 = 16 * 1024;
/// The most unread bytes of such a stream. With more it keeps its place, which bounds the memory of the connection.
pub(crate) const MAX_UNREAD_WITHOUT_PLACE: usize = 4 * 1024;

impl Session {
    /// Whether there is no room for another stream.
    pub(super) fn has_max_streams(&self) -> bool {
        let max = self.allowed_streams.map_or(usize::MAX, usize::from).min(self.config.max_streams);
        self.streams.len().saturating_sub(self.without_place.into()) >= max
    }

    /// Replaces the settings with some that allow more streams.
    pub(crate) fn widen(&mut self, config: Config) {
        self.config = Arc::new(config);
        self.unblock_open();
    }

    /// Notes that the application has got the stream. Until then, it keeps its place whatever happens.
    pub(crate) fn hand_out(&mut self, id: StreamId) {
        if let Some(stream) = self.streams.get_mut(&id) {
            stream.is_handed_out = true;
        }
        self.free_place(id);
    }

    /// Frees the place of a stream that was reset. On a host with a bounded heap, each stream needs its place.
    pub(super) fn free_place(&mut self, id: StreamId) {
        let Some(stream) = self.streams.get_mut(&id).filter(|stream| stream.is_handed_out) else { return };
        let can_free = self.allowed_streams.is_none() && self.without_place < MAX_WITHOUT_PLACE;
        if can_free && stream.has_place && stream.is_reset() && stream.recv.len() <= MAX_UNREAD_WITHOUT_PLACE {
            stream.has_place = false;
            self.without_place = self.without_place.saturating_add(1);
            self.unblock_open();
        }
    }
}
