//! One stream of a connection, borrowed for a few calls.

use alloc::vec::Vec;

use bytes::Bytes;

use super::{
    CloseReason, Connection, ReadError, Tracking, WriteError, codes, event::Wake, mux::Mux, phase::Phase,
    streams::EntryState,
};
use crate::{
    ProtocolId,
    yamux::{self, Outcome, Priority, StreamId},
};

/// A stream of a [`Connection`], borrowed for a few calls.
///
/// A stream has two halves: this end writes until [`finish`](Self::finish), and the peer until it finishes, too. The
/// stream lives until [`release`](Self::release), whatever the peer does.
#[derive(Debug)]
#[doc(alias = "substream")]
pub struct Stream<'c> {
    pub(super) connection: &'c mut Connection,
    pub(super) id: StreamId,
}

impl Stream<'_> {
    /// Returns the id of this stream.
    pub fn id(&self) -> StreamId {
        self.id
    }

    /// Returns the application's tag; 0 until it is [set](Self::set_tag).
    pub fn tag(&self) -> u64 {
        self.connection.streams().map_or(0, |streams| streams.tag(self.id))
    }

    /// Tags the stream, so that the application finds its own state for it without a table of ids. A
    /// [`Host`](crate::host::Host) returns the tag in events.
    pub fn set_tag(&mut self, tag: u64) {
        if let Some((_, entry)) = self.connection.any_streams().and_then(|streams| streams.held(self.id)) {
            entry.tag = tag;
        }
    }

    /// Returns the negotiated protocol; `None` until there is one.
    pub fn protocol(&self) -> Option<&ProtocolId> {
        self.connection.streams()?.protocol(self.id)
    }

    /// Copies received bytes into `out` and returns their number; 0 for a non-empty `out` is the end of the stream.
    /// Returns credit for them to the peer.
    pub fn read(&mut self, out: &mut [u8]) -> Result<usize, ReadError> {
        self.read_with(|session, id| session.read(id, out), |count| *count)
    }

    /// Takes at most `max` received bytes without copying them. Returns `None` at the end of the stream.
    pub fn read_chunk(&mut self, max: usize) -> Result<Option<Bytes>, ReadError> {
        self.read_with(|session, id| session.read_chunk(id, max), |chunk| chunk.as_ref().map_or(0, Bytes::len))
    }

    /// Works like [`read_chunk`](Self::read_chunk), but copies up to 256 KiB into one chunk. It suits a long message.
    #[doc(hidden)]
    pub fn read_joined(&mut self) -> Result<Option<Bytes>, ReadError> {
        self.read_with(|session, id| session.read_joined(id), |chunk| chunk.as_ref().map_or(0, Bytes::len))
    }

    /// Copies as much of `data` as the send quota allows, at least one byte, and returns the number of bytes.
    ///
    /// The quota does not depend on the peer's window: bytes are queued here until the peer grants credit.
    pub fn write(&mut self, data: &[u8]) -> Result<usize, WriteError> {
        self.check_closing()?;
        self.write_with(|session, id| session.write(id, data)).or_else(|error| self.discard(data.len(), error))
    }

    /// Takes as much from the front of `data` as the send quota allows, and returns the number of bytes.
    pub fn write_chunk(&mut self, data: &mut Bytes) -> Result<usize, WriteError> {
        self.check_closing()?;
        self.write_with(|session, id| session.write_chunk(id, data))
            .or_else(|error| self.discard(data.len(), error).inspect(|_| data.clear()))
    }

    /// Copies all of `data`, whatever its length, or nothing if earlier data fills the send quota.
    pub fn write_whole(&mut self, data: &[u8]) -> Result<(), WriteError> {
        self.check_closing()?;
        self.write_with(|session, id| session.write_whole(id, data))
            .or_else(|error| self.discard(data.len(), error))
            .map(drop)
    }

    /// Appends all received bytes to `out`. Returns true at the end of the stream.
    pub(crate) fn read_available(&mut self, out: &mut Vec<u8>) -> Result<bool, ReadError> {
        let end = loop {
            match self.read_chunk(usize::MAX) {
                Ok(Some(chunk)) => out.extend_from_slice(&chunk),
                Err(ReadError::Blocked) => return Ok(false),
                Ok(None) => break Ok(true),
                Err(error) => break Err(error),
            }
        };

        // An application that reads at both `Negotiated` and `Readable` would otherwise handle the end twice.
        if let Some((_, entry)) = self.connection.any_streams().and_then(|streams| streams.held(self.id))
            && entry.readable != Wake::Idle
        {
            entry.readable = Wake::Idle;
            self.connection.events.remove_readable(self.id);
        }
        end
    }

    /// Whether the peer can still send: it has neither finished its half nor reset the stream, and the connection has
    /// not ended. Received data may still be unread.
    pub fn is_receiving(&mut self) -> bool {
        let (Some(streams), None) = self.connection.streams_mut() else { return false };
        streams.held(self.id).is_some_and(|(session, _)| session.is_receiving(self.id))
    }

    /// Returns why the stream can no longer be written to, or [`Blocked`](WriteError::Blocked) while it can.
    ///
    /// After `Blocked`, [`Event::Writable`](super::Event::Writable) follows once when that changes, or earlier. Lets
    /// an application that has read everything learn of a later reset, which reads at the end of the input do not
    /// report.
    pub fn lost(&mut self) -> WriteError {
        match self.write_with(|session, id| Err(session.lost(id))) {
            Ok(_) => WriteError::Blocked,
            Err(error) => error,
        }
    }

    /// Succeeds once the stream holds no written data any more.
    ///
    /// # Errors
    /// As [`lost`](Self::lost). After `Blocked`, the event follows when the data has left, or earlier.
    pub fn flushed(&mut self) -> Result<(), WriteError> {
        self.write_with(|session, id| session.flushed(id).map(|()| 0)).map(drop)
    }

    /// Succeeds once the peer's node has all that was written, and the end if the stream is finished.
    ///
    /// Only a response shows that the peer's application has read the data.
    ///
    /// # Errors
    /// After [`Blocked`](WriteError::Blocked), [`Event::Writable`](super::Event::Writable) follows when the answer is
    /// known, or earlier. Any other error means that some data may not have arrived.
    #[doc(alias = "stopped")]
    pub fn confirmed(&mut self) -> Result<(), WriteError> {
        let result = self.connection.any_streams().map_or(Err(WriteError::Unknown), |streams| streams.confirm(self.id));
        result
            .map_err(|error| match (error, self.connection.lost()) {
                (WriteError::Unknown, Some(reason)) => WriteError::ConnectionLost(reason),
                (error, _) => error,
            })
            .inspect_err(|error| {
                if *error != WriteError::Blocked {
                    self.handle_seen_failure();
                }
            })
    }

    /// Whether the peer's node has all that was written. If that is unknown, the peer is asked.
    ///
    /// Once the stream is reset or its connection has ended, only the receipt of a Septa peer counts.
    pub fn confirm_arrival(&mut self) -> bool {
        match self.lost() {
            WriteError::Blocked | WriteError::Finished => self.confirmed().is_ok(),
            _ => self.connection.any_streams().is_some_and(|streams| streams.has_receipt(self.id)),
        }
    }

    /// Whether the peer has reset or dropped the stream, or its connection has ended. Received data may still be unread.
    ///
    /// After false, [`Event::Writable`](super::Event::Writable) follows when that changes, or earlier.
    pub fn is_cancelled(&mut self) -> bool {
        let (Some(streams), None) = self.connection.streams_mut() else { return true };
        let Some((session, entry)) = streams.held(self.id) else { return true };
        entry.is_watched = true;
        session.watch_reset(self.id)
    }

    /// Lets the peer send `len` bytes without waiting for credit, if the limits on windows and memory allow it.
    pub fn grow_window(&mut self, len: u32) {
        if let (Some(streams), None) = self.connection.streams_mut()
            && let Some((Mux::Yamux(session), _)) = streams.held(self.id)
        {
            session.grow_window(self.id, len);
        }
    }

    /// Makes a graceful close of the connection wait until the stream is released, as long as it makes progress.
    ///
    /// [`Event::Readable`](super::Event::Readable) announces the close, even if there is nothing to read.
    #[doc(hidden)]
    pub fn hold(&mut self) {
        if let Phase::Open(streams) = &mut self.connection.phase {
            streams.delay_close(self.id, &mut self.connection.events);
        }
    }

    /// Whether the stream has failed before the peer's application could see it. False if that is not certain.
    #[doc(hidden)]
    pub fn is_unhandled(&self) -> bool {
        self.connection.streams().is_some_and(|streams| streams.is_unhandled(self.id))
    }

    /// Declares who owns the stream, and who reports a loss of its data.
    #[doc(hidden)]
    pub fn set_tracking(&mut self, tracking: Tracking) {
        if let Some((session, entry)) = self.connection.any_streams().and_then(|streams| streams.held(self.id)) {
            entry.set_tracking(tracking, self.id, session);
        }
    }

    /// Sets whether no call waits on the stream.
    ///
    /// If so, it keeps a replaced connection, or a place in a full node, only while it carries data.
    ///
    /// Returns true if this end has opened the stream, and the connection needs its place. The owner then ends the stream
    /// once it is idle. [`Event::Readable`](super::Event::Readable) tells when that changes.
    #[doc(hidden)]
    pub fn set_idle(&mut self, is_idle: bool) -> bool {
        let Phase::Open(streams) = &mut self.connection.phase else { return false };
        streams.set_idle(self.id, is_idle)
    }

    /// Lifts the negotiation timeout until the stream is released, for an owner that has a timeout of its own.
    #[doc(hidden)]
    pub fn use_own_timeout(&mut self) {
        if let Some((_, entry)) = self.connection.any_streams().and_then(|streams| streams.held(self.id)) {
            entry.has_own_timeout = true;
        }
    }

    /// Undoes [`hold`](Self::hold).
    #[doc(hidden)]
    pub fn unhold(&mut self) {
        if let Phase::Open(streams) = &mut self.connection.phase {
            streams.allow_close(self.id);
        }
    }

    /// Finishes this end's half after the written data. Unless the peer runs Septa, the end is not sent before the peer
    /// has agreed on the protocol. Reading can continue.
    pub fn finish(&mut self) -> Result<(), WriteError> {
        let (streams, lost) = self.connection.streams_mut();
        if let Some(reason) = lost {
            self.handle_seen_failure();
            return Err(WriteError::ConnectionLost(reason));
        }
        let streams = streams.ok_or(WriteError::Unknown)?;
        streams.finish(self.id)
    }

    /// Aborts both halves and sends the peer an advisory code (see [`codes::stream`]).
    ///
    /// Unsent data is lost. The stream no longer exists: later calls return `Unknown`, and it emits no more events.
    /// Does nothing once the connection has ended.
    pub fn reset(&mut self, code: u32) {
        self.excuse_input();
        self.handle_seen_failure();
        self.connection.reset_stream(self.id, code);
    }

    /// Stops reading: further input is discarded and reads return `Unknown`.
    ///
    /// The stream can still be written to. Once this end has finished, before or after this call, the peer receives a
    /// reset with `code`. Does nothing once the connection has ended.
    pub fn stop(&mut self, code: u32) {
        self.excuse_input();
        if let (Some(streams), None) = self.connection.streams_mut() {
            streams.stop(self.id, code);
        }
    }

    /// Changes the stream's share of the outgoing bandwidth; see [`Priority`]. Does nothing once the connection has
    /// ended.
    pub fn set_priority(&mut self, priority: Priority) {
        if let (Some(streams), None) = self.connection.streams_mut()
            && let Some((session, _)) = streams.held(self.id)
        {
            session.set_priority(self.id, priority);
        }
    }

    /// Gives up the stream, as dropping a handle does.
    ///
    /// An unfinished stream is reset with code 0. That is a loss if this end has opened it, has written to it, and has
    /// read nothing since. For a finished stream, written data is still sent, and input is discarded until the peer
    /// finishes its half, too. If that takes too long ([`linger_timeout`](yamux::Config::linger_timeout)), the stream is
    /// reset. If either reset can cost written data, the node emits [`Undelivered`](crate::node::Event::Undelivered).
    ///
    /// If this end has sent a request of at most 4 KiB and has tried to read the response, the release cancels that
    /// response. The peer's writes fail after at most 64 KiB more. A Septa peer sees [`is_cancelled`](Self::is_cancelled)
    /// at once.
    pub fn release(self) {
        self.connection.release_stream(self.id);
    }

    fn has_unread_input(&mut self) -> bool {
        let streams = self.connection.any_streams().filter(|streams| !streams.drops_input);
        let held = streams.and_then(|streams| streams.held(self.id));
        held.is_some_and(|(session, _)| matches!(session.peek(self.id), Ok([_, ..])))
    }

    /// Whether input is unread and unreported, and its sender could no longer be told of a drop.
    #[doc(hidden)]
    pub fn has_orphaned_input(&mut self) -> bool {
        let Some(streams) = self.connection.any_streams() else { return false };
        let is_reported = streams.held(self.id).is_some_and(|(_, entry)| entry.is_input_excused);
        !is_reported && streams.has_sender_left(self.id) && self.has_unread_input()
    }

    /// Keeps the release from reporting unread input.
    #[doc(hidden)]
    pub fn excuse_input(&mut self) {
        if let Some((_, entry)) = self.connection.any_streams().and_then(|streams| streams.held(self.id)) {
            entry.is_input_excused = true;
        }
    }

    /// Makes the release count the input as unread, because a part of it is left in the buffer of a binding.
    #[doc(hidden)]
    pub fn note_buffered_input(&mut self) {
        if let Some((_, entry)) = self.connection.any_streams().and_then(|streams| streams.held(self.id)) {
            entry.has_buffered_input = true;
        }
    }

    /// Keeps the release from reporting lost output. Unlike after a reset, unread input is still reported.
    #[doc(hidden)]
    pub fn cancel_output(&mut self) {
        if let Some((_, entry)) = self.connection.any_streams().and_then(|streams| streams.held(self.id)) {
            entry.output.end(Outcome::Cancelled);
        }
    }

    /// Prepares the release by a machine, which reports for itself: resets the stream with `code`, or if it is unfinished.
    #[doc(hidden)]
    pub fn abandon(&mut self, code: Option<u32>) {
        let Some(streams) = self.connection.any_streams() else { return };
        let code = if code == Some(codes::stream::RECEIPT) { Some(streams.code_of_abandon(self.id)) } else { code };
        let Some((_, entry)) = streams.held(self.id) else { return };
        entry.is_of_machine = true;
        entry.output.is_own = false;
        if code.is_some() || !(entry.finished || entry.is_finishing()) {
            self.reset(code.unwrap_or(codes::stream::NO_ERROR));
        }
    }

    /// Puts an unused inbound QUIC stream back, so that the peer waits. It is accepted again later.
    ///
    /// Returns false, and changes nothing, over Yamux or if the stream or its connection has ended.
    #[doc(hidden)]
    #[must_use]
    pub fn defer(&mut self) -> bool {
        let Phase::Open(streams) = &mut self.connection.phase else { return false };
        streams.defer(self.id, self.connection.now, &mut self.connection.events)
    }

    /// Blocks a write that comes too late for a close. An error would make the writer reset the stream, and with it the
    /// data that the close still delivers.
    #[inline]
    fn check_closing(&mut self) -> Result<(), WriteError> {
        if let Phase::Open(streams) = &mut self.connection.phase
            && streams.blocks_writes
            && streams.held(self.id).is_some_and(|(_, entry)| !entry.delays_close)
        {
            return Err(self.lost());
        }
        Ok(())
    }

    /// Turns the error of a write into a success while a dropped download has slack.
    fn discard(&mut self, len: usize, error: WriteError) -> Result<usize, WriteError> {
        let is_reset = matches!(error, WriteError::Reset(_));
        if is_reset && self.connection.any_streams().is_some_and(|streams| streams.discard(self.id, len)) {
            Ok(len)
        } else {
            Err(error)
        }
    }

    /// Why the connection has ended, for the error of a call.
    #[cold]
    fn seen_loss(&mut self) -> Option<CloseReason> {
        self.handle_seen_failure();
        self.connection.lost()
    }

    fn handle_seen_failure(&mut self) {
        if let Some((_, entry)) = self.connection.any_streams().and_then(|streams| streams.held(self.id)) {
            entry.handle_seen_failure();
        }
    }

    #[inline]
    fn drops_input(&mut self) -> bool {
        self.connection.any_streams().is_some_and(|streams| streams.drops_input)
    }

    fn read_with<T>(
        &mut self,
        read: impl FnOnce(&mut Mux, StreamId) -> Result<T, yamux::ReadError>,
        len: impl FnOnce(&T) -> usize,
    ) -> Result<T, ReadError> {
        let is_lost = self.connection.is_lost();
        let drops_input = self.drops_input();
        let Some((session, entry)) = self.connection.any_streams().and_then(|streams| streams.held(self.id)) else {
            return Err(self.seen_loss().map_or(ReadError::Unknown, ReadError::ConnectionLost));
        };

        let outcome = match &entry.state {
            EntryState::Agreed(_) if drops_input => Err(yamux::ReadError::Blocked),
            EntryState::Agreed(_) => read(session, self.id),
            EntryState::Negotiating(_) if entry.is_stopped() => Err(yamux::ReadError::Unknown),
            EntryState::Negotiating(_) => Err(yamux::ReadError::Blocked),
            EntryState::Refused(reason) => {
                let error = ReadError::Refused(reason.clone());
                entry.handle_seen_refusal();
                return Err(error);
            }
        };
        match outcome {
            Ok(read) => {
                let len = len(&read);
                entry.traffic.count_received(len);
                entry.has_read_since_write |= len > 0;
                Ok(read)
            }
            Err(yamux::ReadError::Blocked) if is_lost => {
                Err(self.seen_loss().map_or(ReadError::Unknown, ReadError::ConnectionLost))
            }
            Err(yamux::ReadError::Blocked) => {
                entry.readable.arm();
                entry.awaits_response = entry.finished || entry.is_finishing();
                if entry.is_answer_held()
                    && let Some(streams) = self.connection.any_streams()
                {
                    streams.flush_answer(self.id);
                }
                Err(ReadError::Blocked)
            }
            Err(yamux::ReadError::Reset(code)) => {
                entry.handle_seen_reset(code);
                Err(ReadError::Reset(codes::stream::visible(code)))
            }
            Err(yamux::ReadError::ResourceLimit) => Err(ReadError::ResourceLimit),
            Err(yamux::ReadError::Unknown) => Err(ReadError::Unknown),
        }
    }

    fn write_with(
        &mut self,
        write: impl FnOnce(&mut Mux, StreamId) -> Result<usize, yamux::WriteError>,
    ) -> Result<usize, WriteError> {
        if self.connection.is_lost() {
            return Err(self.seen_loss().map_or(WriteError::Unknown, WriteError::ConnectionLost));
        }
        let streams = self.connection.any_streams().ok_or(WriteError::Unknown)?;
        let (session, entry) = streams.held(self.id).ok_or(WriteError::Unknown)?;
        if let EntryState::Refused(reason) = &entry.state {
            let error = WriteError::Refused(reason.clone());
            entry.handle_seen_refusal();
            return Err(error);
        }
        if entry.is_finishing() {
            return Err(WriteError::Finished);
        }
        if !entry.is_writable_state() {
            entry.writable.arm();
            return Err(WriteError::Blocked);
        }
        match write(session, self.id) {
            Ok(0) => Ok(0),
            Ok(count) => {
                entry.traffic.count_sent(count);
                entry.has_read_since_write = false;
                streams.answered(self.id);
                Ok(count)
            }
            Err(yamux::WriteError::Blocked) => {
                entry.writable.arm();
                Err(WriteError::Blocked)
            }
            Err(error) => Err(entry.handle_write_error(error)),
        }
    }
}
