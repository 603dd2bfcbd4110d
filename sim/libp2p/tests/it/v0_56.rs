//! Programs and tests on libp2p 0.56.

use libp2p_56 as stock;
use septa_sim_libp2p::v0_56 as sim;

#[path = "versioned/peer.rs"]
mod peer;
#[path = "versioned/programs.rs"]
pub(crate) mod programs;
#[path = "versioned/transport.rs"]
mod transport;
