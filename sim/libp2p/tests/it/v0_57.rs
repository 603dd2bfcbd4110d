//! Programs and tests on libp2p 0.57.

use libp2p as stock;
use septa_sim_libp2p::v0_57 as sim;

#[path = "versioned/peer.rs"]
pub(crate) mod peer;
#[path = "versioned/programs.rs"]
pub(crate) mod programs;
#[path = "versioned/transport.rs"]
mod transport;
