//! Hole punching (DCUtR): the ends of a circuit exchange their addresses, and then dial each other at the same moment.
//!
//! ```text
//! dialer of the circuit                    listener of the circuit
//!            <------------ CONNECT ------------
//!            ------------- CONNECT ----------->   measures the round trip
//!   dials    <------------- SYNC --------------   waits half of it, then dials
//! ```
//!
//! The dialer of the circuit is the dialer of the new connection, whichever end's packet gets through.

pub(crate) mod punches;
mod retries;
mod upgrade;
pub mod wire;

use septa_core::ProtocolId;

/// The protocol.
pub const DCUTR: ProtocolId = ProtocolId::from_static("/libp2p/dcutr");

/// Maximum number of punches at once; the others wait for up to 5 s. Stops a crowd from aiming many packets.
pub const MAX_PUNCHES: usize = 16;
/// Maximum number of punches in a row for one circuit. If it carries data, single ones follow with backoff.
pub const MAX_TRIES: u8 = 3;
