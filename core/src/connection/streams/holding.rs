//! Streams for whose release a graceful close waits.

use super::{Mux, Streams};
use crate::{
    connection::{Event, event::Events},
    yamux::StreamId,
};

impl Streams {
    /// Makes a graceful close wait until the stream is released.
    pub(in crate::connection) fn delay_close(&mut self, id: StreamId, events: &mut Events) {
        let Some((_, entry)) = self.held(id).filter(|(_, entry)| !entry.delays_close) else { return };
        entry.delays_close = true;
        if self.draining.is_some() {
            events.push(Event::Readable { id });
        }
    }

    /// Undoes [`delay_close`](Self::delay_close).
    pub(in crate::connection) fn allow_close(&mut self, id: StreamId) {
        let Some((_, entry)) = self.held(id) else { return };
        entry.delays_close = false;
        if let (Some(_), Mux::Quic(session)) = (&self.draining, &mut self.session) {
            // The close may have waited only for this stream.
            session.may_transmit = true;
        }
    }

    /// The streams for which a close still waits.
    pub(in crate::connection) fn delaying_close(&self) -> impl Iterator<Item = StreamId> {
        self.entries.iter().filter(|(_, entry)| entry.delays_close && !entry.released).map(|(id, _)| *id)
    }

    /// Tells their owners that the close has begun. The events bypass the arming rule, so no read withdraws them.
    pub(in crate::connection) fn announce_close(&self, events: &mut Events) {
        for id in self.delaying_close() {
            events.push(Event::Readable { id });
        }
    }
}
