//! Circuit relay v2: a relay forwards a connection to a peer that holds a reservation with it.
//!
//! ```text
//! source                relay                 target
//!                         <--- hop RESERVE ------
//!   --- hop CONNECT ---->
//!                         ---- stop CONNECT ---->
//!                         <--- stop STATUS ------
//!   <-- hop STATUS ------
//!   <=========== Noise and Yamux ===============>
//! ```

mod budget;
pub(crate) mod circuits;
mod known_relay;
pub(crate) mod reservations;
pub(crate) mod server;
mod splice;
pub mod wire;

use core::time::Duration;

pub use budget::Budget;
use septa_core::ProtocolId;
pub use splice::{Ends, Splice, Turn};

/// The protocol of requests to a relay.
pub const HOP: ProtocolId = ProtocolId::from_static("/libp2p/circuit/relay/0.2.0/hop");
/// The protocol with which a relay offers a circuit to its target.
pub const STOP: ProtocolId = ProtocolId::from_static("/libp2p/circuit/relay/0.2.0/stop");

/// Number of relays at which a node holds a reservation.
pub const RESERVATIONS: usize = 2;

/// Time that a relay or a target has to answer.
const ANSWER_TIMEOUT: Duration = Duration::from_secs(10);
/// Time from a successful dial of a relay to its arrival. Without one, the relay has closed the connection at once.
const ARRIVAL_TIMEOUT: Duration = Duration::from_secs(3);
