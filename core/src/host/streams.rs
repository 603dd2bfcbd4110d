//! Streams, and the events about them.

use alloc::vec::Vec;

use super::{Event, Host, StreamId, builtins::Perf};
use crate::{
    ConnectionId, Instant, PeerId, ProtocolId,
    connection::{self, OpenError, ReadError, Stream, WriteError},
    entry_point::EntryPoint,
    protocol::perf,
    services,
};

/// The length beyond which [`Host::read_available`] adds nothing to a buffer: 16 MiB.
///
/// Stops a peer that never ends its stream from filling the memory of an application that waits for the end.
pub const MAX_COLLECTED: usize = 16 * 1024 * 1024;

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
        if self.heap.is_some() {
            self.allow_stream(connection);
        }
        let stream = self.connection(connection).ok_or(OpenError::NotOpen)?.open(now, protocols)?;
        Ok(StreamId { connection, stream })
    }

    /// Borrows a stream. `None` once its connection has closed and nothing is left to read.
    #[inline]
    pub fn stream(&mut self, id: StreamId) -> Option<Stream<'_>> {
        Some(self.connection(id.connection)?.stream(id.stream))
    }

    /// Queues all of `data` on a stream, whatever its length, or nothing.
    ///
    /// The host sends it as the peer grants credit. A stream holds at most its
    /// [send quota](crate::yamux::Config::send_quota) plus one such write, so a peer that does not read cannot fill the
    /// memory. [`Stream::write`] takes only the part that fits the quota.
    ///
    /// # Errors
    /// Nothing was queued. [`Blocked`](WriteError::Blocked) means that earlier data fills the quota, that the peer has
    /// yet to choose among several protocols, or that the connection is closing. Repeat the call at
    /// [`Event::Writable`].
    #[doc(alias = "write_all")]
    pub fn write(&mut self, stream: StreamId, data: impl AsRef<[u8]>) -> Result<(), WriteError> {
        self.stream(stream).ok_or(WriteError::Unknown)?.write_whole(data.as_ref())
    }

    /// Appends all bytes that have arrived on a stream to `out`. Returns true if the peer has finished the stream.
    ///
    /// After false, [`Event::Readable`] follows when there is more. After true or an error, it does not follow.
    /// [Release](Stream::release) the stream when you are done with it.
    ///
    /// One call adds at most the stream's receive window. For a lower limit than [`MAX_COLLECTED`], check the length
    /// of `out` after each call.
    ///
    /// # Errors
    /// * The stream was refused or reset, or its connection was lost. `out` has the bytes that arrived before.
    /// * [`TooLong`](ReadError::TooLong): `out` already holds more than [`MAX_COLLECTED`] bytes, and nothing was read.
    ///   To continue, empty `out` and repeat the call.
    pub fn read_available(&mut self, stream: StreamId, out: &mut Vec<u8>) -> Result<bool, ReadError> {
        if out.len() > MAX_COLLECTED {
            return Err(ReadError::TooLong(MAX_COLLECTED));
        }
        self.stream(stream).ok_or(ReadError::Unknown)?.read_available(out)
    }

    /// Accepts the next inbound stream. Returns an event if it is for the application.
    #[inline(never)]
    pub(super) fn accept(&mut self, index: u32) -> Option<Event> {
        let now = self.now;
        let served_perf = self.served_perf();
        let entry = self.slots.at(index)?;
        let accepted = entry.connection.accept();
        entry.may_accept = accepted.is_some();

        let stream = accepted?;
        let peer = entry.connection.peer()?;
        let protocol = entry.connection.stream(stream).protocol()?.clone();

        if services::PROTOCOLS.contains(&protocol) {
            self.with_services(index, |services, connection| services.accept(connection, now, stream));
            return None;
        }
        if let Some(Perf { max_download, accept: EntryPoint(accept) }) =
            served_perf.filter(|_| protocol == perf::PROTOCOL)
        {
            self.with_services(index, |services, connection| accept(services, connection, now, stream, max_download));
            return None;
        }

        let stream = StreamId { connection: entry.id, stream };
        let is_handshake = entry.connection.own_handshake_protocol() == Some(&protocol);
        if self.ending.is_some() && !is_handshake {
            let brings_work = self.brings_work(&protocol);
            let mut late = self.stream(stream)?;
            if brings_work {
                late.reset(connection::codes::stream::NOT_HANDLED);
                late.release();
                return None;
            }
            // Until its machine's next round, it must not count as the application's.
            late.set_tracking(connection::Tracking::Reported);
        }
        Some(Event::Accepted { peer, stream, protocol })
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
            | connection::Event::Readable { id }
            | connection::Event::Writable { id } => *id,
            connection::Event::Refused { id, .. } => {
                // The event tells the application, so the stream's release need not.
                let _ = entry.connection.stream(*id).lost();
                *id
            }
            connection::Event::Incoming => {
                entry.may_accept = true;
                return None;
            }
            // A response can have 80 KiB, and several times that once it is parsed.
            connection::Event::Open if self.heap.is_some() => return None,
            connection::Event::Open => {
                self.with_services(index, |services, connection| services.identify(connection, now));
                return None;
            }
            connection::Event::OpenUnblocked => return Some(Event::OpenUnblocked { connection }),
            connection::Event::HandshakeReadable => return Some(Event::HandshakeReadable { connection }),
            connection::Event::Migrated => return None,
            // The node reports these.
            connection::Event::Secured { .. } | connection::Event::Ready | connection::Event::Closed => return None,
        };
        let tag = entry.connection.stream(id).tag();
        let stream = StreamId { connection, stream: id };

        Some(match event {
            connection::Event::Negotiated { .. } => Event::Negotiated { stream, tag },
            connection::Event::Refused { reason, .. } => Event::Refused { stream, tag, reason },
            connection::Event::Writable { .. } => Event::Writable { stream, tag },
            _ => Event::Readable { stream, tag },
        })
    }
}
