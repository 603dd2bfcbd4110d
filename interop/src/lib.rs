//! Peers that run other libp2p implementations, controlled from a test.
//!
//! A test starts a [`RustPeer`] next to the node under test, connects the two, and compares what both sides saw. Every
//! wait has a time limit.

pub mod commands;
pub mod dht;
pub mod exchange;
pub mod gossip;
pub mod nat;
pub mod network;
mod rsa_key;
mod rust_peer;
mod serve;
mod tls;
mod websocket;

pub use exchange::ECHO;
pub use rsa_key::rsa_key;
pub use rust_peer::{Event, RustPeer, RustPeerConfig, RustPeerError, WAIT};
pub use serve::{FRAMES, Frames, LATE, PERF, RESET, SINK, frames};
pub use tls::TlsConfig;
