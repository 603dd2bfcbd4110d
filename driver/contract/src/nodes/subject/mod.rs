//! A node under test: an async node or a host, behind the same calls.
//!
//! The arms for a host do only what its manual asks of an embedder, and wait only for its events.

mod channel;
#[cfg(feature = "cluster")]
mod cluster;
#[cfg(feature = "mesh")]
mod dht;
mod handshake;
mod hosted;
mod metrics;
mod node;
mod requests;
mod stream;
#[cfg(feature = "mesh")]
mod topic;

pub(super) use channel::{Channel, Form, Unsent};
#[cfg(feature = "cluster")]
pub(super) use cluster::Cluster;
#[cfg(feature = "mesh")]
pub(super) use dht::Dht;
pub(super) use node::{Kind, Setup, Subject};
pub(super) use requests::{Mode, Requests};
pub(super) use stream::Stream;
