//! Gossipsub 1.2 and 1.1: messages on a topic reach every node that has joined it.
//!
//! An author sends a message to all connected subscribers. Each forwards it to a few others, its *mesh*. Once a
//! heartbeat, a node also offers the ids of recent messages (IHAVE), and a peer requests those that it lacks (IWANT).
//! Subscribers that have no other neighbour, such as the clients of a hub, are forwarded every message although they are
//! outside the mesh. Messages can overtake each other, and a peer that does not keep up loses some.
//!
//! [`Gossip`] is a [`Machine`](septa_core::machine::Machine), and [`Config`] lists its limits. To close it to
//! strangers, wrap it in a [`Gate`](septa_core::group::Gate).
//!
//! ```
//! use std::{sync::Arc, time::Duration};
//!
//! use septa_core::testing::{providers, swarm::Swarm};
//! use septa_core::{Identity, Instant, Seed};
//! use septa_mesh::gossip::{Config, Gossip};
//!
//! let now = Instant::EPOCH;
//! let identity = |number| Arc::new(Identity::from_ed25519_seed([number; 32]));
//! let nodes = (1..=3).map(|number| {
//!     let (provider, seed) = (providers()[0].clone(), Seed::from_bytes([number; 32]));
//!     let mut node = Gossip::new(Config::default(), identity(number), provider, seed, now, 1).unwrap();
//!     node.subscribe(now, "news").unwrap();
//!     node
//! });
//! let ids = (1..=3).map(|number| identity(number).peer_id());
//! let mut swarm = Swarm::new(nodes, Duration::from_millis(20)).with_peer_ids(ids);
//!
//! // No peer is connected yet, so the message waits for one.
//! assert_eq!(swarm.machine_mut(0).publish(now, "news", b"hello"), Ok(0));
//! swarm.connect(0, 1);
//! swarm.connect(1, 2);
//! swarm.run(Duration::from_secs(2));
//! assert_eq!(swarm.machines()[2].stats().delivered, 1);
//! ```

mod config;
mod error;
mod event;
mod report;
mod router;
mod score;
mod state;
#[cfg(test)]
mod tests;
pub mod wire;

pub use config::{
    Config, FLOODSUB, IdFunction, IdInput, MAX_ID_LEN, MAX_TOPIC_LEN, MESHSUB_1_1, MESHSUB_1_2, Signing, TopicConfig,
};
pub(crate) use config::{HISTORY_GOSSIP, HISTORY_LENGTH};
pub use error::{PublishError, SubscribeError};
pub(crate) use event::message_id;
pub use event::{Event, Loss, Message, Ticket, Verdict};
pub use report::{Memory, Reason, Stats};
pub use router::Gossip;
pub(crate) use router::metrics;
pub use score::{Scoring, TopicScoring};
