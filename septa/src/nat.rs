//! Relays and hole punching.

pub use septa_nat::{Reachability, RelayConfig};
