//! The addresses of a connection.

use crate::Multiaddr;

/// The addresses of a connection's two ends.
///
/// If the remote address has no IP, bans and limits by network do not apply to it. A peer whose [`Scope`](crate::node::Scope) is unknown
/// counts as public, so the node drops the private addresses that it announces.
#[derive(Clone, PartialEq, Eq, Debug)]
#[doc(alias = "ConnectedPoint")]
pub struct Endpoints {
    /// The address of this end.
    pub local: Multiaddr,
    /// The address of the other end.
    pub remote: Multiaddr,
}
