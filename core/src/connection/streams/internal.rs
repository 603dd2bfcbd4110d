//! The streams of the connection itself, and streams that wait until the application handshake is done.

use alloc::vec::Vec;

use super::{Context, Entry, EntryState, Streams};
use crate::{
    connection::{RefuseReason, mux::Mux, negotiation::Negotiation},
    multistream::Progress,
    yamux::{self, StreamId},
};

impl Streams {
    /// Opens a stream for the connection itself. It has no deadline of its own.
    pub(in crate::connection) fn open_internal(
        &mut self,
        negotiation: Negotiation,
        cx: &mut Context<'_>,
    ) -> Result<StreamId, yamux::OpenError> {
        let id = self.open(negotiation, yamux::Purpose::Untracked, None, cx)?;
        if let Some(entry) = self.entries.get_mut(&id) {
            entry.internal = true;
            self.deadlines.remove(entry.deadline, id);
        }
        Ok(id)
    }

    /// Returns the connection's own stream, and its session.
    pub(in crate::connection) fn internal(&mut self, id: StreamId) -> Option<(&mut Mux, &mut Entry)> {
        let entry = self.entries.get_mut(&id).filter(|entry| entry.internal)?;
        Some((&mut self.session, entry))
    }

    /// Finishes our half of the connection's own stream. The peer must end its half within the negotiation timeout, or
    /// it could hold the stream forever.
    pub(in crate::connection) fn finish_internal(&mut self, id: StreamId, cx: &Context<'_>) {
        let Some((session, entry)) = self.internal(id) else { return };
        // If the peer has reset it, reading reports that.
        let _ = session.finish(id);
        entry.deadline = cx.negotiation_deadline();
        self.deadlines.insert(cx.negotiation_deadline(), id);
    }

    /// Resets the connection's own stream.
    pub(in crate::connection) fn reset_internal(&mut self, id: StreamId, code: u32) {
        self.session.reset(id, code);
        self.release_internal(id);
    }

    /// Releases the connection's own stream.
    pub(in crate::connection) fn release_internal(&mut self, id: StreamId) {
        self.session.release_with_limit(id, crate::yamux::MAX_DISCARDED);
        if let Some(entry) = self.entries.remove(&id) {
            self.deadlines.remove(entry.deadline, id);
        }
    }

    /// Whether the peer has opened streams that must wait for the handshake.
    pub(in crate::connection) fn has_held(&self) -> bool {
        self.entries.values().any(|entry| entry.is_waiting_for_ready())
    }

    /// Answers the streams that were held, as all protocols are served now.
    pub(in crate::connection) fn release_held(&mut self, cx: &mut Context<'_>) {
        let early = |entry: &Entry| entry.unaccepted && matches!(entry.state, EntryState::Negotiating(_));
        let ids: Vec<StreamId> = self.entries.iter().filter(|(_, entry)| early(entry)).map(|(id, _)| *id).collect();
        for id in ids {
            let Some(entry) = self.entries.get_mut(&id) else { continue };
            if entry.is_waiting_for_ready() {
                entry.deadline = cx.negotiation_deadline();
                self.deadlines.insert(entry.deadline, id);
            }
            let EntryState::Negotiating(negotiation) = &mut entry.state else { continue };
            let progress = negotiation.release(cx.served.clone());
            entry.transmit_negotiation(id, &mut self.session);
            match progress {
                Ok(Progress::Agreed(protocol)) => self.agree(id, protocol, cx),
                Ok(_) => self.drive_negotiation(id, cx),
                Err(error) => self.refuse(id, RefuseReason::Protocol(error), cx),
            }
        }
    }
}
