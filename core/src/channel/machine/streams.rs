//! The streams of a channel: accepts them, reads them, and gives each up once it is neither read nor sent on.

use alloc::{
    collections::{BTreeMap, BTreeSet},
    vec,
};
use core::{mem, task::Poll};

use bytes::Bytes;

use super::setup::{Mode, Setup};
use crate::{
    ConnectionId, PeerId,
    channel::inboxes::{AddError, InboxKey, Inboxes, Opener, Readers, Stopped},
    connection::codes::stream::{NO_ERROR, PROTOCOL_VIOLATION, RESOURCE_LIMIT},
    machine::{Failure, Io, MAX_CHUNK, UniqueQueue},
    stream_id::StreamId,
};

/// Chunks that are read from a stream in one turn. Then the others get theirs, however fast the peer is.
const CHUNKS_PER_TURN: usize = 16;
/// Size of a full block of a stream, in bytes.
const BLOCK_LEN: usize = 16 * 1024;

/// Bounded by the limits of [`Inboxes`], and by one stream for each peer with a queue.
pub(super) struct Streams {
    table: BTreeMap<StreamId, Entry>,
    /// The streams that are read.
    by_peer: BTreeSet<(PeerId, StreamId)>,
    pub(super) inboxes: Inboxes<StreamId>,
    pub(super) readers: Wakes,
}

struct Entry {
    peer: PeerId,
    /// `None` if the stream is not read, or no longer.
    inbox: Option<InboxKey>,
    is_sent_on: bool,
    /// The peer has finished its half, and all of it was read.
    is_at_end: bool,
    /// The channel is closed and still sends on the stream. A peer that does the same waits until its input is read.
    is_discarding: bool,
    /// The last chunk was a full block.
    is_busy: bool,
}

/// What [`Inboxes`] asks and tells about streams. It answers without the transport, which the application lacks.
#[derive(Default)]
pub(super) struct Wakes {
    /// Streams that are read, and whose peer was seen to have ended its half.
    ended: BTreeSet<StreamId>,
    pub(super) due: UniqueQueue<StreamId>,
    pub(super) is_readable: bool,
}

impl Readers<StreamId> for Wakes {
    fn is_receiving(&self, stream: &StreamId) -> bool {
        !self.ended.contains(stream)
    }

    fn wake_reader(&mut self, stream: &mut StreamId) {
        self.due.push(*stream);
    }

    fn wake_receivers(&mut self) {
        self.is_readable = true;
    }
}

/// How a stream ended for its reader.
#[derive(Clone, Copy, PartialEq, Eq)]
enum End {
    Finished,
    Disconnected,
    /// The peer reset it.
    Reset,
    /// The channel was closed.
    Closed,
    Violation,
}

impl From<Stopped> for End {
    fn from(stopped: Stopped) -> Self {
        match stopped {
            Stopped::Closed => Self::Closed,
            Stopped::Violation => Self::Violation,
        }
    }
}

/// A stream that is no longer read.
pub(super) struct ReadEnd {
    pub(super) peer: PeerId,
    /// This end had opened it and sent on it, and the peer reset it without sending a message.
    pub(super) was_reset_unanswered: bool,
}

impl Streams {
    pub(super) fn new(setup: &Setup) -> Self {
        let (table, by_peer, readers) = Default::default();
        Self { table, by_peer, inboxes: Inboxes::new(&setup.wire, setup.options.limits()), readers }
    }

    pub(super) fn is_empty(&self) -> bool {
        self.table.is_empty()
    }

    /// False once the reader has reset the stream.
    pub(super) fn holds(&self, stream: StreamId) -> bool {
        self.table.contains_key(&stream)
    }

    /// Schedules a turn for the reader of a stream. Returns its peer, and whether this end sends on it.
    pub(super) fn handle_ready(&mut self, stream: StreamId) -> Option<(PeerId, bool)> {
        let entry = self.table.get(&stream)?;
        if entry.inbox.is_some() || entry.is_discarding {
            self.readers.due.push(stream);
        }
        Some((entry.peer, entry.is_sent_on))
    }

    /// Starts reading a stream that a peer opened. False if it was reset instead.
    pub(super) fn accept(&mut self, io: &mut Io<'_>, setup: &Setup, peer: PeerId, stream: StreamId) -> bool {
        let code = match self.begin_reading(io, peer, stream, Opener::Remote) {
            Ok(_) => {
                io.transport.set_priority(stream, setup.options.config.priority);
                if setup.mode == Mode::Named {
                    // This end sends nothing on the stream. Finishing tells the peer that messages are accepted.
                    io.transport.finish(stream);
                }
                return true;
            }
            Err(AddError::Closed) => NO_ERROR,
            Err(AddError::Duplicate) => PROTOCOL_VIOLATION,
            Err(AddError::Full) => RESOURCE_LIMIT,
        };
        io.transport.release(stream, Some(code));
        false
    }

    pub(super) fn begin_reading(
        &mut self,
        io: &mut Io<'_>,
        peer: PeerId,
        stream: StreamId,
        opener: Opener,
    ) -> Result<InboxKey, AddError> {
        self.note_ends(io, peer, stream);
        let key = self.inboxes.add(peer, stream.connection, opener, stream, &self.readers)?;
        self.entry(peer, stream).inbox = Some(key);
        self.by_peer.insert((peer, stream));
        self.readers.due.push(stream);
        Ok(key)
    }

    pub(super) fn begin_sending(&mut self, peer: PeerId, stream: StreamId) {
        self.entry(peer, stream).is_sent_on = true;
    }

    /// Ends this end's half of a stream. Unless it is to be finished, a stream that is not read is reset.
    pub(super) fn end_sending(&mut self, io: &mut Io<'_>, stream: StreamId, finishes: bool) {
        let Some(entry) = self.table.get_mut(&stream) else { return };
        entry.is_sent_on = false;
        if finishes {
            io.transport.finish(stream);
        }
        match &entry.inbox {
            Some(key) => self.inboxes.retire(key),
            None => self.release(io, stream, None),
        }
    }

    /// Whether the peer has finished its half of a stream, and all of it was read.
    pub(super) fn is_at_end(&self, stream: StreamId) -> bool {
        self.table.get(&stream).is_some_and(|entry| entry.is_at_end)
    }

    /// Gives the reader of a stream one turn.
    pub(super) fn read(&mut self, io: &mut Io<'_>, setup: &Setup, stream: StreamId) -> Option<ReadEnd> {
        let entry = self.table.get(&stream)?;
        if entry.is_discarding && matches!(io.transport.poll_read(stream, MAX_CHUNK), Poll::Ready(Ok(_))) {
            self.readers.due.push(stream);
        }
        let key = entry.inbox?;
        for _ in 0..CHUNKS_PER_TURN {
            match self.read_chunk(io, &key, stream) {
                Ok(true) => {}
                Ok(false) => return None,
                Err(end) => return self.end_reading(io, setup, stream, end),
            }
        }
        self.readers.due.push(stream);
        None
    }

    /// Gives up every stream. What the streams have taken is still sent.
    pub(super) fn release_all(&mut self, io: &mut Io<'_>) {
        for (stream, entry) in mem::take(&mut self.table) {
            if entry.is_sent_on {
                io.transport.finish(stream);
            }
            io.transport.release(stream, None);
        }
    }

    /// False if the stream has no data or its inbox has no room.
    fn read_chunk(&mut self, io: &mut Io<'_>, key: &InboxKey, stream: StreamId) -> Result<bool, End> {
        if !self.inboxes.poll_read(key, &mut self.readers)?.wants_input {
            return Ok(false);
        }
        let Poll::Ready(read) = self.table.get_mut(&stream).ok_or(End::Closed)?.poll_chunk(io, stream) else {
            return Ok(false);
        };
        match read {
            Ok(mut chunk) => {
                // After the read: the end of an earlier stream arrives before the data of a later one.
                self.note_ends(io, key.peer(), stream);
                self.inboxes.handle_chunk(key, &mut chunk, &mut self.readers)?;
                Ok(true)
            }
            Err(Failure::Closed) => {
                self.inboxes.handle_eof(key, &mut self.readers)?;
                Err(End::Finished)
            }
            Err(Failure::Reset) => Err(End::Reset),
            Err(_) => Err(End::Disconnected),
        }
    }

    /// Looks up which of a peer's other streams it has ended. Their messages come first.
    fn note_ends(&mut self, io: &mut Io<'_>, peer: PeerId, except: StreamId) {
        let is_of_peer = |(other, _): &&(PeerId, StreamId)| *other == peer;
        let before = self.by_peer.range(..(peer, except)).rev().take_while(is_of_peer);
        let after = self.by_peer.range((peer, except)..).take_while(is_of_peer);
        for (_, stream) in before.chain(after).filter(|(_, stream)| *stream != except) {
            if !io.transport.is_receiving(*stream) {
                self.readers.ended.insert(*stream);
            }
        }
    }

    fn end_reading(&mut self, io: &mut Io<'_>, setup: &Setup, stream: StreamId, end: End) -> Option<ReadEnd> {
        let entry = self.table.get_mut(&stream)?;
        let (key, peer, is_sent_on) = (entry.inbox.take()?, entry.peer, entry.is_sent_on);
        (entry.is_at_end, entry.is_discarding) = (end == End::Finished, end == End::Closed);
        let ended = self.inboxes.end(&key, &mut self.readers);
        self.readers.ended.remove(&stream);
        self.by_peer.remove(&(peer, stream));
        match end {
            End::Violation => self.release(io, stream, Some(PROTOCOL_VIOLATION)),
            End::Closed if is_sent_on => self.readers.due.push(stream),
            _ if is_sent_on => {}
            // Tells the peer at once that its messages are no longer accepted.
            End::Closed => self.release(io, stream, Some(NO_ERROR)),
            End::Finished | End::Disconnected | End::Reset => {
                io.transport.finish(stream);
                self.release(io, stream, None);
            }
        }
        if ended.was_too_long {
            report_too_long(io, setup, (peer, stream.connection));
        }
        Some(ReadEnd { peer, was_reset_unanswered: end == End::Reset && ended.was_unanswered })
    }

    fn release(&mut self, io: &mut Io<'_>, stream: StreamId, reset: Option<u32>) {
        self.table.remove(&stream);
        io.transport.release(stream, reset);
    }

    fn entry(&mut self, peer: PeerId, stream: StreamId) -> &mut Entry {
        let new =
            Entry { peer, inbox: None, is_sent_on: false, is_at_end: false, is_discarding: false, is_busy: false };
        self.table.entry(stream).or_insert(new)
    }
}

pub(super) fn report_too_long(io: &mut Io<'_>, setup: &Setup, from: (PeerId, ConnectionId)) {
    io.report_too_long(from, &setup.protocol, setup.options.config.max_message_len);
}

impl Entry {
    /// Takes the next block of the stream, or copies it if the stream is busy.
    ///
    /// A copied block is used again for the next input. Taking a whole window of blocks and freeing them costs more:
    /// the allocator returns their pages to the system, and then faults them in again.
    fn poll_chunk(&mut self, io: &mut Io<'_>, stream: StreamId) -> Poll<Result<Bytes, Failure>> {
        let chunk = if self.is_busy {
            let mut chunk = vec![0; BLOCK_LEN];
            io.transport.poll_read_into(stream, &mut chunk).map_ok(|len| {
                chunk.truncate(len);
                chunk.into_boxed_slice().into()
            })
        } else {
            io.transport.poll_read(stream, MAX_CHUNK)
        };
        self.is_busy = matches!(&chunk, Poll::Ready(Ok(chunk)) if chunk.len() >= BLOCK_LEN);
        chunk
    }
}
