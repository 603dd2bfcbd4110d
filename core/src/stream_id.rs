//! The name of a stream among all connections of a node.

use crate::{ConnectionId, yamux};

/// One stream of a host.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Debug)]
pub struct StreamId {
    /// The connection that carries the stream.
    pub connection: ConnectionId,
    /// The stream within the connection.
    pub stream: yamux::StreamId,
}
