//! Connections over byte streams that the application supplies.

use septa_core::{
    AddressError, Multiaddr, PeerId, ToMultiaddr, connection::DenyReason, multiaddr::notation, node::Endpoints,
};

use super::Node;
use crate::{connection::Wire, pipe::Pipe};

/// # Connections over other transports
impl Node {
    /// Admits an inbound connection on a stream that the application has accepted. Returns before its handshake.
    ///
    /// The usual limits, bans and the allow list apply. `endpoints` name the two ends in events. If
    /// [`remote`](Endpoints::remote) has an IP, the limits and bans of that network apply too. Otherwise it can be any
    /// address, such as `/unix/run/app.sock` or `/memory/1`, and all connections can have the same.
    ///
    /// # Errors
    /// The node has refused the connection, or was shut down. The stream is dropped.
    pub fn adopt(&self, pipe: Pipe, endpoints: Endpoints) -> Result<(), DenyReason> {
        let mut verdict = Err(DenyReason::ShuttingDown);
        self.shared.adopt(Wire::piped(pipe, endpoints), None, |core, now, endpoints| {
            let link = core.handle_incoming(now, endpoints);
            verdict = link.as_ref().map(drop).map_err(|reason| *reason);
            link.ok()
        });
        verdict
    }

    /// Whether the application's closure makes every outbound connection.
    pub(crate) fn has_dialer(&self) -> bool {
        self.shared.endpoint.dialer.is_some()
    }

    /// Works like [`ToMultiaddr::to_peer`], but refuses the address of a carrier that this node lacks.
    pub(crate) fn peer_at(&self, address: &impl ToMultiaddr) -> Result<(PeerId, Multiaddr), AddressError> {
        let (peer, address) = address.to_peer()?;
        if notation::is_carrier(&address) && !self.has_dialer() {
            return Err(notation::lacks_carrier(&address));
        }
        Ok((peer, address))
    }
}
