//! What NAT traversal needs of a node: connections over circuits, shared ports and the announced addresses.

use std::sync::Arc;

use septa_core::{
    PeerId,
    node::{AttemptId, Circuit, DialFailure},
    services::Traversal,
};

use super::Node;
use crate::{
    connection::Wire,
    endpoint::{Endpoint, Settings},
};

impl Node {
    /// Creates an endpoint with a new identity in the network of this node, for a dial-back.
    pub(crate) fn guest_endpoint(&self) -> Arc<Endpoint> {
        Settings::for_guest_of(&self.shared.endpoint).build(self.runtime().clone())
    }

    /// Sets up a connection on a circuit that an attempt has asked for, if it is still wanted.
    pub(crate) fn circuit_dialed(&self, id: AttemptId, socket: Wire, circuit: Circuit) {
        self.shared.adopt(socket, Some(circuit), |core, now, endpoints| {
            core.handle_dialed_circuit(now, id, endpoints, circuit)
        });
    }

    pub(crate) fn circuit_failed(&self, id: AttemptId, why: DialFailure) {
        self.shared.dial_failed(id, why);
    }

    /// Sets up a connection on a circuit that a relay has offered, if it is admitted.
    pub(crate) fn circuit_accepted(&self, source: PeerId, socket: Wire, circuit: Circuit) {
        self.shared.adopt(socket, Some(circuit), |core, now, endpoints| {
            core.handle_incoming_circuit(now, endpoints, circuit, source).ok()
        });
    }

    /// Lets sockets connect from the ports of the listeners.
    pub(crate) fn share_listening_ports(&self) {
        self.shared.endpoint.share_listening_ports();
    }

    /// Replaces the addresses of the listeners in identify, and notifies the peers.
    pub(crate) fn announce_addrs(&self, announcement: Box<dyn Traversal>) {
        self.shared.endpoint.announce(announcement);
    }
}
