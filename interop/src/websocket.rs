//! The `/ws` transport of rust-libp2p, with Noise and Yamux.

use libp2p::{
    PeerId, Transport as _,
    core::{muxing::StreamMuxerBox, transport::Boxed, upgrade::Version},
    identity::Keypair,
    noise, tcp, yamux,
};

/// Works like `SwarmBuilder::with_websocket`, without the DNS resolver that this would compile.
pub(crate) fn transport(key: &Keypair) -> Boxed<(PeerId, StreamMuxerBox)> {
    libp2p_websocket::Config::new(tcp::tokio::Transport::default())
        .upgrade(Version::V1Lazy)
        .authenticate(noise::Config::new(key).expect("a fresh key signs"))
        .multiplex(yamux::Config::default())
        .boxed()
}
