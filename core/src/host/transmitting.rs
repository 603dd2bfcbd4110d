//! The results of writes, and output that a full socket did not take.

use alloc::boxed::Box;

use bytes::{Buf, Bytes};

use super::{Host, entry::Socket};
use crate::{ConnectionId, Instant};

impl Host {
    /// Reports that a socket has taken its last [`Transmit`](super::Transmit), except for the tail `unsent`.
    ///
    /// The socket gets no further output before this call. The host keeps a copy of the tail: when the socket is
    /// writable again, write [`unsent`](Self::unsent) and call [`handle_flushed`](Self::handle_flushed).
    ///
    /// The time until this call counts as a stall. A loop that reports only complete writes needs a buffer that its slowest
    /// peer can take within [`write_stall_timeout`](crate::connection::Config::write_stall_timeout).
    #[inline]
    pub fn handle_sent(&mut self, now: Instant, id: ConnectionId, unsent: &[u8]) {
        self.advance(now);
        match self.slots.get_mut(id) {
            Some(entry) if unsent.is_empty() && entry.socket == Socket::Writing && entry.unsent.is_none() => {
                entry.socket = Socket::Ready;
                entry.enqueue(&mut self.queue);
            }
            _ => self.handle_late_or_partial(now, id, unsent),
        }
    }

    /// Handles the result of a write that has stalled or left a tail.
    #[inline(never)]
    fn handle_late_or_partial(&mut self, now: Instant, id: ConnectionId, unsent: &[u8]) {
        let Some(entry) = self.slots.get_mut(id).filter(|entry| entry.unsent.is_none()) else { return };
        match entry.socket {
            Socket::Writing => {}
            Socket::Stalled => entry.connection.handle_transmitted(now),
            Socket::Ready | Socket::HalfClosed | Socket::Udp | Socket::Closed => return,
        }

        if unsent.is_empty() {
            entry.socket = Socket::Ready;
        } else {
            entry.socket = Socket::Writing;
            entry.unsent = Some(Box::new(Bytes::copy_from_slice(unsent)));
        }
        entry.enqueue(&mut self.queue);
    }

    /// Calls `set` if a socket's limit on unsent bytes should change. Optional, before writing a
    /// [`Transmit`](super::Transmit); see [`Connection::update_unsent_limit`](crate::Connection::update_unsent_limit).
    pub fn update_unsent_limit(&mut self, id: ConnectionId, set: impl FnOnce(u32) -> bool) {
        if let Some(entry) = self.slots.get_mut(id) {
            entry.connection.update_unsent_limit(set);
        }
    }

    /// Returns the output that a full socket has not taken yet. Empty if there is none.
    pub fn unsent(&self, id: ConnectionId) -> &[u8] {
        self.slots.get(id).and_then(|entry| entry.unsent.as_deref()).map_or(&[], |unsent| unsent)
    }

    /// Reports that a socket has taken the first `len` bytes of [`unsent`](Self::unsent). Does nothing if `len` is 0.
    ///
    /// A socket that takes nothing for [`write_stall_timeout`](crate::connection::Config::write_stall_timeout) is closed.
    pub fn handle_flushed(&mut self, now: Instant, id: ConnectionId, len: usize) {
        self.advance(now);
        let Some(entry) = self.slots.get_mut(id).filter(|_| len > 0) else { return };
        let Some(unsent) = &mut entry.unsent else { return };
        if len < unsent.len() {
            unsent.advance(len);
            entry.socket = Socket::Writing;
        } else {
            entry.socket = Socket::Ready;
            entry.unsent = None;
        }

        entry.connection.handle_transmitted(now);
        entry.enqueue(&mut self.queue);
    }
}
