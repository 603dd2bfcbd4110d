//! Peers that find each other, and topics that reach them all.
//!
//! A [`Mesh`] runs gossipsub and peer discovery on a [`Node`](crate::Node). The machines of [`septa_mesh`] decide what
//! is sent; this module supplies their tasks and the application's handles.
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

pub mod bootstrap;
mod builder;
mod diagnosis;
mod discovery;
mod error;
pub mod exchange;
mod handle;
pub(crate) mod inbox;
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
