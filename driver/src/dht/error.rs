//! The errors of a DHT.

use septa_mesh::kad::{self, InvalidNetwork, NotStored};

use crate::node::AcceptError;

/// Why a DHT was not joined.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum JoinError {
    /// The name of the network is invalid.
    #[error(transparent)]
    Network(#[from] InvalidNetwork),
    /// The node already serves this network, or was shut down.
    #[error(transparent)]
    Node(#[from] AcceptError),
}

/// Why a query has no result.
#[derive(Clone, Copy, PartialEq, Eq, Debug, thiserror::Error)]
#[non_exhaustive]
pub enum Error {
    /// The node is connected to no server of this network, and none has come within 5 s or answered within 10 s.
    #[error("no server of this DHT network has answered")]
    NoServers,
    /// The query has used up its 30 s or its requests. Another attempt may succeed.
    #[error("the DHT query gave up before the closest servers answered")]
    Incomplete,
    /// [`max_own_keys`](super::Config::max_own_keys) is reached.
    #[error(transparent)]
    Limit(#[from] kad::Error),
    /// The DHT or its node was shut down.
    #[error("the DHT or its node was shut down")]
    Closed,
    /// No server has stored an announcement, because the node has no address that they could pass on.
    #[error(
        "no DHT server has stored the key, because this node has no address at which peers could reach it; it has to \
         listen, and behind NAT it needs NodeBuilder::announce or NodeBuilder::relays"
    )]
    NoAddress,
    /// The servers have reset an announcement, and do not name this node as a provider.
    #[error("{}", NotStored::Refused)]
    Refused,
}
