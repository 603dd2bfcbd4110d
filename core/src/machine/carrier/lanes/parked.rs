//! Inbound streams on connections without a lane.
//!
//! They are not read: their messages belong to another channel binding than the one that the machine knows.

use core::time::Duration;

use crate::{
    ConnectionId, Instant, PeerId,
    collections::OrdMap,
    connection::codes::stream::SUPPLANTED,
    machine::{
        Machine,
        carrier::{form::Context, inbound::Inbound, lane::report_unread, schedule::Deadlines},
    },
    stream_id::StreamId,
};

/// How long a stream on another connection waits for this node to move there, too. Stops it from keeping a duplicate
/// connection alive.
pub(super) const PARKING_TIMEOUT: Duration = Duration::from_secs(5);

/// At most one stream for each connection.
#[derive(Default)]
pub(super) struct Parked {
    streams: OrdMap<ConnectionId, (PeerId, StreamId)>,
    until: Deadlines<ConnectionId>,
}

impl Parked {
    /// Parks a stream. It replaces an earlier one on its connection.
    pub(super) fn insert<E>(&mut self, cx: &mut Context<'_, E>, peer: PeerId, stream: StreamId) {
        self.until.set(stream.connection, cx.after(PARKING_TIMEOUT));
        if let Some((_, earlier)) = self.streams.insert(stream.connection, (peer, stream)) {
            cx.transport.release(earlier, Some(SUPPLANTED));
        }
    }

    pub(super) fn contains(&self, stream: StreamId) -> bool {
        self.streams.get(&stream.connection).is_some_and(|(_, parked)| *parked == stream)
    }

    pub(super) fn take(&mut self, connection: ConnectionId) -> Option<StreamId> {
        self.until.stop(connection);
        self.streams.remove(&connection).map(|(_, stream)| stream)
    }

    /// Lets the streams of a peer expire now, because no lane will come for them.
    pub(super) fn handle_absent(&mut self, now: Instant, id: PeerId) {
        for (connection, _) in self.streams.iter().filter(|(_, (peer, _))| *peer == id) {
            self.until.set(*connection, now);
        }
    }

    /// Resets the streams whose time ends by `until`.
    pub(super) fn expire<M: Machine>(&mut self, cx: &mut Context<'_, M::Event>, machine: &M, until: Instant) {
        while let Some((peer, stream)) = self.until.pop_due(until).and_then(|id| self.streams.remove(&id)) {
            cx.has_worked = true;
            report_unread(cx, machine, peer, &Inbound::new(stream, usize::MAX));
            cx.transport.release(stream, Some(SUPPLANTED));
        }
    }

    pub(super) fn poll_timeout(&self) -> Option<Instant> {
        self.until.next()
    }
}
