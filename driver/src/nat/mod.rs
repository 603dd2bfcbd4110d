//! Reaches peers behind NATs: first through a relay, a moment later directly.
//!
//! ```
//! # use septa_core::{Identity, Multiaddr};
//! # use septa_driver::{Node, Runtime};
//! # async fn run(identity: Identity, relay: Multiaddr, runtime: std::sync::Arc<dyn Runtime>) -> Result<(), Box<dyn std::error::Error>> {
//! let node = Node::builder(identity).relays([relay]).build(runtime)?;
//! for addr in node.relay_addrs().await? {
//!     println!("reachable from anywhere at {addr}");
//! }
//! # Ok(()) }
//! ```
//!
//! When a direct connection is ready, new streams take it. Open streams stay on the circuit until they end or the relay
//! cuts it, however long they are idle.
//!
//! [`septa_nat`] makes every decision; this module moves the bytes. A node without settings for it starts NAT traversal
//! when it first dials through a relay, and pays nothing until then.

mod dial_back;
mod handle;
mod host_port_map;
mod port_map;
mod router_io;
mod socket;
mod splice;
mod task;

pub use handle::NoRelay;
pub(crate) use host_port_map::HostPortMap;
pub use septa_core::node::{Circuit, CircuitLimit, Path};
pub use septa_nat::{InvalidRelay, Reachability, Reason, RelayConfig, RelayError, is_public, port_map::PortMapError};
