//! Writes that are framed without being queued.

use super::{Entry, Streams};
use crate::{connection::mux::Mux, yamux::StreamId};

impl Streams {
    /// Whether a write of `len` bytes would succeed, change no deadline, and be all that is framed next.
    pub(in crate::connection) fn would_frame_alone(&self, id: StreamId, len: usize) -> bool {
        let is_settled = |entry: &Entry| entry.is_held() && entry.is_agreed() && !entry.is_answer_held();
        self.draining.is_none()
            && self.retiring.is_none()
            && self.entries.get(&id).is_some_and(|entry| is_settled(entry))
            && self.session.yamux().is_some_and(|session| session.would_frame_alone(id, len))
    }

    /// Frames the front of such a write, and returns the number of bytes of `out` used.
    pub(in crate::connection) fn frame_write(&mut self, id: StreamId, data: &mut &[u8], out: &mut [u8]) -> usize {
        let Some((Mux::Yamux(session), entry)) = self.held(id) else { return 0 };
        let before = data.len();
        let used = session.frame_write(id, data, out);
        entry.traffic.count_sent(before.saturating_sub(data.len()));
        entry.has_read_since_write = false;
        used
    }
}
