//! Gossipsub.

pub mod wire;
