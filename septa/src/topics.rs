//! Publish and subscribe with gossipsub (feature `gossip`).
//!
//! Build a `Mesh` on a node, and subscribe to a `Topic`. With the feature `discovery`, the mesh also finds peers.
//! On a [`Host`](crate::host::Host), run a [`HostMesh`] instead.

pub use septa_core::group::{Group, Key};
#[cfg(feature = "async")]
pub use septa_driver::mesh::{Mesh, MeshBuilder, Topic, TopicOptions, TypedTopic};
pub use septa_mesh::{
    gossip::{Config, FLOODSUB, IdFunction, PublishError as Refusal, Scoring, Signing, TopicScoring, Verdict},
    topics::{Event as HostEvent, Mesh as HostMesh, Message, PublishError, RecvError},
};
