//! A node without I/O, for your own event loop.

pub use septa_core::host::{Action, Event, Host, Output};
