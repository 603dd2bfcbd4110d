//! Reaches peers behind NATs: first through a relay, and then directly by hole punching.
//!
//! An async node becomes reachable with `NodeBuilder::relays`, and becomes a relay with `NodeBuilder::serve_relay`. In
//! your own event loop, [`Nat::run_on`] adds the same to a host.
//!
//! `NodeBuilder::port_mapping` asks the router to forward the node's ports. [`port_map`] does that for a host.

pub use septa_core::node::Path;
pub use septa_nat::{Config as NatConfig, Nat, Reachability, RelayConfig, port_map};
