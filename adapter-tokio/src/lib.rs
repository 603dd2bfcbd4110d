//! Septa on tokio.
//!
//! [`build_node`] creates a [`Node`] on the current runtime; [`build`] creates an [`Endpoint`], the layer below.
//! [`TokioStream`] gives a [`Stream`] tokio's I/O traits.
//!
//! `examples/node.rs` is a complete program; `examples/echo.rs` does the same with endpoints.
//!
//! The crate re-exports what an application needs from `septa-driver` and `septa-core`, and both crates as a whole.
//!
//! # Features
//!
//! * `aws-lc-rs` (default): uses AWS-LC for cryptography, unless the builder sets another provider. Needs a C compiler.
//!   Without it, cryptography is pure Rust.
//! * `rsa`, `ecdsa`, `secp256k1` (default): accept peers with keys of these types. Ed25519 is always accepted.
//! * `cluster`: enables `Cluster`, with members, shared state and a cache.
//! * `mesh`: enables `Mesh`, with topics by gossipsub and peer discovery, and `Content`, `Registry` and `Dht`.
//! * `zstd`: enables compressed channels. Needs a C compiler.
#![forbid(unsafe_code)]

mod runtime;
#[cfg(feature = "s3")]
mod s3;
mod stream;
mod udp;

pub use runtime::TokioRuntime;
#[cfg(feature = "s3")]
pub use s3::SnapshotBucket;
use septa_driver::adapter;
pub use septa_driver::adapter::{BuildError, IdentityError, load_or_create_identity, new_identity};
#[doc(inline)]
pub use septa_driver::prelude::*;
pub use stream::TokioStream;
pub use {septa_core, septa_driver};

/// Starts a node on the current tokio runtime, with a new identity and the default settings.
///
/// The node has another peer ID in each run. For a lasting one or other settings, pass a [`NodeBuilder`] to
/// [`start_node`].
///
/// # Errors
/// See [`BuildError`].
pub async fn start() -> Result<Node, BuildError> {
    adapter::start(TokioRuntime::current()).await
}

/// Creates an endpoint on the current tokio runtime.
///
/// # Errors
/// See [`BuildError`].
pub fn build(builder: EndpointBuilder) -> Result<Endpoint, BuildError> {
    adapter::build(builder, TokioRuntime::current())
}

/// Creates a node on the current tokio runtime and spawns its task. Blocks while it reads the node's storage.
///
/// # Errors
/// See [`BuildError`].
pub fn build_node(builder: NodeBuilder) -> Result<Node, BuildError> {
    adapter::build_node(builder, TokioRuntime::current())
}

/// Creates a node on the current tokio runtime and spawns its task. Reads the node's storage on another thread.
///
/// Use this if reading a large address book must not delay other tasks.
///
/// # Errors
/// See [`BuildError`].
pub async fn start_node(builder: NodeBuilder) -> Result<Node, BuildError> {
    adapter::start_node(builder, TokioRuntime::current()).await
}

#[cfg(doctest)]
#[doc = include_str!("../README.md")]
struct Readme;

#[cfg(doctest)]
#[doc = include_str!("../../docs/guide/nodes.md")]
struct Nodes;

#[cfg(doctest)]
#[doc = include_str!("../../docs/guide/observing.md")]
struct Observing;

#[cfg(doctest)]
#[doc = include_str!("../../docs/guide/load.md")]
struct Load;

#[cfg(doctest)]
#[doc = include_str!("../../docs/guide/nat.md")]
struct Nat;

#[cfg(doctest)]
#[doc = include_str!("../../docs/guide/tls.md")]
struct TlsPage;
