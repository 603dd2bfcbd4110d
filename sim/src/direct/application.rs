//! The program and the configuration of a directly driven node.

use std::{net::SocketAddr, sync::Arc};

use septa_core::{Connection, ConnectionId, Identity, ProtocolId, connection, crypto::Provider, node};
use septa_sim_engine::FastCrypto;

use super::context::Context;

/// The program of a node that is driven directly.
///
/// Callbacks run on the node's task, one at a time, and must not block. Retry a blocked operation at its next event.
pub trait Application: Send + 'static {
    /// Called once the node is running and listening. Add peers here.
    fn started(&mut self, cx: &mut Context<'_>) {
        let _ = cx;
    }

    /// Handles an event of the node.
    fn node_event(&mut self, cx: &mut Context<'_>, event: node::Event) {
        let _ = (cx, event);
    }

    /// Handles an event of a connection. [`Closed`](connection::Event::Closed) is the last of its events.
    fn connection_event(
        &mut self,
        cx: &mut Context<'_>,
        id: ConnectionId,
        connection: &mut Connection,
        event: connection::Event,
    );

    /// Called at the time that was passed to [`Context::set_timer`].
    fn timer(&mut self, cx: &mut Context<'_>) {
        let _ = cx;
    }
}

/// The identity and configuration of a node.
#[derive(Debug)]
pub struct Setup {
    /// The node's identity. Required.
    pub identity: Identity,
    /// The cryptography of its connections. Default: [`FastCrypto`].
    pub provider: Arc<dyn Provider>,
    /// The node's limits and delays. Default: [`node::Config::default`].
    pub node: node::Config,
    /// The limits and delays of its connections, and the protocols that it serves.
    /// [`serving`](Self::serving) adds the protocols. The node accepts TLS only if it also proposes it.
    /// Default: [`connection::Config::default`].
    pub connection: connection::Config,
    /// The addresses to listen at. A failure is reported as a violation, and the node does not start. Default: none.
    pub listen: Vec<SocketAddr>,
}

impl Setup {
    /// Creates a setup that serves `protocols`, with default limits, [`FastCrypto`] and no listener.
    pub fn serving(identity: Identity, protocols: &[ProtocolId]) -> Self {
        let protocols = protocols.iter().cloned().collect();
        Self {
            identity,
            provider: Arc::new(FastCrypto),
            node: node::Config::default(),
            connection: connection::Config { protocols, ..connection::Config::default() },
            listen: Vec::new(),
        }
    }
}
