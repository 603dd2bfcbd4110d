#![doc = include_str!("../README.md")]
//!
//! ## Where to begin
//!
//! [`start`] creates a [`Node`] with the default settings, and [`start_node`] takes a [`NodeBuilder`].
#![forbid(unsafe_code)]

mod runtime;

pub use runtime::AsyncStdRuntime;
use septa_driver::{
    Node, NodeBuilder,
    adapter::{self, BuildError},
};

/// Starts a node on async-std, with a new identity and the default settings.
///
/// The node has another peer ID in each run. For a lasting one or other settings, pass a [`NodeBuilder`] to
/// [`start_node`].
///
/// # Errors
/// See [`BuildError`].
pub async fn start() -> Result<Node, BuildError> {
    adapter::start(AsyncStdRuntime::new()).await
}

/// Creates a node on async-std's executor and spawns its task. Blocks while it reads the node's storage.
///
/// # Errors
/// See [`BuildError`].
pub fn build_node(builder: NodeBuilder) -> Result<Node, BuildError> {
    adapter::build_node(builder, AsyncStdRuntime::new())
}

/// Creates a node on async-std's executor and spawns its task. Reads the node's storage on another thread.
///
/// Use this if reading a large address book must not delay other tasks.
///
/// # Errors
/// See [`BuildError`].
pub async fn start_node(builder: NodeBuilder) -> Result<Node, BuildError> {
    adapter::start_node(builder, AsyncStdRuntime::new()).await
}
