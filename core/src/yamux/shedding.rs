//! Resets the streams with the most unread bytes when the node's receive memory is short.

use super::{
    Session, StreamId,
    receive::RESET_RESOURCE_LIMIT,
    stream::{RecvHalf, SendHalf},
};

impl Session {
    /// Resets the largest streams while memory is short and this session exceeds its share, which spares smaller
    /// sessions. Scans all streams once for each reset.
    pub(super) fn shed_above_share(&mut self) {
        while self.account.is_above_share() && self.shed_largest() {}
    }

    /// Makes room for `more` bytes of a stream when memory is exhausted. Resets streams of this session, and as a last
    /// resort the stream itself. Scans all streams.
    pub(super) fn make_room(&mut self, id: StreamId, more: usize) {
        self.shed_largest();
        if !self.account.has_room(more) {
            self.shed(id);
        }
    }

    /// Resets the stream with the most unread bytes. Returns false if no stream has any.
    fn shed_largest(&mut self) -> bool {
        let unread = self.streams.iter().filter(|(_, stream)| stream.recv.capacity() > 0);
        let largest = unread.max_by_key(|(_, stream)| stream.recv.capacity()).map(|(id, _)| *id);
        let Some(id) = largest else { return false };
        self.shed(id);
        true
    }

    /// Resets the stream and drops what it has received. An application that holds it is told why.
    fn shed(&mut self, id: StreamId) {
        let Some(stream) = self.streams.get_mut(&id).filter(|stream| stream.recv_half != RecvHalf::Shed) else {
            return;
        };
        self.stats.streams_shed = self.stats.streams_shed.saturating_add(1);
        let dropped = u64::try_from(stream.recv.len()).unwrap_or(u64::MAX);
        self.stats.bytes_discarded = self.stats.bytes_discarded.saturating_add(dropped);
        if !stream.is_held() {
            return self.abort(id, RESET_RESOURCE_LIMIT);
        }
        let occupied = stream.recv.capacity();
        stream.recv.clear(&mut self.spares);
        self.account.recount(occupied, stream.recv.capacity());
        if !stream.is_closed() && !stream.is_reset() {
            self.owe_reset(id, RESET_RESOURCE_LIMIT);
        }
        self.apply_reset(id, RecvHalf::Shed, SendHalf::Shed);
    }
}
