//! The keys and addresses of a test's hosts, as types of rust-libp2p.

use septa_sim_tokio::Context;

use super::{
    libp2p_core::Multiaddr,
    libp2p_identity::{Keypair, PeerId},
};

/// Returns the key pair of this host. Give it to the `Swarm`, since the host's [`address`] includes its peer ID.
pub fn keypair(cx: &Context) -> Keypair {
    Keypair::from_protobuf_encoding(&cx.identity().to_protobuf()).expect("a host has an Ed25519 key")
}

/// Returns the address of a host or a client, with its peer ID. Its `Swarm` must listen on port 4001.
///
/// # Panics
/// Panics if the test has no such name.
#[track_caller]
pub fn address(cx: &Context, name: &str) -> Multiaddr {
    cx.address(name).to_string().parse().expect("both libraries write addresses alike")
}

/// Returns the peer ID of a host or a client.
///
/// # Panics
/// Panics if the test has no such name.
#[track_caller]
pub fn peer_id(cx: &Context, name: &str) -> PeerId {
    PeerId::from_bytes(cx.peer_id(name).as_bytes()).expect("both libraries encode peer IDs alike")
}
