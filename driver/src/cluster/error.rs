//! The error of joining a cluster.

use septa_cluster::Problem;
use septa_core::InvalidConfig;

use crate::node::AcceptError;

/// Why a cluster was not joined. Nothing keeps running.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum JoinError {
    /// The options are invalid.
    #[error(transparent)]
    Config(#[from] InvalidConfig),
    /// The node is already in a cluster, or was shut down.
    #[error(transparent)]
    Node(#[from] AcceptError),
    /// No seed answers, the others have another key or cluster name, this identity is in use, the cluster is full,
    /// or the snapshots cannot be loaded.
    #[error("cannot join the cluster: {}", .0.iter().map(Problem::to_string).collect::<Vec<_>>().join(". Also, "))]
    NotAdmitted(Vec<Problem>),
}

septa_core::error_hints!(JoinError {
    Self::NotAdmitted(problems) => problems.last()?.hint()?,
});
