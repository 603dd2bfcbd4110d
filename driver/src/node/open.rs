//! Dials a peer and opens a stream to it, in one call.

use septa_core::{Multiaddr, PeerId, ProtocolId, ToMultiaddr};

use super::{EventFilter, Node, OpenError};
use crate::{connection::Stream, error::OpenStreamError};

impl Node {
    /// Opens a stream for `protocol` to the peer at `address`, and dials it first if it is not connected.
    ///
    /// The address ends in the peer's ID, like the one that [`bind`](Self::bind) returns. For a peer that is connected
    /// or in the address book, its [`PeerId`] is enough.
    ///
    /// Returns once the peer has accepted the protocol. [`open_stream`](Self::open_stream) saves that round trip, but
    /// reports a refusal only to a later read. A peer that has no room for another stream is asked again for 10 s.
    ///
    /// # Errors
    /// See [`OpenError`]. No data was sent.
    pub async fn open(&self, address: impl ToMultiaddr, protocol: impl AsRef<str>) -> Result<Stream, OpenError> {
        let protocol = ProtocolId::new(protocol.as_ref()).map_err(OpenError::InvalidProtocol)?;
        let parsed = address.to_multiaddr().map_err(OpenError::InvalidAddress)?;
        let (peer, address) = match parsed.peer_id() {
            Some(peer) if parsed.protocols().count() == 1 => (peer, None),
            _ => {
                let (peer, address) = address.to_peer().map_err(OpenError::InvalidAddress)?;
                (peer, Some(address))
            }
        };

        match self.dial_and_open(peer, address.as_ref(), &protocol).await {
            // The first use of an old connection reveals that the peer has closed it or restarted.
            Err(
                OpenError::NotConnected { .. }
                | OpenError::Stream { error: OpenStreamError::Closing | OpenStreamError::ConnectionLost(_), .. },
            ) => self.dial_and_open(peer, address.as_ref(), &protocol).await,
            opened => opened,
        }
    }

    async fn dial_and_open(
        &self,
        peer: PeerId,
        address: Option<&Multiaddr>,
        protocol: &ProtocolId,
    ) -> Result<Stream, OpenError> {
        self.wait_while_stale(peer).await;
        let connected = match address {
            Some(address) => self.connect_to(address).await,
            None => self.connect(peer).await,
        };
        connected.map_err(|error| OpenError::Unreachable(Box::new(error)))?;

        self.open_negotiated(peer, protocol).await
    }

    /// Waits until the node has heard that its connection to `peer` is ending, if it is. Before that, it would not dial.
    pub(crate) async fn wait_while_stale(&self, peer: PeerId) {
        let is_stale = || self.connection(&peer).is_some_and(|connection| connection.close_reason().is_some());
        if !is_stale() {
            return;
        }

        let mut events = self.subscribe(EventFilter::new().peer(peer));
        while is_stale() {
            if events.next().await.is_none() {
                return;
            }
        }
    }
}
