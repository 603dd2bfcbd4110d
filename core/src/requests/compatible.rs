//! The framing and the limits of typed requests. The bindings use them without serde.

use super::{RequestOptions, Requests, RequestsError, sharing};
use crate::{PeerId, ProtocolId, machine::AcceptError};

/// Longest response in bytes, as in rust-libp2p. Stops a server from filling the memory of its client.
pub(crate) const MAX_RESPONSE_LEN: usize = 10 * 1024 * 1024;
/// Requests in flight to a peer that is not Septa. rust-libp2p drops streams beyond 100, counting its own requests.
const MAX_FOREIGN_EXCHANGES: usize = 64;

impl Requests {
    /// Works like `typed`, with other options. A response can have 10 MiB, or as much as a request if that is more.
    ///
    /// # Errors
    /// The protocol ID or the options are not valid.
    pub fn typed_with(
        local: PeerId,
        protocol: impl AsRef<str>,
        options: RequestOptions,
    ) -> Result<Self, RequestsError> {
        let protocol = ProtocolId::new(protocol.as_ref()).map_err(AcceptError::InvalidProtocol)?;
        let mut requests = Self::unprefixed_exchanges(local, protocol, options)?;
        requests.setup.max_foreign_exchanges = MAX_FOREIGN_EXCHANGES;
        requests.setup.max_response_len = requests.setup.max_response_len.max(MAX_RESPONSE_LEN);
        requests.setup.sharing = sharing::protocols(&requests.setup);
        Ok(requests)
    }

    /// Whether the wire can tell an empty response from none.
    #[doc(hidden)]
    pub fn carries_empty_responses(&self) -> bool {
        self.setup.has_length_prefix
    }
}
