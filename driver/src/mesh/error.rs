//! The error of building a mesh.

use septa_core::{InvalidConfig, InvalidProtocolId};

use crate::node::AcceptError;

/// Why a mesh was not built.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum BuildError {
    /// The settings contradict each other.
    #[error(transparent)]
    Config(#[from] InvalidConfig),
    /// A configured protocol id is too long for a closed group, which adds a prefix.
    #[error(transparent)]
    Protocol(#[from] InvalidProtocolId),
    /// The node already has a mesh, or was shut down. A registry starts a mesh if it finds none.
    #[error(transparent)]
    Node(#[from] AcceptError),
    /// mDNS or a `/dnsaddr` list would go around the closure of [`dial_with`](crate::NodeBuilder::dial_with).
    #[error("{name} would go around the closure of dial_with; remove one of the two")]
    BypassesDialer {
        /// `mdns` or `/dnsaddr`.
        name: &'static str,
    },
}

septa_core::error_codes!(BuildError {
    Self::Node(AcceptError::Taken { .. }) => ("already_exists", false),
    Self::Node(AcceptError::ShutDown) => ("closed", false),
    Self::Config(_) | Self::Protocol(_) | Self::Node(_) | Self::BypassesDialer { .. } => ("invalid_argument", false),
});
