//! The interface to the web's TLS, which needs certificate authorities, files and a clock.

use alloc::{boxed::Box, string::String, vec::Vec};
use core::{fmt, time::Duration};

use crate::{Instant, sync::Arc};

/// Begins the TLS sessions of `/tls/ws`. Errors are texts for people.
///
/// The feature `wss` of the driver and the adapters has an implementation, `websocket::SystemTls`.
pub trait Tls: fmt::Debug + Send + Sync {
    /// Begins a session with the server of this DNS name or IP.
    fn client(&self, name: &str) -> Result<Box<dyn TlsSession>, String>;

    /// Begins a session with a client.
    fn server(&self, now: Instant) -> Result<Box<dyn TlsSession>, String>;

    /// Checks that there is a certificate for [`server`](Self::server), before a listener starts.
    fn check_certificate(&self) -> Result<(), String>;

    /// Returns the time until that certificate expires, or why dialers refuse it now.
    ///
    /// A node that listens on `/tls/ws` asks every second, and reports [`Component::Certificate`](crate::node::Component).
    /// It stops at `None`, which is the default.
    fn certificate_expires_in(&self, _now: Instant) -> Option<Result<Duration, String>> {
        None
    }

    /// Offers a way to run blocking work. An async node calls the methods that take `now` under its locks.
    #[doc(hidden)]
    fn set_spawn_blocking(&self, _spawn: SpawnBlocking) {}
}

/// Starts blocking work on a thread where it delays no task.
pub type SpawnBlocking = Arc<dyn Fn(Box<dyn FnOnce() + Send>) + Send + Sync>;

/// One TLS session, without I/O.
pub trait TlsSession: Send + Sync {
    /// Takes bytes of the socket, and appends their plaintext. Returns true once the peer has closed the session.
    fn handle_recv(&mut self, data: &[u8], plaintext: &mut Vec<u8>) -> Result<bool, String>;

    /// Queues all of `plaintext`, also during the handshake. If it `is_last`, a `close_notify` follows.
    fn send(&mut self, plaintext: &[u8], is_last: bool);

    /// Whether [`poll_transmit`](Self::poll_transmit) has bytes.
    fn wants_transmit(&self) -> bool;

    /// Writes the next bytes for the socket, and returns their number.
    fn poll_transmit(&mut self, out: &mut [u8]) -> usize;
}
