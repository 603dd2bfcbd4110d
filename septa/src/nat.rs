//! Reaches peers behind NATs: first through a relay, and then directly by hole punching.
//!
//! An async node becomes reachable with `NodeBuilder::relays`, and becomes a relay with `NodeBuilder::serve_relay`. In
//! your own event loop, [`Nat::run_on`] adds the same to a host.
//!
//! `NodeBuilder::port_mapping` asks the router to forward the node's ports. [`port_map`] does that for a host.

pub use septa_core::node::Path;
pub use septa_nat::{Config as NatConfig, Nat, Reachability, RelayConfig, port_map};

/// Further types that the methods of this module take or return.
pub mod types {
    pub use septa_core::node::Circuit;
    #[cfg(feature = "async")]
    pub use septa_driver::nat::NoRelay;
    pub use septa_nat::{CircuitId, DialBackId, DialBackOutcome, InvalidRelay, RelayError};
}
