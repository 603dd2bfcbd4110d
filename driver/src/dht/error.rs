//! The error of joining a DHT.

use septa_mesh::kad::InvalidNetwork;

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

septa_core::error_codes!(JoinError {
    Self::Node(AcceptError::Taken { .. }) => ("already_exists", false),
    Self::Node(AcceptError::ShutDown) => ("closed", false),
    Self::Network(_) | Self::Node(_) => ("invalid_argument", false),
});
