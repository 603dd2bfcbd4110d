//! Topics and discovery for a [`Host`](septa_core::Host), in one call.
//!
//! A [`Mesh`] adds to [gossip](crate::gossip) what an application needs: a queue for each topic, a backlog for its
//! validator, [discovery](crate::discovery), and a diagnosis. The async `Mesh` of `septa-driver` is a handle to it.
//!
//! ```
//! # use std::{sync::Arc, time::Duration};
//! # use septa_core::{Host, Identity, Instant, Multiaddr};
//! use septa_mesh::topics::{Event, Mesh};
//!
//! # fn news(host: &mut Host, now: Instant, unix_time: Duration, identity: Arc<Identity>, addrs: Vec<Multiaddr>)
//! # -> Result<(), Box<dyn std::error::Error>> {
//! let mesh = Mesh::builder().bootstrap(addrs).run_on(host, now, unix_time, identity)?;
//! host[mesh].subscribe(now, "news")?;
//! host[mesh].publish(now, "news", b"hello")?;
//!
//! // In each round of the loop:
//! while let Some(event) = host.next_event(mesh) {
//!     if let Event::Readable(topic) = event
//!         && let Some(message) = host[mesh].try_next(&topic)?
//!     {
//!         println!("{}: {:?}", message.from, message.data);
//!     }
//! }
//! # Ok(()) }
//! ```

mod banned;
mod choices;
mod diagnosis;
mod error;
mod event;
mod machine;
mod mesh;
mod message;
mod notices;
mod on_host;
mod options;
mod pause;
mod peering;
mod queue;
mod roster;
mod validation;

pub use choices::Choices;
pub use diagnosis::{Diagnosis, Notice, Problem};
pub use error::{Closed, PublishError, RecvError, StartError, SubscribeError};
pub use event::Event;
pub use mesh::Mesh;
pub use message::Message;
pub use notices::Notices;
pub use on_host::MeshBuilder;
pub use options::TopicOptions;
pub use queue::Queue;
pub use roster::PeerChange;

pub use crate::gossip::{Ticket, Verdict};
