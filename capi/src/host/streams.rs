//! Streams by handle. A handle is valid until the program closes it, even after its connection has gone.

use septa_core::{
    connection::{Stream, Tracking, codes},
    host::StreamId,
    opener::OpenId,
};

use super::{HAS_MACHINES, Host, Running};
use crate::{Error, ErrorKind, Result, address::parse, parse_peer};

/// A stream that the program has not closed.
pub(super) struct Held {
    /// `None` until it is open, and once the program has reset it.
    pub(super) id: Option<StreamId>,
    /// Set while the opener works on it.
    pub(super) call: Option<OpenId>,
    pub(super) user: u64,
    pub(super) reset_code: Option<u32>,
}

impl Host {
    /// Opens a stream to a connected peer and returns its handle. Events about it return `user`.
    ///
    /// If it is [`Blocked`](ErrorKind::Blocked), try again at the peer's [`OpenUnblocked`](crate::Event::OpenUnblocked)
    /// or [`Closed`](crate::Event::Closed).
    pub fn open(&mut self, now: u64, peer: &str, protocol: &str, user: u64) -> Result<u64> {
        let (running, now) = self.at(now)?;
        let (peer, protocol) = (parse_peer(peer)?, parse(protocol, "a protocol")?);
        running.check_room()?;
        let id = running.core.open(now, &peer, &[protocol])?;
        Ok(running.hold(id, user))
    }

    /// Sets the value that events about a stream return, or those about a channel, a topic or a request.
    pub fn set_user(&mut self, stream: u64, user: u64) -> Result<()> {
        match self.running()?.mailboxes.find_handle(stream) {
            Some(mailbox) => mailbox.user = user,
            None => self.held(stream)?.user = user,
        }
        Ok(())
    }

    /// Copies received bytes into `buffer`, which must not be empty. Returns their number, or 0 at the end.
    #[inline]
    pub fn read(&mut self, stream: u64, buffer: &mut [u8]) -> Result<usize> {
        if buffer.is_empty() {
            return Err(ErrorKind::Invalid.because("a read of 0 bytes would look like the end"));
        }
        self.with_stream(stream, |mut stream| Ok(stream.read(buffer)?))
    }

    /// Copies as much of `data` as the send quota allows, and returns the number of bytes.
    #[inline]
    pub fn write(&mut self, stream: u64, data: &[u8]) -> Result<usize> {
        self.with_stream(stream, |mut stream| Ok(stream.write(data)?))
    }

    /// Ends this node's half of a stream after the written data.
    pub fn finish(&mut self, stream: u64) -> Result<()> {
        self.with_stream(stream, |mut stream| Ok(stream.finish()?))
    }

    /// Succeeds once the peer's node has all written data, and the end if the stream is finished.
    ///
    /// If it is [`Blocked`](ErrorKind::Blocked), try again at [`Writable`](crate::Event::Writable).
    pub fn confirmed(&mut self, stream: u64) -> Result<()> {
        self.with_stream(stream, |mut stream| Ok(stream.confirmed()?))
    }

    /// Returns whether the peer has reset or dropped the stream, or its connection has ended.
    ///
    /// After false, [`Writable`](crate::Event::Writable) follows when that changes, or earlier.
    pub fn is_cancelled(&mut self, stream: u64) -> Result<bool> {
        match self.with_stream(stream, |mut stream| Ok(stream.is_cancelled())) {
            Err(error) if matches!(error.kind(), ErrorKind::Lost | ErrorKind::Ended) => Ok(true),
            result => result,
        }
    }

    /// Aborts both halves of a stream. The handle must still be [closed](Self::close).
    pub fn reset(&mut self, stream: u64, code: u32) -> Result<()> {
        self.running()?.cancel_opening(stream);
        if let Some(id) = self.held(stream)?.id.take() {
            self.running()?.abort(id, code);
        }
        Ok(())
    }

    /// Returns the peer's code, once a call or an event has reported that it reset the stream.
    pub fn reset_code(&mut self, stream: u64) -> Result<u32> {
        self.held(stream)?.reset_code.ok_or_else(|| ErrorKind::State.because("no reset of the stream was reported"))
    }

    /// Gives up a stream, which no later event names. It is reset unless it was [finished](Self::finish).
    ///
    /// It also leaves a topic, cancels a request of this node, and refuses that of a peer.
    pub fn close(&mut self, stream: u64) -> Result<()> {
        let running = self.running()?;
        running.cancel_opening(stream);
        let Some(held) = running.streams.remove(&stream) else {
            return if HAS_MACHINES { running.close_mailbox(stream) } else { Err(unknown()) };
        };
        if let Some(stream) = held.id.and_then(|id| running.core.stream(id)) {
            stream.release();
        }
        Ok(())
    }

    /// Gives up the handle of an unused inbound QUIC stream, which is accepted again later. False if it cannot wait.
    pub fn defer(&mut self, stream: u64) -> Result<bool> {
        let is_deferred = self.with_stream(stream, |mut stream| Ok(stream.defer())).unwrap_or(false);
        if is_deferred {
            self.running()?.streams.remove(&stream);
        }
        Ok(is_deferred)
    }

    /// Keeps a graceful shutdown from waiting for a stream, because its handler waits for that shutdown.
    pub fn excuse(&mut self, stream: u64) -> Result<()> {
        self.with_stream(stream, |mut stream| {
            stream.set_tracking(Tracking::Reported);
            Ok(())
        })
    }

    fn held(&mut self, stream: u64) -> Result<&mut Held> {
        self.running()?.streams.get_mut(&stream).ok_or_else(unknown)
    }

    /// Lends the core's stream, for a binding that saves a copy with its `read_chunk` or `write_chunk`.
    ///
    /// Its tag, reset and release belong to this layer.
    #[inline]
    pub fn with_stream<T>(&mut self, stream: u64, f: impl FnOnce(Stream<'_>) -> Result<T>) -> Result<T> {
        let running = self.running()?;
        let held = running.streams.get_mut(&stream).ok_or_else(unknown)?;
        let without_stream = if held.call.is_some() { ErrorKind::Blocked } else { ErrorKind::Ended };
        let stream = running.core.stream(held.id.ok_or(without_stream)?).ok_or(ErrorKind::Lost)?;
        f(stream).inspect_err(|error| held.reset_code = held.reset_code.or(error.reset_code()))
    }
}

impl Running {
    /// Returns a handle for a peer's stream, or defers or resets the stream if there is no room.
    pub(super) fn accept(&mut self, id: StreamId) -> Option<u64> {
        if self.has_room() {
            return Some(self.hold(id, 0));
        }
        if !self.core.stream(id)?.defer() {
            self.abort(id, codes::stream::RESOURCE_LIMIT);
        }
        None
    }

    pub(super) fn check_room(&self) -> Result<()> {
        if !self.has_room() {
            return Err(no_room());
        }
        Ok(())
    }

    pub(super) fn has_room(&self) -> bool {
        // Calls that wait their turn hold no stream yet, and must not lock out the peers' streams.
        self.streams.len().saturating_sub(self.opening_count()) < self.max_held_streams
    }

    fn hold(&mut self, id: StreamId, user: u64) -> u64 {
        let handle = self.new_handle();
        if let Some(mut stream) = self.core.stream(id) {
            stream.set_tag(handle);
        }
        self.streams.insert(handle, Held { id: Some(id), call: None, user, reset_code: None });
        handle
    }

    fn abort(&mut self, id: StreamId, code: u32) {
        if let Some(mut stream) = self.core.stream(id) {
            stream.reset(code);
            // A closed connection ignores the reset, and would keep the unread data.
            stream.release();
        }
    }
}

fn unknown() -> Error {
    ErrorKind::Unknown.because("there is no such stream; it may have been closed")
}

pub(super) fn no_room() -> Error {
    ErrorKind::Limit.because("max_held_streams is reached; close streams that have ended")
}
