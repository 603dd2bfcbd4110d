//! Many peers on one runtime: the async glue around [`septa_core::node`].
//!
//! A [`Node`] decides which peers to dial and when, which to admit, and which connection to keep of two.
//!
//! The core makes these decisions and reports them as [`Event`]s. The tasks here carry them out: one for the node, one
//! for each connection, listener and dial, and short ones that ask each new peer to identify itself.

mod abandoned;
mod accept_queue;
mod attempt;
mod banning;
mod binding;
mod builder;
mod carriers;
mod circuits;
mod component;
mod confined;
mod connecting;
mod error;
mod flush;
mod guard;
mod health;
mod incoming;
mod interfaces;
mod known;
mod lag;
mod metrics;
mod persister;
mod reach;
mod serve;
mod shared;
mod shutdown;
mod subscription;
mod supervisor;
mod task;

pub(crate) use attempt::connect_failure;
pub(crate) use interfaces::leaves_machine;

use std::{
    fmt,
    future::poll_fn,
    sync::{Arc, OnceLock},
    task::Poll,
};

pub use builder::{NodeBuilder, NodeLimits, Recollection};
pub use error::{BanError, BuildError, OpenError, PeerError, ReachError, ShutDown, ShutdownError};
pub use guard::NodeGuard;
pub use health::{Health, ListenerHealth, MAX_STORE_TIME};
pub use incoming::{InboundStream, IncomingStreams};
pub use septa_core::machine::AcceptError;
pub use septa_core::node::{
    Backoff, Ban, BanSubject, BookError, Component, Config, DebugSnapshot, DialError, DialFailure, Dialed, Event,
    EventKind, FailedAttempt, Intent, KeepError, KnownAddr, KnownPeer, Misbehaviour, NodeStats, PeerInfo, PeerState,
    PeerTotals, Provenance, Rate, Scope, Undelivered, UndeliveredCause, WallTime,
};
use septa_core::{Identity, Instant, PeerId, ProtocolId, PublicKey, node::Node as Core, trace::Propagator};
use shared::NodeShared;
pub use subscription::{EventFilter, MAX_WAITING_EVENTS, Subscription};

pub(crate) use self::{
    shared::{Closing, ClosingHook},
    shutdown::{Participant, Stage, Work},
};
use crate::{
    connection::{Connection, Stream},
    error::OpenStreamError,
    lease::Lease,
    runtime::Runtime,
};

/// How often to try opening a stream while its connection is being replaced by another.
const OPEN_TRIES: usize = 3;

/// One node on the network: an identity, its known peers, and the connections to them. Cheap to clone.
///
/// | to | call |
/// |---|---|
/// | listen | [`bind`](Self::bind) |
/// | connect to a peer, and stay connected | [`keep`](Self::keep) |
/// | wait for that connection | [`connect`](Self::connect) |
/// | connect once, without redials | [`connect_to`](Self::connect_to) |
/// | find out who is at an address | [`dial_addr`](Self::dial_addr) |
/// | send and answer requests | [`typed_requests`](Self::typed_requests) |
/// | send and receive messages | [`typed_channel`](Self::typed_channel) |
/// | open and serve streams | [`open`](Self::open), [`serve`](Self::serve) |
/// | choose who can connect | [`set_allow_list`](Self::set_allow_list) |
/// | learn of connections and failures | [`events`](Self::events) |
/// | end, and learn whether all was delivered | [`shutdown_gracefully`](Self::shutdown_gracefully) |
///
/// Every method is cancel safe: dropping its future loses nothing and leaves no state behind. Where the documentation
/// says so, a request continues after the drop.
///
/// # The end of a node
///
/// Await [`shutdown_gracefully`](Self::shutdown_gracefully) before the program ends. It delivers what was sent, and fails
/// if anything was lost. Afterwards every other method fails with a typed error.
///
/// A node shuts itself down once it has no handle, no listener or relay, and nothing to serve. Each clone is a handle, and
/// so is each stream, channel, subscription or other object of the node. A kept peer is not. To end a server with its
/// handle, use [`shutdown_on_drop`](Self::shutdown_on_drop).
///
/// If the runtime drops a node, as tokio's does when `main` returns, the node writes what its open connections take without
/// blocking. In both cases, it prints to stderr what may be lost. smol and async-std drop nothing when the process exits.
#[derive(Clone)]
#[doc(alias = "Swarm")]
pub struct Node {
    shared: Arc<NodeShared>,
    recollection: Arc<Recollection>,
    pub(crate) lease: Lease,
}

/// # Identity, connections and events
impl Node {
    /// Starts configuring a node that proves `identity` to its peers.
    pub fn builder(identity: Identity) -> NodeBuilder {
        NodeBuilder::new(identity)
    }

    fn new(shared: Arc<NodeShared>, recollection: Recollection) -> Self {
        Self { lease: shared.watch_application(), shared, recollection: Arc::new(recollection) }
    }

    /// Creates a node for a task of the node itself. It is no handle, and nor are the objects that it returns.
    fn for_task(shared: Arc<NodeShared>) -> Self {
        Self { shared, recollection: Arc::default(), lease: Lease::default() }
    }

    /// Works like [`for_task`](Self::for_task).
    pub(crate) fn without_lease(&self) -> Self {
        Self { lease: Lease::default(), ..self.clone() }
    }

    /// This node's peer ID.
    #[doc(alias = "local_peer_id")]
    pub fn peer_id(&self) -> PeerId {
        self.shared.endpoint.credentials.peer_id()
    }

    /// The public key that the peer ID is derived from.
    pub fn public_key(&self) -> &PublicKey {
        self.shared.endpoint.credentials.public_key()
    }

    /// The runtime that runs the node's tasks.
    pub fn runtime(&self) -> &Arc<dyn Runtime> {
        &self.shared.endpoint.runtime
    }

    pub(crate) fn memory(&self) -> septa_core::yamux::MemoryPool {
        self.shared.endpoint.config.yamux.memory.clone()
    }

    /// The result of reading the storage when the node was created.
    pub fn recollection(&self) -> &Recollection {
        &self.recollection
    }

    /// The addresses that identify announces.
    #[cfg(feature = "dht")]
    pub(crate) fn announced_addrs(&self) -> Vec<septa_core::Multiaddr> {
        self.shared.endpoint.announced_addrs()
    }

    /// Returns an open connection to a peer, if there is one that is to stay.
    ///
    /// The connection belongs to the node: dropping the returned handle does not close it.
    pub fn connection(&self, peer: &PeerId) -> Option<Connection> {
        let handle = self.shared.with_lock(|state| {
            let id = state.core.connection_to(peer)?;
            state.connections.get(&id).cloned()
        });
        handle.map(|handle| Connection::new(handle, *peer).with_lease(&self.lease))
    }

    /// Opens a stream to a peer for the first of `protocols` that it supports.
    ///
    /// See [`Connection::open_stream`]. While one of several connections to the peer is being closed as a duplicate,
    /// the stream goes to the one that stays. With nothing but a limited relay, it waits for hole punching.
    ///
    /// # Errors
    /// See [`OpenError`]. The peer must be connected first.
    #[doc(alias("NewStream", "open_bi", "open_substream"))]
    pub async fn open_stream(&self, peer: &PeerId, protocols: &[ProtocolId]) -> Result<Stream, OpenError> {
        let peer = *peer;
        let mut failed = None;
        if self
            .connection(&peer)
            .is_some_and(|connection| connection.path().circuit().is_some_and(|circuit| circuit.is_restricted))
        {
            // If that fails, the connection says why below.
            let _ = self.awaited(peer).await;
        }
        for _ in 0..OPEN_TRIES {
            if self.shared.with_lock(|state| state.shut_down) {
                return Err(ShutDown.into());
            }
            let Some(connection) = self.connection(&peer) else { break };
            if failed.as_ref().is_some_and(|(_, id)| *id == connection.id()) {
                break;
            }
            match connection.open_stream(protocols).await {
                Ok(stream) => return Ok(stream),
                Err(error @ (OpenStreamError::Closing | OpenStreamError::ConnectionLost(_))) => {
                    failed = Some((error, connection.id()));
                }
                Err(error) => return Err(OpenError::Stream { peer, error }),
            }
        }
        Err(failed.map_or(OpenError::NotConnected { peer }, |(error, _)| OpenError::Stream { peer, error }))
    }

    /// Serves a protocol on every connection, and returns the streams that peers open for it.
    ///
    /// Peers that support identify push are notified.
    ///
    /// A [shutdown](Self::shutdown_gracefully) refuses new streams, and waits for the open ones. Those include the streams
    /// that are not accepted yet, so go on accepting or drop the result.
    ///
    /// # Errors
    /// The protocol is already served, or the node was shut down.
    #[doc(alias("SetStreamHandler", "accept_bi"))]
    pub fn accept(&self, protocol: ProtocolId) -> Result<IncomingStreams, AcceptError> {
        let mut streams = self.accept_streams(protocol, true, true)?;
        streams.is_direct = true;
        Ok(streams)
    }

    /// Works like [`accept`](Self::accept). A shutdown refuses the streams only if they are work for the application.
    pub(crate) fn accept_streams(
        &self,
        protocol: ProtocolId,
        is_work: bool,
        is_announced: bool,
    ) -> Result<IncomingStreams, AcceptError> {
        if self.shared.endpoint.serves_itself(&protocol) {
            return Err(AcceptError::Taken { protocol });
        }
        if self.shared.with_lock(|state| state.shut_down) {
            return Err(AcceptError::ShutDown);
        }
        IncomingStreams::new(self, protocol, is_work, is_announced)
    }

    /// Waits for the next connection on which the application must make its handshake.
    ///
    /// End the handshake with [`Connection::finalize`] or [`Connection::reject`]. There are such connections only with
    /// [`HandshakeMode::Application`](septa_core::connection::HandshakeMode::Application), or with an
    /// [`OwnHandshake`](septa_core::connection::OwnHandshake), for which the connection opens and accepts streams of
    /// the application's protocol. Dropping the future loses nothing. Dropping the connection lets its handshake time
    /// out.
    ///
    /// # Errors
    /// The node was shut down.
    pub async fn next_handshake(&self) -> Result<Connection, ShutDown> {
        let mut waiting = Handshaking { shared: &self.shared, key: None };
        poll_fn(|cx| {
            waiting.shared.with_lock(|state| {
                if state.shut_down {
                    return Poll::Ready(Err(ShutDown));
                }
                let Some((handle, peer)) = state.handshakes.pop_front() else {
                    state.handshaking.wait(&mut waiting.key, cx.waker());
                    return Poll::Pending;
                };
                Poll::Ready(Ok(Connection::new(handle, peer).with_lease(&self.lease)))
            })
        })
        .await
    }

    /// The tracer that the builder was given.
    pub(crate) fn propagator(&self) -> Option<Propagator> {
        self.find_extension::<OnceLock<Propagator>>()?.get().copied()
    }

    /// The identity and the cryptography with which to sign in this node's name.
    #[cfg(feature = "gossip")]
    pub(crate) fn signer(&self) -> (Arc<Identity>, Arc<dyn septa_core::crypto::Provider>) {
        (self.shared.endpoint.profile.identity.clone(), self.shared.endpoint.credentials.provider().clone())
    }

    /// Returns the node's one value of type `T`, through which higher layers share state. It must not hold the node.
    pub(crate) fn extension<T: Default + Send + Sync + 'static>(&self) -> Arc<T> {
        self.shared.with_lock(|state| {
            state.extension().unwrap_or_else(|| {
                let new = Arc::<T>::default();
                state.extensions.push(new.clone());
                new
            })
        })
    }

    /// Returns the [extension](Self::extension) of type `T` if it exists.
    pub(crate) fn find_extension<T: Send + Sync + 'static>(&self) -> Option<Arc<T>> {
        self.shared.with_lock(|state| state.extension())
    }

    /// Calls `hook` before a disconnect or a shutdown closes connections, unless the result has been dropped.
    pub(crate) fn before_closing(&self, hook: impl Fn(Closing) + Send + Sync + 'static) -> Arc<ClosingHook> {
        let hook: Arc<ClosingHook> = Arc::new(hook);
        self.shared.with_lock(|state| {
            state.before_closing.retain(|hook| hook.strong_count() > 0);
            state.before_closing.push(Arc::downgrade(&hook));
        });
        hook
    }

    /// Whether the machine has slept, and the connections do not know it yet. They soon will.
    pub(crate) fn is_waking(&self, now: Instant) -> bool {
        let has_slept = self.shared.lead.has_slept(&**self.runtime(), now);
        if has_slept {
            self.shared.call_task();
        }
        has_slept
    }

    /// Reads the core's state.
    pub(crate) fn with_core<T>(&self, read: impl FnOnce(&Core) -> T) -> T {
        self.shared.with_lock(|state| read(&state.core))
    }

    /// Gives the core a command, unless the node was shut down.
    pub(crate) fn command_core<T>(&self, command: impl FnOnce(&mut Core, Instant) -> T) -> Result<T, ShutDown> {
        self.shared.try_update_and_wake(|state, now| command(&mut state.core, now))
    }

    /// Spawns a task that ends before the node does.
    pub(crate) fn spawn(&self, name: &str, task: impl Future<Output = ()> + Send + 'static) {
        self.shared.endpoint.tasks.spawn(name, task);
    }

    /// Publishes an event that does not come from the core.
    pub(crate) fn announce(&self, event: &Event) {
        self.shared.announce(event);
    }

    /// Subscribes to all events from now on.
    #[doc(alias("SwarmEvent", "EventBus"))]
    pub fn events(&self) -> Subscription {
        self.subscribe(EventFilter::new())
    }

    /// Subscribes to the events from now on that `filter` selects.
    pub fn subscribe(&self, filter: EventFilter) -> Subscription {
        Subscription::new(self, filter)
    }
}

impl fmt::Debug for Node {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Node").field("peer", &self.peer_id()).finish_non_exhaustive()
    }
}

/// A caller's entry in the queue for handshakes.
struct Handshaking<'a> {
    shared: &'a NodeShared,
    key: Option<u64>,
}

impl Drop for Handshaking<'_> {
    fn drop(&mut self) {
        self.shared.with_lock(|state| state.handshaking.forget(self.key));
    }
}
