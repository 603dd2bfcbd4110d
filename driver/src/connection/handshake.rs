//! The application's handshake on a connection.

use bytes::Bytes;
use septa_core::{
    ProtocolId, ProtocolSet,
    channel::handshake::Rejection,
    connection::{CloseReason, HandshakeError},
};

use super::{handle::Connection, inner::Inner};

/// The application handshake.
///
/// With [`HandshakeMode::Application`](septa_core::connection::HandshakeMode::Application), both applications exchange
/// messages and then accept or reject each other. Until then only ping and identify are served. The whole handshake
/// must be complete by the deadline of that mode.
///
/// With an [`OwnHandshake`](septa_core::connection::OwnHandshake), they use a protocol of their own instead, on streams
/// that they open with [`open_stream`](Connection::open_stream) and accept with
/// [`accept_stream`](Connection::accept_stream). Then each end calls [`finalize`](Connection::finalize) or
/// [`reject`](Connection::reject).
impl Connection {
    /// Sends a handshake message, which the peer's application [receives](Self::handshake_recv).
    ///
    /// A message has at most [`MAX_MESSAGE_LEN`](septa_core::channel::handshake::MAX_MESSAGE_LEN) bytes. Each end can
    /// send up to [`MAX_MESSAGES`](septa_core::channel::handshake::MAX_MESSAGES).
    ///
    /// # Errors
    /// See [`HandshakeError`]. Nothing was sent.
    pub fn handshake_send(&self, message: &[u8]) -> Result<(), HandshakeError> {
        self.in_handshake(|core, now| core.handshake_send(now, message))
    }

    /// Waits for the next handshake message. `None` once the handshake is complete.
    ///
    /// Dropping the future loses nothing.
    ///
    /// # Errors
    /// The connection has ended. The error is the reason. All earlier messages were received before.
    pub async fn handshake_recv(&self) -> Result<Option<Bytes>, CloseReason> {
        let next = self.handle().shared().wait(
            |inner| &mut inner.phase,
            |inner| {
                let (message, is_ready) = match inner.core() {
                    Ok(core) => (core.handshake_recv(), core.is_ready()),
                    Err(reason) => return Some(Err(reason)),
                };
                match (message, inner.reason()) {
                    (Some(message), _) => Some(Ok(Some(message))),
                    (None, Some(reason)) => Some(Err(reason)),
                    (None, None) => is_ready.then_some(Ok(None)),
                }
            },
        );
        next.await
    }

    /// Limits the protocols that the peer can use after the handshake, in addition to ping and identify.
    ///
    /// This holds for the lifetime of the connection, whatever is served to other peers later. Without it, the peer can
    /// use all served protocols.
    ///
    /// # Errors
    /// See [`HandshakeError`]. Nothing changed.
    pub fn prepare(&self, protocols: impl IntoIterator<Item = ProtocolId>) -> Result<(), HandshakeError> {
        let protocols: ProtocolSet = protocols.into_iter().collect();
        self.in_handshake(|core, now| core.prepare(now, protocols))?;
        self.handle().shared().with_lock(Inner::set_prepared);
        Ok(())
    }

    /// Accepts the peer, and waits until it has accepted this end: then the connection is ready.
    ///
    /// Dropping the future does not withdraw the acceptance.
    ///
    /// # Errors
    /// See [`HandshakeError`]. If the peer rejected this end, [`rejection`](Self::rejection) returns its reason.
    pub async fn finalize(&self) -> Result<(), HandshakeError> {
        self.in_handshake(septa_core::Connection::finalize)?;
        self.ready().await.map_err(HandshakeError::ConnectionLost)
    }

    /// Rejects the peer and closes the connection.
    ///
    /// The peer is told `code`, whose meaning the applications define, and `reason`, a text for people of at most
    /// [`MAX_REASON_LEN`](septa_core::channel::handshake::MAX_REASON_LEN) bytes.
    ///
    /// # Errors
    /// See [`HandshakeError`]. Nothing changed.
    pub fn reject(&self, code: u8, reason: &str) -> Result<(), HandshakeError> {
        self.in_handshake(|core, now| core.reject(now, code, reason))
    }

    /// Returns which end rejected the other, with the code and the reason; `None` if neither did.
    ///
    /// It stays available as long as there is a handle to the connection.
    pub fn rejection(&self) -> Option<Rejection> {
        self.handle().shared().update(|inner| inner.core().ok().and_then(|core| core.rejection().cloned()))
    }

    /// Waits until both applications have accepted each other. Returns immediately if the handshake is automatic.
    ///
    /// # Errors
    /// The connection has ended. The error is the reason.
    pub async fn ready(&self) -> Result<(), CloseReason> {
        let ready = self.handle().shared().wait(
            |inner| &mut inner.phase,
            |inner| match inner.reason() {
                Some(reason) => Some(Err(reason)),
                None => inner.core().is_ok_and(|core| core.is_ready()).then_some(Ok(())),
            },
        );
        ready.await
    }

    fn in_handshake<T>(
        &self,
        command: impl FnOnce(&mut septa_core::Connection, septa_core::Instant) -> Result<T, HandshakeError>,
    ) -> Result<T, HandshakeError> {
        let shared = self.handle().shared();
        let now = shared.now();
        shared.update_and_wake(|inner| match inner.core() {
            Ok(core) => command(core, now),
            Err(reason) => Err(HandshakeError::ConnectionLost(reason)),
        })
    }
}
