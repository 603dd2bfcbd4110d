//! Peers that find each other, and topics that reach them all.
//!
//! A [`Mesh`] runs gossipsub and peer discovery on a [`Node`](crate::Node). The machines of [`septa_mesh`] decide what
//! is sent; this module supplies their tasks and the application's handles.
//!
//! With the feature `gossip` alone, topics reach the peers that the application connects the node to. The feature
//! `discovery` adds the ways to find peers, of which peer exchange is on by default.
//!
//! ```
//! # use septa_driver::prelude::*;
//! # async fn news(node: Node, addresses: Vec<Multiaddr>) -> Result<(), Box<dyn std::error::Error>> {
//! let mesh = Mesh::builder(&node).mdns(true).bootstrap(addresses).build()?;
//! let topic = mesh.subscribe("news")?;
//! topic.wait_for_peers(1).await?;
//! topic.publish("hello").await?;
//! while let Some(message) = topic.next().await {
//!     println!("{}: {:?}", message.from, message.data)
//! }
//! # Ok(()) }
//! ```

#[cfg(feature = "discovery")]
pub mod bootstrap;
mod builder;
mod diagnosis;
#[cfg_attr(not(feature = "discovery"), path = "no_discovery.rs")]
mod discovery;
mod error;
#[cfg(feature = "discovery")]
pub mod exchange;
mod handle;
pub(crate) mod inbox;
#[cfg(feature = "discovery")]
pub mod mdns;
mod message;
mod options;
mod shared;
mod topic;
mod validation;

pub use builder::MeshBuilder;
pub use diagnosis::{Diagnosis, Notice, Problem};
pub use error::{BuildError, Closed, PublishError, RecvError, SubscribeError};
pub use handle::Mesh;
pub use message::Message;
pub use options::TopicOptions;
pub use septa_core::group::{Group, InvalidKey, Key, Refusal};
pub use septa_mesh::gossip::{self, Verdict};
pub use topic::Topic;
