//! The streams of a channel: accepts them, reads them, and gives each up once it is neither read nor sent on.

mod receipts;

use alloc::vec;
use core::{mem, task::Poll};

use bytes::Bytes;

use self::receipts::Receipts;
use super::{
    sessions::Sessions,
    setup::{Mode, Setup},
};
use crate::{
    ConnectionId, Instant, PeerId,
    channel::inboxes::{AddError, InboxKey, Inboxes, Opener, Readers, Stopped},
    collections::{OrdMap, OrdSet},
    connection::{
        Tracking,
        codes::stream::{GATED, NO_ERROR, PROTOCOL_VIOLATION, RECEIPT, RESOURCE_LIMIT},
    },
    machine::{Deadlines, Failure, Io, MAX_CHUNK, UniqueQueue},
    node::{MessageCounts, Node},
    stream_id::StreamId,
};

/// Chunks that are read from a stream in one turn. Then the others get theirs, however fast the peer is.
const CHUNKS_PER_TURN: usize = 16;
/// Size of a full block of a stream, in bytes.
const BLOCK_LEN: usize = 16 * 1024;
/// Maximum number of bytes that a closing channel takes from one stream: the largest default window. Stops a peer that
/// goes on sending from delaying the close.
const MAX_ABSORBED: usize = 32 * 1024 * 1024;

/// Bounded by the limits of [`Inboxes`], and by one stream for each peer with a queue.
pub(super) struct Streams {
    table: OrdMap<StreamId, Entry>,
    /// The streams that are read.
    by_peer: OrdSet<(PeerId, StreamId)>,
    pub(super) inboxes: Inboxes<StreamId>,
    pub(super) readers: Wakes,
    sessions: Sessions,
    /// The inbound streams with acknowledgements. One that is no longer read stays until its messages were taken.
    receipts: OrdMap<StreamId, Receipts>,
    /// When the receipts that are held back are due.
    delayed: Deadlines<StreamId>,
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
    /// The peer is banned, and its messages were dropped.
    is_banned: bool,
    /// The received messages that are in the totals of the peer.
    counted: u64,
}

/// What [`Inboxes`] asks and tells about streams. It answers without the transport, which the application lacks.
#[derive(Default)]
pub(super) struct Wakes {
    /// Streams that are read, and whose peer was seen to have ended its half.
    ended: OrdSet<StreamId>,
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
    /// Its session continues on another stream.
    Replaced,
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
        Self {
            table: OrdMap::new(),
            by_peer: OrdSet::new(),
            inboxes: Inboxes::new(&setup.wire, setup.options.limits()),
            readers: Wakes::default(),
            sessions: Sessions::default(),
            receipts: OrdMap::new(),
            delayed: Deadlines::default(),
        }
    }

    /// Applies the limits of a bounded heap, before the first stream.
    pub(super) fn bound(&mut self, setup: &Setup) {
        self.inboxes.bound(&setup.wire, setup.options.limits());
        self.sessions.max_idle = Some(setup.options.max_peers.saturating_mul(2));
    }

    /// Whether a stream needs a turn now.
    #[inline]
    pub(super) fn is_due(&self) -> bool {
        self.readers.due.len() > 0 || self.inboxes.has_taken()
    }

    #[inline]
    pub(super) fn poll_timeout(&self) -> Option<Instant> {
        self.delayed.next()
    }

    /// Accepts no more streams. The next round takes what has arrived on the others, and stops reading them.
    pub(super) fn close(&mut self) {
        self.inboxes.close(&mut self.readers);
        for stream in self.receipts.keys() {
            self.readers.due.push(*stream);
        }
    }

    /// Drops the untaken messages of banned peers without acknowledging them. The next round resets their streams.
    pub(super) fn drop_banned(&mut self, node: &Node) {
        for entry in self.table.values_mut() {
            entry.is_banned |= node.is_banned(&entry.peer);
        }
        for key in self.inboxes.keys_of(|peer| node.is_banned(peer)) {
            self.forget_session(&key);
            self.inboxes.reject(&key, false, &mut self.readers);
        }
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
        if entry.inbox.is_some() || entry.is_discarding || self.receipts.contains_key(&stream) {
            self.readers.due.push(stream);
        }
        Some((entry.peer, entry.is_sent_on))
    }

    /// Starts reading a stream that a peer opened. False if it was deferred or reset instead.
    pub(super) fn accept(&mut self, io: &mut Io<'_>, setup: &Setup, peer: PeerId, stream: StreamId) -> bool {
        let code = match self.begin_reading(io, peer, stream, Opener::Remote) {
            Ok(inbox) => {
                io.transport.set_idle(stream, true);
                io.transport.set_priority(stream, setup.options.config.priority);
                if matches!(io.transport.poll_protocol(stream), Poll::Ready(Ok(agreed)) if setup.is_acknowledged(&agreed))
                {
                    // The sender repeats or reports what is lost in either direction.
                    io.transport.set_tracking(stream, Tracking::Untracked);
                    self.offer_session(io, inbox, stream);
                } else if setup.mode == Mode::Named {
                    // This end sends nothing on the stream. Finishing tells the peer that messages are accepted.
                    io.transport.finish(stream);
                }
                return true;
            }
            Err(AddError::Closed) => NO_ERROR,
            // Its sender has sent no message yet. It reports this cause, and tries again.
            Err(AddError::Full) if setup.mode == Mode::Named => RESOURCE_LIMIT,
            // Over QUIC, a duplicate is no violation: a stream can overtake the end of the previous one.
            Err(_) if io.transport.defer(stream) => return false,
            Err(AddError::Duplicate) => PROTOCOL_VIOLATION,
            Err(AddError::Full) => RESOURCE_LIMIT,
        };
        io.transport.release(stream, Some(code));
        false
    }

    /// Reads a stream that this end has opened, and on which both ends send. A closed channel discards its input.
    pub(super) fn begin_sharing(
        &mut self,
        io: &mut Io<'_>,
        peer: PeerId,
        stream: StreamId,
    ) -> Result<Option<InboxKey>, AddError> {
        if !self.inboxes.is_closed() {
            return self.begin_reading(io, peer, stream, Opener::Local).map(Some);
        }
        self.entry(peer, stream).is_discarding = true;
        self.readers.due.push(stream);
        Ok(None)
    }

    fn begin_reading(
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
        // Before, because new messages would hide that the application has caught up.
        self.acknowledge(io, stream);
        let end = self.read_messages(io, setup, stream);
        self.count_received(io, stream);
        self.acknowledge(io, stream);
        end
    }

    /// Adds the new messages of a stream to the totals of its peer.
    fn count_received(&mut self, io: &mut Io<'_>, stream: StreamId) {
        let Some(entry) = self.table.get_mut(&stream) else { return };
        let Some(stats) = entry.inbox.and_then(|key| self.inboxes.stream_stats(&key)) else { return };
        let before = mem::replace(&mut entry.counted, stats.received_messages);
        io.count_messages(&entry.peer, stream, MessageCounts::received(entry.counted.saturating_sub(before)));
    }

    fn read_messages(&mut self, io: &mut Io<'_>, setup: &Setup, stream: StreamId) -> Option<ReadEnd> {
        let entry = self.table.get(&stream)?;
        if entry.is_discarding && matches!(io.transport.poll_read(stream, MAX_CHUNK), Poll::Ready(Ok(_))) {
            self.readers.due.push(stream);
        }
        let key = entry.inbox?;
        if self.has_lost_session(stream) {
            return self.end_reading(io, setup, stream, End::Violation);
        }
        match self.read_greeting(io, setup, key, stream) {
            Ok(true) => {}
            Ok(false) => return None,
            Err(end) => return self.end_reading(io, setup, stream, end),
        }
        // A bounded channel has no room for that. Its last receipt tells the sender what has arrived.
        if self.inboxes.is_closed() && !setup.is_bounded {
            self.absorb(io, &key, stream);
        }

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

    /// Moves all that has arrived on a stream into its inbox, where it can be taken after the connection has gone.
    fn absorb(&mut self, io: &mut Io<'_>, key: &InboxKey, stream: StreamId) {
        let mut room = MAX_ABSORBED;
        let mut chunk = Bytes::new();
        while self.inboxes.absorb(key, chunk) && room > 0 {
            let Poll::Ready(Ok(next)) = io.transport.poll_read(stream, MAX_CHUNK) else { break };
            room = room.saturating_sub(next.len());
            chunk = next;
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
        self.count_received(io, stream);
        let entry = self.table.get_mut(&stream)?;
        let key = entry.inbox.take()?;
        let peer = entry.peer;
        let is_sent_on = entry.is_sent_on;
        entry.is_at_end = end == End::Finished;
        entry.is_discarding = end == End::Closed;

        let session = self.receipts.get(&stream).map(|receipts| receipts.session);
        if let Some(session) = &session {
            self.sessions.seal(session, &mut self.inboxes);
        }

        let ended = self.inboxes.end(&key, &mut self.readers);
        self.readers.ended.remove(&stream);
        self.by_peer.remove(&(peer, stream));

        match end {
            End::Violation => self.release(io, stream, Some(PROTOCOL_VIOLATION)),
            End::Replaced => {}
            // The last receipt ends the stream.
            End::Finished | End::Closed if session.is_some() => {}
            End::Disconnected | End::Reset if session.is_some() => self.release(io, stream, Some(NO_ERROR)),
            End::Closed if is_sent_on => self.readers.due.push(stream),
            _ if is_sent_on => {}
            // Without a receipt, the peer would report all messages of the stream as in doubt.
            End::Closed if ended.is_taken && io.transport.poll_read(stream, 1).is_pending() => {
                self.release(io, stream, Some(RECEIPT));
            }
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
        // The code of a violation would make the sender blame its messages.
        let is_banned = self.table.remove(&stream).is_some_and(|entry| entry.is_banned);
        let reset = reset.map(|code| if is_banned { GATED } else { code });
        if let Some(receipts) = self.receipts.remove(&stream) {
            self.sessions.detach(receipts.session);
            self.delayed.stop(stream);
        }
        io.transport.release(stream, reset);
    }

    fn entry(&mut self, peer: PeerId, stream: StreamId) -> &mut Entry {
        let new = Entry {
            peer,
            inbox: None,
            is_sent_on: false,
            is_at_end: false,
            is_discarding: false,
            is_busy: false,
            is_banned: false,
            counted: 0,
        };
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
