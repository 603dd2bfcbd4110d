//! Starts nodes on async-std (feature `async-std`).
//!
//! Only the start differs between runtimes. The [`Node`](crate::Node) and all its calls are the same.

pub use septa_async_std::{start, start_node};
