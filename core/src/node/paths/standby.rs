//! Takes back a retiring connection that turns out to be needed.
//!
//! A peer cannot see a retirement. While a stream keeps the connection open, the peer believes that it is connected, and
//! does not dial again. This node may have no address of it. That happens in two ways:
//!
//! * The network has only paused, so the peer keeps this connection and retires the other one.
//! * The peer has run twice with one key, and the process with the other connection has ended or is shutting down.

use core::time::Duration;

use crate::{
    ConnectionId, PeerId,
    connection::codes,
    link::ConnectionMessage,
    node::{
        Node,
        connections::entry::{Entry, Phase, Standby},
        peers::transition::Input,
    },
};

impl Node {
    /// Retires a connection that the peer prefers, because it has not answered a probe in time.
    pub(super) fn retire_until_answered(&mut self, id: ConnectionId, probe: u32) {
        self.retire_to_standby(id, Standby { probe, is_preferred: true });
    }

    /// Retires a connection in favour of another one, and asks it for a sign of life.
    pub(super) fn retire_duplicate(&mut self, id: ConnectionId) {
        if let Some((probe, _)) = self.probe(id, Duration::ZERO) {
            self.retire_to_standby(id, Standby { probe, is_preferred: false });
        }
    }

    fn retire_to_standby(&mut self, id: ConnectionId, standby: Standby) {
        // A restricted circuit would only keep the node from dialing.
        let phase = self.connections.get(&id).filter(|entry| !entry.is_restricted).map(|entry| entry.phase);
        self.retire_connection(id, codes::connection::SUPPLANTED);
        // A connection that is not ready closes at once.
        if let Some(Phase::Open { since, is_ready: true }) = phase {
            self.connections.set_phase(id, Phase::Retiring { since, standby: Some(standby) });
        }
    }

    /// Takes back a connection that has just reported, if the peer prefers it or has no other.
    pub(in crate::node) fn reinstate_if_answered(&mut self, peer: PeerId, id: ConnectionId) {
        let Some(standby) = self.connections.get(&id).and_then(Entry::live_standby) else { return };
        if self.present(&peer).is_empty() {
            // The peer already counts as lost.
            self.reinstate(id);
            if let Some(known) = self.peers.get_mut(&peer) {
                known.is_lost = false;
            }
            let _ = self.step(peer, Input::Opened);
            self.start_queued_dials();
        } else if standby.is_preferred {
            self.reinstate(id);
        }
    }

    /// Takes back the newest connection that has answered, if the peer's last open one has ended.
    pub(in crate::node) fn reinstate_standby(&mut self, peer: PeerId) {
        let Some(known) = self.peers.get(&peer).filter(|_| self.present(&peer).is_empty()) else { return };
        let is_live = |id: &&ConnectionId| self.connections.get(id).and_then(Entry::live_standby).is_some();
        if let Some(&id) = known.connections.iter().rfind(is_live) {
            self.reinstate(id);
        }
    }

    /// Makes the retirement of a peer's circuits final, so that a redial follows the failure of its direct path.
    ///
    /// The peer may still use that path. A new connection tells it to stop, and the return of a circuit would not.
    pub(in crate::node) fn end_standby_of_circuits(&mut self, peer: PeerId) {
        for id in self.peers.get(&peer).map(|known| known.connections.clone()).unwrap_or_default() {
            let phase = self.connections.get(&id).filter(|entry| entry.is_relayed).map(|entry| entry.phase);
            if let Some(Phase::Retiring { since, .. }) = phase {
                self.connections.set_phase(id, Phase::Retiring { since, standby: None });
            }
        }
    }

    /// Ends the retirement of a connection. Does nothing to any other.
    pub(super) fn reinstate(&mut self, id: ConnectionId) {
        let Some(Phase::Retiring { since, .. }) = self.connections.get(&id).map(|entry| entry.phase) else { return };
        self.connections.set_phase(id, Phase::Open { since, is_ready: true });
        self.connections.send(id, ConnectionMessage::Reinstate);
    }
}
