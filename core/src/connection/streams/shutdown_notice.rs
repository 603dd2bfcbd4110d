//! Tells a Septa peer that this node has begun to shut down, so that the peer can prefer the node's next process.
//!
//! The notice is a stream that only proposes [`SHUTDOWN_NOTICE`]. Neither end waits for the other.

use super::{Context, Streams};
use crate::{
    connection::negotiation::{Negotiation, SHUTDOWN_NOTICE},
    multistream::Dialer,
    yamux::StreamId,
};

impl Streams {
    /// Sends the notice, unless no stream can be opened. The node repeats it.
    #[cold]
    pub(in crate::connection) fn send_shutdown_notice(&mut self, cx: &mut Context<'_>) {
        if !self.is_septa || self.draining.is_some() {
            return;
        }
        if let Ok(id) = self.open_internal(Negotiation::Dialer(Dialer::optimistic(SHUTDOWN_NOTICE)), cx) {
            self.end_shutdown_notice(id);
        }
    }

    #[cold]
    pub(super) fn handle_shutdown_notice(&mut self, id: StreamId) {
        self.has_new_notice |= !self.is_peer_shutting_down;
        self.is_peer_shutting_down = true;
        self.end_shutdown_notice(id);
    }

    fn end_shutdown_notice(&mut self, id: StreamId) {
        // This fails only after a reset.
        let _ = self.session.finish(id);
        self.release_internal(id);
    }
}
