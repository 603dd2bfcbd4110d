//! Finds the input that an application drops unread while its sender believes that it has arrived.

use alloc::boxed::Box;

use super::{EntryState, Streams};
use crate::yamux::{Purpose, ReadError, StreamId, WriteError};

impl Streams {
    /// Whether the peer could no longer learn of a reset.
    pub(in crate::connection) fn has_sender_left(&mut self, id: StreamId) -> bool {
        self.lost || self.session.lost(id) != WriteError::Blocked
    }

    /// Notes the unread input of an inbound stream that the application releases.
    pub(super) fn check_unread(&mut self, id: StreamId) {
        let Some(entry) = self.entries.get(&id) else { return };
        if entry.purpose != Purpose::Expected || entry.is_input_excused || entry.is_of_machine || self.drops_input {
            return;
        }

        // A response says what the application has made of the input. An unfinished stream is reset, with a receipt.
        let is_sender_told = if entry.finished { entry.traffic.sent > 0 } else { !self.has_sender_left(id) };
        if is_sender_told {
            return;
        }

        let Some(entry) = self.entries.get(&id) else { return };
        let EntryState::Agreed(protocol) = &entry.state else { return };
        let input = self.session.peek(id);
        if entry.has_buffered_input || matches!(input, Ok([_, ..])) {
            *self.session.unread() = Some(Box::new(protocol.clone()));
        } else if matches!(input, Err(ReadError::Blocked)) {
            self.session.watch_input(id);
        }
    }
}
