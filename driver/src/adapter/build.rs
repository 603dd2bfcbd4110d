//! Creates nodes on a runtime that may have failed to start.

use std::{io, sync::Arc};

use septa_core::{Identity, InvalidConfig};

use super::system::OsSeeds;
use crate::{
    node::{self, Node, NodeBuilder},
    runtime::Runtime,
    simulated,
};

/// Creates a node on `runtime` and spawns its task. Reads the node's storage, which blocks.
///
/// # Errors
/// See [`BuildError`].
pub fn build_node<R: Runtime>(builder: NodeBuilder, runtime: io::Result<R>) -> Result<Node, BuildError> {
    Ok(builder.build(simulated_or(runtime)?)?)
}

/// Creates a node on `runtime` and spawns its task. Reads the node's storage without blocking a task.
///
/// # Errors
/// See [`BuildError`].
pub async fn start_node<R: Runtime>(builder: NodeBuilder, runtime: io::Result<R>) -> Result<Node, BuildError> {
    Ok(builder.start(simulated_or(runtime)?).await?)
}

/// Starts a node with a new identity and the default settings.
///
/// # Errors
/// See [`BuildError`].
pub async fn start<R: Runtime>(runtime: io::Result<R>) -> Result<Node, BuildError> {
    let identity = match simulated::current() {
        Some(host) => host.default_identity(),
        None => Identity::generate(OsSeeds::new()?.draw()),
    };
    start_node(Node::builder(identity), runtime).await
}

/// A node on the real runtime would take a simulated host to the real network.
fn simulated_or<R: Runtime>(real: io::Result<R>) -> io::Result<Arc<dyn Runtime>> {
    match simulated::current() {
        Some(host) => Ok(host.runtime_for_node()),
        None => Ok(Arc::new(real?)),
    }
}

/// The node was not created.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum BuildError {
    /// The runtime is not available here, or the operating system provides no randomness.
    #[error("cannot use the runtime: {0}")]
    Runtime(#[from] io::Error),
    /// The configuration is invalid.
    #[error(transparent)]
    Config(#[from] InvalidConfig),
    /// The node's storage cannot be used.
    #[error(transparent)]
    Node(node::BuildError),
}

septa_core::error_hints!(BuildError {
    Self::Node(error) => error.hint()?,
});

impl From<node::BuildError> for BuildError {
    fn from(error: node::BuildError) -> Self {
        match error {
            node::BuildError::Config(error) => Self::Config(error),
            error => Self::Node(error),
        }
    }
}
