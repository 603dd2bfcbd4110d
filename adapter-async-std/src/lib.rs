//! Septa on async-std.
//!
//! [`build_node`] creates a [`Node`] whose tasks run on async-std's executor; [`build`] creates an [`Endpoint`], the
//! layer below. A [`Stream`] implements the I/O traits that async-std uses.
//!
//! async-std is discontinued. This crate is for existing programs that use it. Its authors recommend smol for new ones,
//! which `septa-smol` supports.
//!
//! ```
//! use std::{error::Error, time::Duration};
//!
//! use septa_async_std::Node;
//!
//! fn main() -> Result<(), Box<dyn Error>> {
//!     async_std::task::block_on(async {
//!         // `load_or_create_identity` keeps it in a file.
//!         let identity = septa_async_std::new_identity()?;
//!         let node = septa_async_std::build_node(Node::builder(identity))?;
//!         let addr = node.listen(&"/ip4/127.0.0.1/tcp/0".parse()?).await?;
//!         println!("listening on {addr}");
//!         node.shutdown(Duration::from_secs(5)).await;
//!         Ok(())
//!     })
//! }
//! ```
//!
//! `examples/async_std_echo.rs` is a complete program.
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

pub use runtime::AsyncStdRuntime;
use septa_driver::adapter;
pub use septa_driver::adapter::{BuildError, IdentityError, load_or_create_identity, new_identity};
#[doc(inline)]
pub use septa_driver::prelude::*;
pub use {septa_core, septa_driver};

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

/// Creates an endpoint on async-std's executor.
///
/// # Errors
/// See [`BuildError`].
pub fn build(builder: EndpointBuilder) -> Result<Endpoint, BuildError> {
    adapter::build(builder, AsyncStdRuntime::new())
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

#[cfg(doctest)]
#[doc = include_str!("../README.md")]
struct Readme;
