//! Finds peers on the local network by multicast DNS, as go-libp2p, rust-libp2p and js-libp2p do.
//!
//! [`Mdns`] asks for `_p2p._udp.local` on each network, answers with the node's listeners, and selects the peers to
//! dial. Packets are unsigned, so an address is only a hint until a dial has proved the peer.

mod config;
mod interface;
mod link;
mod machine;
mod packet;
mod peers;
#[cfg(test)]
mod tests;

pub use config::{Config, MAX_ADDRS, MAX_INTERFACES, MAX_PACKET_LEN, TTL};
pub use interface::Interface;
pub use link::Problem;
pub use machine::Mdns;
pub use peers::Event;
