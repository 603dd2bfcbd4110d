//! The transport, keys and addresses for libp2p 0.56.

use libp2p_core_43 as libp2p_core;
use libp2p_identity_2 as libp2p_identity;

#[path = "versioned/names.rs"]
mod names;
#[path = "versioned/transport.rs"]
mod transport;

pub use names::{address, keypair, peer_id};
pub use transport::{SimTransport, transport};
