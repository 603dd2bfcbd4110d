//! Finds peers on the local network by multicast DNS, as go-libp2p, rust-libp2p and js-libp2p do.
//!
//! [`Mdns`] asks for a [`Service`] on each network, answers with the node's listeners, and selects the peers to
//! dial. Packets are unsigned, so an address is only a hint until a dial has proved the peer.
//!
//! A packet's sender must be in the subnet, and its IP replaces the one that it claims. Queries start at once and slow
//! down to one in 30 s. Responses follow after 20 to 120 ms, at most once a second.

mod config;
mod interface;
mod link;
mod machine;
mod packet;
mod peers;
mod service;
#[cfg(test)]
mod tests;

pub use config::{Config, MAX_ADDRS, MAX_INTERFACES, MAX_PACKET_LEN, TTL};
pub use interface::Interface;
pub use link::Problem;
pub use machine::Mdns;
pub use peers::Event;
pub use service::{InvalidService, Service};
