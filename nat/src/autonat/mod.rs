//! AutoNAT v2: a server dials one address of a client, and proves it with the client's nonce. It serves v1 too.

pub(crate) mod client;
mod dial_back;
pub(crate) mod server;
pub(crate) mod v1;
pub mod wire;

use core::time::Duration;

pub use dial_back::DialBackRun;
use septa_core::ProtocolId;

/// The protocol of requests to a server.
pub const DIAL_REQUEST: ProtocolId = ProtocolId::from_static("/libp2p/autonat/2/dial-request");
/// The protocol with which a server delivers the nonce.
pub const DIAL_BACK: ProtocolId = ProtocolId::from_static("/libp2p/autonat/2/dial-back");

/// Time that a server has to connect, and then again to deliver the nonce. Clients of go-libp2p wait 15 s in all.
pub const DIAL_TIMEOUT: Duration = Duration::from_secs(5);

/// Maximum number of tests that a client begins in an hour. Stops lying observers from causing a flood.
pub const MAX_TESTS_PER_HOUR: usize = 60;
/// Maximum number of requests that a server takes in a minute. Stops clients from using it to flood or scan others.
pub const MAX_REQUESTS_PER_MINUTE: usize = 60;
/// Maximum number of those from one peer, and of those for another IP than the client's.
pub const MAX_REQUESTS_PER_PEER: usize = 12;
/// Maximum number of running requests between one client and one server.
pub const MAX_RUNNING: usize = 2;
/// Maximum number of bytes that a client pays for a dial of another IP than its own.
pub const MAX_DIAL_DATA: u64 = 100_000;
