//! Dials a peer and opens a stream to it, in one call.

use septa_core::{PeerId, ProtocolId, ToMultiaddr};

use super::{Node, OpenError};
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
        let peer = self.reach(address).await?;

        match self.open_negotiated(peer, &protocol).await {
            // The first use of an old connection reveals that the peer has restarted.
            Err(
                OpenError::NotConnected { .. }
                | OpenError::Stream { error: OpenStreamError::Closing | OpenStreamError::ConnectionLost(_), .. },
            ) => {
                self.connect(peer).await.map_err(|error| OpenError::Unreachable(Box::new(error)))?;
                self.open_negotiated(peer, &protocol).await
            }
            opened => opened,
        }
    }

    async fn reach(&self, address: impl ToMultiaddr) -> Result<PeerId, OpenError> {
        let parsed = address.to_multiaddr().map_err(OpenError::InvalidAddress)?;
        let connected = match parsed.peer_id() {
            Some(peer) if parsed.protocols().count() == 1 => self.connect(peer).await,
            _ => {
                let (_, address) = address.to_peer().map_err(OpenError::InvalidAddress)?;
                self.connect_to(&address).await
            }
        };
        let connection = connected.map_err(|error| OpenError::Unreachable(Box::new(error)))?;
        Ok(connection.peer_id())
    }
}
