//! Starts nodes on smol (feature `smol`).
//!
//! Only the start differs between runtimes. The [`Node`](crate::Node) and all its calls are the same.

pub use septa_smol::{start, start_node};
