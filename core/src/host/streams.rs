//! Streams, and the events about them.

use super::{Event, Host, StreamId};
use crate::{
    ConnectionId, Instant, PeerId, ProtocolId,
    connection::{self, OpenError, Stream},
    protocol::perf,
    services,
};

impl Host {
    /// Opens a stream to a connected peer and proposes `protocols` in this order. See [`Connection::open`].
    ///
    /// [`Connection::open`]: crate::Connection::open
    pub fn open(&mut self, now: Instant, peer: &PeerId, protocols: &[ProtocolId]) -> Result<StreamId, OpenError> {
        let connection = self.node.connection_to(peer).ok_or(OpenError::NotOpen)?;
        if self.is_shutting_down() {
            return Err(OpenError::NotOpen);
        }
        if self.circuits.is_some() && self.node.restricted_connection(peer).is_some() {
            return Err(OpenError::LimitedRelay);
        }
        self.open_on(now, connection, protocols)
    }

    /// Works like [`open`](Self::open), on a particular connection.
    pub fn open_on(
        &mut self,
        now: Instant,
        connection: ConnectionId,
        protocols: &[ProtocolId],
    ) -> Result<StreamId, OpenError> {
        self.advance(now);
        let stream = self.connection(connection).ok_or(OpenError::NotOpen)?.open(now, protocols)?;
        Ok(StreamId { connection, stream })
    }

    /// Borrows a stream. `None` once its connection has closed and nothing is left to read.
    #[inline]
    pub fn stream(&mut self, id: StreamId) -> Option<Stream<'_>> {
        Some(self.connection(id.connection)?.stream(id.stream))
    }

    /// Accepts the next inbound stream. Returns an event if it is for the application.
    #[inline(never)]
    pub(super) fn accept(&mut self, index: u32) -> Option<Event> {
        let (now, max_download) = (self.now, self.max_perf_download());
        let entry = self.slots.at(index)?;
        let accepted = entry.connection.accept();
        entry.may_accept = accepted.is_some();
        let (stream, peer) = (accepted?, entry.connection.peer()?);
        let protocol = entry.connection.stream(stream).protocol()?.clone();
        if services::PROTOCOLS.contains(&protocol) {
            self.with_services(index, |services, connection| services.accept(connection, now, stream));
            return None;
        }
        if let Some(max) = max_download.filter(|_| protocol == perf::PROTOCOL) {
            self.with_services(index, |services, connection| services.accept_perf(connection, now, stream, max));
            return None;
        }
        Some(Event::Accepted { peer, stream: StreamId { connection: entry.id, stream }, protocol })
    }

    /// Turns an event of a connection into one for the application, unless the host handles it itself.
    #[inline(never)]
    pub(super) fn translate(&mut self, index: u32, event: connection::Event) -> Option<Event> {
        let now = self.now;
        if self.slots.at(index)?.concerns_services(&event) {
            self.with_services(index, |services, connection| services.handle_event(connection, now, &event));
            if event.stream().is_some() {
                return None;
            }
        }
        let entry = self.slots.at(index)?;
        let connection = entry.id;
        let id = match &event {
            connection::Event::Negotiated { id }
            | connection::Event::Refused { id, .. }
            | connection::Event::Readable { id }
            | connection::Event::Writable { id } => *id,
            connection::Event::Incoming => {
                entry.may_accept = true;
                return None;
            }
            connection::Event::Open => {
                self.with_services(index, |services, connection| services.identify(connection, now));
                return None;
            }
            connection::Event::OpenUnblocked => return Some(Event::OpenUnblocked { connection }),
            connection::Event::HandshakeReadable => return Some(Event::HandshakeReadable { connection }),
            // The node reports these.
            connection::Event::Secured { .. } | connection::Event::Ready | connection::Event::Closed => return None,
        };
        let (tag, stream) = (entry.connection.stream(id).tag(), StreamId { connection, stream: id });
        Some(match event {
            connection::Event::Negotiated { .. } => Event::Negotiated { stream, tag },
            connection::Event::Refused { reason, .. } => Event::Refused { stream, tag, reason },
            connection::Event::Writable { .. } => Event::Writable { stream, tag },
            _ => Event::Readable { stream, tag },
        })
    }
}
