//! Starts a `Host` on the sockets of a simulated machine.

use std::{error::Error, net::SocketAddr, sync::Arc};

use septa_core::{
    Host, Identity, connection,
    multiaddr::Transport,
    node::{self, Node},
    noise::Credentials,
    websocket,
};
use septa_driver::{EventLoop, runtime::Runtime};
use septa_quic::Quic;
use septa_tls::Tls;

/// Returns a host with the default settings of a node, and the loop in which it listens.
pub(super) async fn start(
    runtime: &Arc<dyn Runtime>,
    identity: Identity,
    (transport, addr): (Transport, SocketAddr),
    connection: connection::Config,
) -> Result<(Host, EventLoop), Box<dyn Error + Send + Sync>> {
    let now = runtime.now();
    let mut node = Node::new(node::Config::default(), identity.peer_id(), now, runtime.seed())?;
    node.enable_websocket(websocket::Config::default());
    node.set_listeners(&[transport.at(addr)]);

    let credentials = Credentials::new(&identity, runtime.provider(), runtime.seed());
    let tls = Tls::new(Arc::new(identity), runtime.provider(), runtime.seed());
    let tls = Arc::new(tls.aes_instructions(runtime.has_aes_instructions()));
    let mut host = Host::new(node, connection, Arc::new(credentials.with_tls(tls.clone())), now, runtime.seed())?;

    let mut sockets = EventLoop::new(runtime.clone());
    if transport == Transport::Quic {
        sockets.bind_udp(addr).await?;
        Quic::new(tls, runtime.seed()).listen(&mut host, addr);
    } else {
        sockets.listen(addr).await?;
    }
    Ok((host, sockets))
}
