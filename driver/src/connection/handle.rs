//! The application's handle to a connection.

use std::{
    fmt,
    sync::{Arc, atomic::Ordering},
    time::Duration,
};

use septa_core::{
    ConnectionId, Instant, Multiaddr, PeerId, ProtocolId, PublicKey, Role,
    connection::{CloseReason, OpenError, Security, Stats, StreamId, Tracking, codes},
    node::Path,
};

use super::{inner::Line, shared::Shared, stream::Stream};
use crate::{error::OpenStreamError, lease::Lease};

/// An open connection to an authenticated peer. Cheap to clone.
///
/// The connection belongs to its node, so dropping this handle does not close it.
#[derive(Clone)]
pub struct Connection {
    handle: Handle,
    peer: PeerId,
    lease: Lease,
}

impl Connection {
    pub(crate) fn new(handle: Handle, peer: PeerId) -> Self {
        Self { handle, peer, lease: Lease::default() }
    }

    /// Makes the connection and its streams keep their node running.
    pub(crate) fn with_lease(self, lease: &Lease) -> Self {
        Self { lease: lease.clone(), ..self }
    }

    fn stream(&self, id: StreamId) -> Stream {
        let mut stream = Stream::new(self.handle.clone(), id);
        stream.lease = self.lease.clone();
        stream
    }

    /// The connection's ID within its node; `None` if it belongs to none.
    pub fn id(&self) -> Option<ConnectionId> {
        self.handle.shared().owner.id()
    }

    /// The peer's ID.
    pub fn peer_id(&self) -> PeerId {
        self.peer
    }

    /// The peer's authenticated public key. `None` only if the connection has failed.
    pub fn remote_public_key(&self) -> Option<PublicKey> {
        self.handle.shared().update(|inner| inner.core().ok().and_then(|core| core.remote_public_key()))
    }

    /// How the connection is encrypted. `None` only if the connection has failed.
    pub fn security(&self) -> Option<Security> {
        self.handle.shared().update(|inner| inner.core().ok().and_then(|core| core.security()))
    }

    /// A value that is equal on both ends and unique to this connection: the Noise handshake hash, or TLS's exporter.
    ///
    /// An application signs it to bind its own authentication to the connection. `None` only if the connection has
    /// failed.
    pub fn channel_binding(&self) -> Option<[u8; 32]> {
        self.handle.shared().update(|inner| inner.core().ok().and_then(|core| core.channel_binding()))
    }

    /// Whether this end dialed or listened.
    pub fn role(&self) -> Role {
        self.handle.shared().role
    }

    /// Whether the connection is direct or relayed.
    pub fn path(&self) -> Path {
        self.handle.shared().owner.path()
    }

    /// The address of the peer, without its peer ID. On a circuit, it is the one through the relay.
    #[doc(alias = "remote_address")]
    pub fn remote_addr(&self) -> Multiaddr {
        self.handle.shared().ends().endpoints(self.path()).remote
    }

    /// The address of this end. On a circuit, it is that of the connection to the relay.
    pub fn local_addr(&self) -> Multiaddr {
        self.handle.shared().ends().local_addr()
    }

    /// Opens a stream for the first of `protocols` that the peer supports.
    ///
    /// With a single protocol this does not wait for the peer. Data can be written immediately and is sent together
    /// with the proposal; the first read reports a refusal. With several protocols, this waits for the peer's choice.
    /// In both cases it waits while the peer has too many unanswered streams. Dropping the future abandons the stream.
    ///
    /// # Errors
    /// See [`OpenStreamError`].
    #[doc(alias = "open_bi")]
    pub async fn open_stream(&self, protocols: &[ProtocolId]) -> Result<Stream, OpenStreamError> {
        if self.path().circuit().is_some_and(|circuit| circuit.is_restricted) {
            return Err(OpenStreamError::LimitedRelay);
        }
        let id = open(self.handle.shared(), protocols).await?;
        let mut stream = self.stream(id);
        if protocols.len() > 1 {
            stream.negotiated().await?;
        }
        Ok(stream)
    }

    /// Waits for the next stream of the application's [own handshake](septa_core::connection::OwnHandshake).
    ///
    /// The streams of all other protocols go to [`Node::serve`](crate::Node::serve) or
    /// [`Node::accept`](crate::Node::accept).
    ///
    /// Several tasks can call this at once; each stream goes to one of them. Dropping the future loses nothing.
    ///
    /// # Errors
    /// The connection has ended. The error is the reason.
    #[doc(alias = "accept_bi")]
    pub async fn accept_stream(&self) -> Result<Stream, CloseReason> {
        let shared = self.handle.shared();
        let next = shared.wait_in_turn(Line::Accept, |inner| match inner.next_inbound() {
            Some(id) => Some(Ok(id)),
            None => inner.reason().map(Err),
        });
        next.await.map(|id| self.stream(id))
    }

    /// Waits until the connection has ended and returns the reason.
    pub async fn closed(&self) -> CloseReason {
        self.handle.shared().wait(|inner| &mut inner.phase, |inner| inner.over()).await
    }

    /// The reason why the connection is closing or has ended, if it is.
    pub fn close_reason(&self) -> Option<CloseReason> {
        self.handle.shared().update(|inner| inner.reason())
    }

    /// Closes the connection gracefully. Returns immediately; [`closed`](Self::closed) waits.
    ///
    /// New streams are refused and written data is sent. Then the peer is told `code` (see
    /// [`septa_core::connection::codes::connection`]). The close lasts while a slow peer makes progress; see
    /// [`septa_core::Connection::close`] for its limits.
    pub fn close(&self, code: u32) {
        self.handle.shared().close(code);
    }

    /// Smoothed round-trip time of the connection's keep-alive pings; `None` before the first answer.
    pub fn rtt(&self) -> Option<Duration> {
        self.handle.shared().update(|inner| inner.core().ok().and_then(|core| core.rtt()))
    }

    /// Counters since the connection was created.
    pub fn stats(&self) -> Stats {
        self.handle.shared().update(|inner| inner.core().map(|core| core.stats()).unwrap_or_default())
    }

    /// Memory used by the buffers of the connection's streams and the tables that grow with them, in bytes.
    ///
    /// Buffers count by capacity; see [`septa_core::Connection::memory_used`]. Those borrowed from a thread count while
    /// the connection holds them, so the figure depends on what else the thread does. Up to 66 KiB of encrypted data
    /// that wait for the socket are not included.
    pub fn memory_used(&self) -> usize {
        self.handle.shared().with_lock(|inner| inner.core().map(|core| core.memory_used()).unwrap_or_default())
    }

    /// Opens a machine's stream without waiting for the stream limit or the peer. `None` if the connection takes none now.
    pub(crate) fn try_open_stream(&self, now: Instant, protocols: &[ProtocolId]) -> Option<Stream> {
        let id = self.handle.shared().update_and_wake(|inner| {
            let core = inner.core().ok()?;
            let id = core.open(now, protocols).ok()?;
            core.stream(id).set_tracking(Tracking::Reported);
            Some(id)
        })?;
        Some(self.stream(id))
    }

    /// Never ends. After each poll, it is woken when the stream limit no longer blocks this end.
    pub(crate) async fn watch_stream_limit(self) {
        self.handle.shared().wait(|inner| &mut inner.opening, |_| None).await
    }

    pub(crate) fn handle(&self) -> &Handle {
        &self.handle
    }
}

/// Opens a stream for the first of `protocols` that the peer supports, once the stream limit allows it.
async fn open(shared: &Arc<Shared>, protocols: &[ProtocolId]) -> Result<StreamId, OpenStreamError> {
    let id = shared.wait_in_turn(Line::Open, |inner| {
        let now = shared.now();
        let opened = match inner.core() {
            Ok(core) => core.open(now, protocols),
            Err(reason) => Err(OpenError::ConnectionLost(reason)),
        };
        match opened {
            Err(OpenError::Blocked) => None,
            opened => Some(opened),
        }
    });
    Ok(id.await?)
}

impl fmt::Debug for Connection {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Connection")
            .field("peer", &self.peer)
            .field("remote", &self.handle.shared().ends().remote_addr())
            .field("close_reason", &self.close_reason())
            .finish_non_exhaustive()
    }
}

/// A reference that keeps a connection open. When the last one is dropped, the connection closes gracefully.
pub(crate) struct Handle(Arc<Shared>);

impl Handle {
    pub(crate) fn new(shared: &Arc<Shared>) -> Self {
        shared.handles.fetch_add(1, Ordering::Relaxed);
        Self(shared.clone())
    }

    pub(crate) fn shared(&self) -> &Arc<Shared> {
        &self.0
    }
}

impl Clone for Handle {
    fn clone(&self) -> Self {
        Self::new(&self.0)
    }
}

impl Drop for Handle {
    fn drop(&mut self) {
        if self.0.handles.fetch_sub(1, Ordering::AcqRel) == 1 {
            self.0.close(codes::connection::NO_ERROR);
        }
    }
}
