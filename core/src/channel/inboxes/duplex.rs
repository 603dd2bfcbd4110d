//! Chooses the stream to send on, for protocols in which both ends send on the same one.

use super::{InboxKey, Inboxes, Opener};
use crate::{ConnectionId, PeerId, Role};

/// Methods for protocols in which both ends send on the same stream.
impl<S> Inboxes<S> {
    /// Returns the stream to send on. If both ends opened one at once, that is the stream of the connection's dialer.
    ///
    /// `role` is this end's role in the connection.
    pub fn preferred(&self, peer: &PeerId, connection: ConnectionId, role: Role) -> Option<(InboxKey, &S)> {
        let openers = match role {
            Role::Dialer => [Opener::Local, Opener::Remote],
            Role::Listener => [Opener::Remote, Opener::Local],
        };
        let entries = &self.peers.get(peer)?.entries;
        openers.into_iter().find_map(|opener| {
            entries
                .iter()
                .filter(|entry| entry.connection == connection && entry.opener == opener && !entry.is_retired)
                .find_map(|entry| Some((InboxKey { number: entry.number, peer: *peer }, entry.stream.as_ref()?)))
        })
    }

    /// Records that this end has sent a whole message on a stream.
    pub fn mark_sent(&mut self, key: &InboxKey) {
        if let Some(entry) = self.entry(key) {
            entry.has_sent = true;
        }
    }

    /// Records that this end sends no more on a stream. It can still be read.
    pub fn retire(&mut self, key: &InboxKey) {
        if let Some(entry) = self.entry(key) {
            entry.is_retired = true;
        }
    }

    /// Whether the peer opened a stream on this connection that is still open or holds untaken messages.
    pub fn has_remote_stream(&self, peer: &PeerId, connection: ConnectionId) -> bool {
        self.remote_streams(peer, connection).next().is_some()
    }
}
