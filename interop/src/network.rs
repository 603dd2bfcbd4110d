//! The swarm key and the names of a peer, by the variables of `README.md`.

use std::{env, iter};

use futures::{AsyncRead, AsyncWrite};
use libp2p::{
    PeerId, Transport,
    core::{
        muxing::StreamMuxerBox,
        transport::Boxed,
        upgrade::{InboundConnectionUpgrade, OutboundConnectionUpgrade, UpgradeInfo, Version},
    },
    identity::Keypair,
    noise, tcp, yamux,
};
use libp2p_pnet::PnetConfig;
use septa_driver::NodeBuilder;

use crate::commands::Failure;

const SWARM_KEY: &str = "INTEROP_SWARM_KEY";
const NOISE: &str = "INTEROP_NOISE";

/// Applies the variables to a Septa node.
pub fn configure(mut builder: NodeBuilder) -> Result<NodeBuilder, Failure> {
    if let Ok(content) = env::var(SWARM_KEY) {
        builder = builder.swarm_key(content.parse()?);
    }
    if let Ok(name) = env::var(NOISE) {
        builder = builder.noise_protocol(name.parse()?);
    }
    if let Ok(version) = env::var("INTEROP_PROTOCOL_VERSION") {
        builder = builder.protocol_version(&version);
    }
    Ok(builder)
}

pub(crate) fn is_private() -> bool {
    env::var_os(SWARM_KEY).is_some()
}

/// TCP and `/ws` of rust-libp2p in a private network.
pub(crate) fn private_transport(key: &Keypair) -> Boxed<(PeerId, StreamMuxerBox)> {
    let swarm_key = env::var(SWARM_KEY).expect("the network is private").parse().expect("a key in base16");
    libp2p_websocket::Config::new(tcp::tokio::Transport::default())
        .or_transport(tcp::tokio::Transport::default())
        .and_then(move |socket, _| PnetConfig::new(swarm_key).handshake(socket))
        .upgrade(Version::V1Lazy)
        .authenticate(NamedNoise::new(key).expect("a fresh key signs"))
        .multiplex(yamux::Config::default())
        .boxed()
}

/// The Noise of rust-libp2p, which has no setting for its name.
#[derive(Clone)]
pub(crate) struct NamedNoise(noise::Config);

impl NamedNoise {
    pub(crate) fn new(key: &Keypair) -> Result<Self, noise::Error> {
        noise::Config::new(key).map(Self)
    }
}

impl UpgradeInfo for NamedNoise {
    type Info = String;
    type InfoIter = iter::Once<String>;

    fn protocol_info(&self) -> Self::InfoIter {
        iter::once(env::var(NOISE).unwrap_or_else(|_| "/noise".to_owned()))
    }
}

impl<C: AsyncRead + AsyncWrite + Send + Unpin + 'static> InboundConnectionUpgrade<C> for NamedNoise {
    type Output = (PeerId, noise::Output<C>);
    type Error = noise::Error;
    type Future = <noise::Config as InboundConnectionUpgrade<C>>::Future;

    fn upgrade_inbound(self, socket: C, _: String) -> Self::Future {
        self.0.upgrade_inbound(socket, "/noise")
    }
}

impl<C: AsyncRead + AsyncWrite + Send + Unpin + 'static> OutboundConnectionUpgrade<C> for NamedNoise {
    type Output = (PeerId, noise::Output<C>);
    type Error = noise::Error;
    type Future = <noise::Config as OutboundConnectionUpgrade<C>>::Future;

    fn upgrade_outbound(self, socket: C, _: String) -> Self::Future {
        self.0.upgrade_outbound(socket, "/noise")
    }
}
