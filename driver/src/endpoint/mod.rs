//! Endpoints: an identity with its listeners and connections.
//!
//! This layer builds on connections and services. It reaches a node only through [`Supervisor`].

mod accept;
mod builder;
mod dial;
mod inner;
mod listener;
mod listening;
mod owner;
mod ports;
mod profile;
mod target;

use std::{fmt, sync::Arc, time::Duration};

use septa_core::{ExpectedPeer, Identity, Multiaddr, PeerId, ProtocolId, PublicKey};

pub(crate) use self::{
    accept::listen,
    inner::EndpointInner,
    owner::{ListenerStatus, Origin, Supervisor},
    target::Target,
};
pub use self::{
    builder::{EndpointBuilder, Limits},
    dial::expected_peer,
    listener::Listener,
    profile::PROTOCOL_VERSION,
};
use crate::{
    connection::Connection,
    error::{ConnectError, ListenError},
    runtime::Runtime,
};

/// One endpoint on the network: an identity, listeners and connections. Cheap to clone.
///
/// Dropping the last clone does not stop it: connections and listeners live as long as their handles.
/// [`shutdown`](Self::shutdown) ends everything.
#[derive(Clone)]
pub struct Endpoint(Arc<EndpointInner>);

/// Counters of an endpoint.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
#[non_exhaustive]
pub struct EndpointStats {
    /// Current connections, including those being established.
    pub connections: usize,
    /// Running tasks of the endpoint.
    ///
    /// There is one for each connection and listener.
    pub live_tasks: usize,
    /// Tasks that panicked, which is a bug. Only their own connections were lost.
    pub panicked_tasks: u64,
    /// Inbound connections dropped because of [`Limits::max_connections`].
    pub refused_connections: u64,
    /// Number of protocols and addresses that are not announced to peers. The last identify message would have been
    /// longer than they read: about sixty thousand bytes, and 256 addresses. These protocols are still served.
    pub unannounced: usize,
}

impl Endpoint {
    pub(crate) fn into_inner(self) -> Arc<EndpointInner> {
        self.0
    }

    /// Starts configuring an endpoint that proves `identity` to its peers.
    pub fn builder(identity: Identity) -> EndpointBuilder {
        EndpointBuilder::new(identity)
    }

    pub(crate) fn new(inner: EndpointInner) -> Self {
        Self(Arc::new(inner))
    }

    /// This endpoint's peer ID.
    pub fn peer_id(&self) -> PeerId {
        self.0.credentials.peer_id()
    }

    /// The public key that the peer ID is derived from.
    pub fn public_key(&self) -> &PublicKey {
        self.0.credentials.public_key()
    }

    /// The runtime that runs the endpoint's tasks.
    pub fn runtime(&self) -> &Arc<dyn Runtime> {
        &self.0.runtime
    }

    /// The addresses that the endpoint listens on, with their actual ports.
    pub fn listen_addrs(&self) -> Vec<Multiaddr> {
        self.0.listen_addrs()
    }

    /// The current counters.
    pub fn stats(&self) -> EndpointStats {
        self.0.stats()
    }

    /// Listens on `/ip4/../tcp/..` or `/ip6/../tcp/..`; port 0 selects a free port. With the feature `quic`, also on
    /// `../udp/../quic-v1`.
    ///
    /// [`Listener::local_addr`] returns the actual port. When this returns, connections are being accepted.
    ///
    /// # Errors
    /// The address is unsuitable or in use, or the endpoint was shut down. No listener was started.
    pub async fn listen(&self, addr: &Multiaddr) -> Result<Listener, ListenError> {
        listen(&self.0, addr, None).await
    }

    /// Connects to `addr` and waits until streams can be opened.
    ///
    /// If the address ends in `/p2p/..`, only that peer is accepted, whatever `expected` allows. To require a peer ID
    /// in the address, use [`expected_peer`](crate::expected_peer). Names are resolved, and their addresses tried 250
    /// ms apart, alternating between IPv6 and IPv4, until one connects. Dropping the future abandons all attempts.
    ///
    /// # Errors
    /// See [`ConnectError`].
    pub async fn connect(&self, addr: &Multiaddr, expected: ExpectedPeer) -> Result<Connection, ConnectError> {
        dial::connect(&self.0, addr, expected).await
    }

    /// Replaces the protocols that the application serves, and notifies the peers.
    ///
    /// This also applies to open connections. Streams that are already negotiated continue.
    pub fn serve(&self, protocols: impl IntoIterator<Item = ProtocolId>) {
        self.0.serve(protocols);
    }

    /// Sends this node's current identify information to every peer that supports identify push.
    ///
    /// This happens automatically when the served protocols or the listen addresses change. Each connection sends one
    /// push at a time and at most one per [`MIN_PUSH_INTERVAL`](septa_core::protocol::identify::MIN_PUSH_INTERVAL),
    /// with the information that is current then.
    pub fn push_identify(&self) {
        self.0.identify_changed();
    }

    /// Stops listening and closes every connection gracefully.
    ///
    /// At `deadline`, a duration from now, everything that is left is cut off. When this returns, no task of the
    /// endpoint is alive.
    ///
    /// Written data is sent first, even to a peer that pauses its reading. Can be called repeatedly.
    /// Dropping the future does not stop the shutdown. Every other method fails from now on.
    pub async fn shutdown(&self, deadline: Duration) {
        self.0.shutdown(deadline).await;
    }
}

impl fmt::Debug for Endpoint {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Endpoint").field("peer", &self.peer_id()).field("stats", &self.stats()).finish_non_exhaustive()
    }
}
