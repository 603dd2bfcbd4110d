//! Connects to the next process of a peer while its old one still drains.

use crate::{
    Instant, PeerId,
    connection::codes,
    node::{
        Node,
        peers::transition::{Input, Presence},
    },
};

impl Node {
    /// Dials a connected peer that is shutting down. A failure is not reported.
    #[doc(hidden)]
    pub fn dial_successor(&mut self, now: Instant, id: PeerId) {
        self.advance(now);
        let [old] = *self.present(&id) else { return };
        if let Some(entry) = self.connections.get_mut(&old) {
            entry.awaits_successor = true;
        }

        if self.can_add_socket(&id) && self.book.dial_addrs(&id).next().is_some() {
            let _ = self.step_as(id, Presence::Leaving, Input::Connect);
            self.settle_peer(id);
        }
    }

    /// Retires the connection to a peer's old process, because another one has opened. Its calls go on.
    pub(in crate::node) fn replace_predecessor(&mut self, id: PeerId) {
        for old in self.present(&id) {
            if self.connections.get(&old).is_some_and(|entry| entry.awaits_successor) {
                self.retire_connection(old, codes::connection::SUPPLANTED);
            }
        }
    }
}
