//! Peers that find each other, and topics that reach them all.
//!
//! A [`Mesh`] runs gossipsub and peer discovery on a [`Node`](crate::Node). The machines of [`septa_mesh`] decide what
//! is sent; this module supplies their tasks and the application's handles.
//!
//! With the feature `gossip` alone, topics reach the peers that the application connects the node to. The feature
//! `discovery` adds the ways to find peers, of which peer exchange is on by default.
//!
//! ```
//! # use septa_core::Multiaddr;
//! # use septa_driver::{Node, mesh::Mesh};
//! # async fn news(node: Node, addresses: Vec<Multiaddr>) -> Result<(), Box<dyn std::error::Error>> {
//! let mesh = Mesh::builder(&node).mdns(true).bootstrap(addresses).build()?;
//! let topic = mesh.subscribe("news")?;
//! topic.wait_for_peers(1).await?;
//! topic.publish("hello").await?;
//! loop {
//!     let message = topic.recv().await?;
//!     println!("{}: {:?}", message.from, message.data);
//! }
//! # }
//! ```

mod builder;
#[cfg_attr(not(feature = "discovery"), path = "no_discovery.rs")]
pub(crate) mod discovery;
mod error;
mod handle;
pub(crate) mod inbox;
mod mailboxes;
mod options;
mod peering;
mod topic;
mod typed;
mod validation;

pub use builder::MeshBuilder;
pub use error::BuildError;
pub use handle::Mesh;
pub use options::TopicOptions;
pub use septa_core::group::{Group, InvalidKey, Key, Refusal};
pub use septa_mesh::{
    gossip::{self, Scoring, TopicScoring, Verdict},
    topics::{Closed, Diagnosis, Message, Notice, PeerChange, Problem, PublishError, RecvError, SubscribeError},
};
pub use topic::Topic;
pub use typed::TypedTopic;

/// The settings of the [search for the first peers](septa_mesh::bootstrap).
#[cfg(feature = "discovery")]
pub mod bootstrap {
    pub use septa_mesh::bootstrap::Config;
}

/// The settings of [peer exchange](septa_mesh::exchange).
#[cfg(feature = "discovery")]
pub mod exchange {
    pub use septa_mesh::exchange::Config;
}

/// The settings of the [search on the local network](septa_mesh::mdns).
#[cfg(feature = "discovery")]
pub mod mdns {
    pub use septa_mesh::mdns::{Config, InvalidService, Service};
}
