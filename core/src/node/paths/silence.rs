//! Closes a connection that its peer has abandoned.
//!
//! A peer that dials although it is connected has usually lost the old connection, for example with its address.
//! Retiring that one is not enough: its streams would wait for `retire_timeout`, and at the end that does not decide
//! between duplicates for `settle_timeout` before that. Both ends still keep the same connection, because a peer that
//! prefers the old one is heard on it.

use alloc::boxed::Box;
use core::time::Duration;

use super::decisions::Suspect;
use crate::{
    ConnectionId, PeerId, Role,
    connection::codes,
    node::{Node, connections::entry::Entry},
};

/// Connections that open within this time are simultaneous dials, which cast no doubt on each other.
const SIMULTANEOUS: Duration = Duration::from_secs(1);
/// Minimum time for the answer. Each round trip of the new connection's handshake has been shorter, by the default
/// `upgrade_timeout`.
const MIN_SILENCE: Duration = Duration::from_secs(3);

impl Node {
    /// Probes the older connection of a peer whose connection `new` has just opened.
    pub(in crate::node) fn suspect_older(&mut self, id: PeerId, new: ConnectionId) {
        let Some(arrived) = self.connections.get(&new).filter(|entry| entry.role == Role::Listener) else { return };
        let is_older = |entry: &Entry| {
            let age = entry.since().map(|since| self.now.saturating_duration_since(since));
            // A peer that has punched a hole still uses its circuit.
            age >= Some(SIMULTANEOUS) && (arrived.is_relayed || !entry.is_relayed)
        };
        let old = self.present(&id).into_iter().find(|old| self.connections.get(old).is_some_and(is_older));
        let Some(old) = old else { return };
        let Some((probe, deadline)) = self.probe(old, MIN_SILENCE) else { return };
        if let Some(peer) = self.peers.get_mut(&id) {
            peer.suspect = Some(Box::new(Suspect { deadline, old, new, probe }));
        }
    }

    /// Closes the old connection if it has stayed silent, and the new one is still there to replace it.
    pub(in crate::node) fn expire_suspect(&mut self, id: PeerId) {
        let is_due = |suspect: &mut Box<Suspect>| suspect.deadline <= self.now;
        let Some(suspect) = self.peers.get_mut(&id).and_then(|peer| peer.suspect.take_if(is_due)) else { return };
        if self.connections.get(&suspect.old).is_some_and(|entry| !entry.has_answered(suspect.probe))
            && self.connections.get(&suspect.new).is_some_and(Entry::is_present)
        {
            self.close_connection(suspect.old, codes::connection::SUPPLANTED);
            self.settle_duplicates(id);
        }
    }
}
