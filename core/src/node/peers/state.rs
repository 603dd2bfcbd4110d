//! The state of a peer, as the application sees it.

/// The state of a peer, derived from its connections and its dial state; see [`Node`](crate::node::Node).
///
/// If several states apply, the order of precedence is established, connected, connecting, draining, then the rest.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Debug)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize), serde(rename_all = "snake_case"))]
#[non_exhaustive]
pub enum PeerState {
    /// There is no connection, and none is being made.
    Disconnected,
    /// A connection is being made, by either end.
    Connecting,
    /// A connection is open, but the application's handshake is not done, or it is a [restricted](crate::node::Circuit) circuit.
    Connected,
    /// A connection is open and ready for streams.
    Established,
    /// The node is waiting before it dials again.
    Backoff,
    /// The application handshake has failed, and no connection is made until the cooldown ends.
    Cooldown,
    /// The connections are being closed.
    Draining,
}
