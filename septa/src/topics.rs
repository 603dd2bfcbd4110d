//! Publish and subscribe with gossipsub (feature `gossip`).

#[cfg(feature = "async")]
pub use septa_driver::mesh::{Mesh, Topic, TopicOptions, Verdict};
