//! The sockets of a [`Host`] without an async runtime, on mio (feature `mio`).
//!
//! [`Sockets`] runs an [`EventLoop`](crate::EventLoop) on the caller's thread. Like the [parts of
//! adapters](crate::adapter), it accesses the operating system.

mod binding;
mod net;
mod reactor;
mod runtime;
mod signal;
mod sockets;
#[cfg(test)]
mod tests;
mod workers;

use std::{io, sync::Arc};

#[cfg(feature = "aws-lc-rs")]
use septa_core::crypto::AwsLc as DefaultProvider;
#[cfg(not(feature = "aws-lc-rs"))]
use septa_core::crypto::RustCrypto as DefaultProvider;
use septa_core::{
    Host, Identity, Instant,
    host::{BuildError, HostBuilder},
    multiaddr::notation,
    websocket,
};
use septa_tls::Tls;
pub use sockets::Sockets;

use crate::adapter::{self, MonotonicClock, OsSeeds};

/// Creates a host with the default settings, and its sockets.
///
/// The host speaks Noise and TLS over TCP and WebSocket, and QUIC with the feature `quic`. It signs its addresses, and
/// punches holes from its listening port.
///
/// # Errors
/// The operating system provides no randomness, or no further descriptors.
pub fn start(identity: impl Into<Arc<Identity>>) -> io::Result<(Host, Sockets)> {
    start_with(identity, HostBuilder::build)
}

/// Works like [`start`]. `build` gets a builder and the current time, changes the settings and creates the host.
///
/// The builder has TLS, which [`max_heap`](HostBuilder::max_heap) cannot bound.
///
/// # Errors
/// Those of [`start`], and [`InvalidInput`](io::ErrorKind::InvalidInput) with the error of `build`.
pub fn start_with(
    identity: impl Into<Arc<Identity>>,
    build: impl FnOnce(HostBuilder, Instant) -> Result<Host, BuildError>,
) -> io::Result<(Host, Sockets)> {
    let identity = identity.into();
    let seeds = OsSeeds::new()?;
    let clock = MonotonicClock::new();

    let tls = Tls::new(identity.clone(), Arc::new(DefaultProvider), seeds.draw());
    let tls = Arc::new(tls.aes_instructions(adapter::has_aes_instructions()).clock(adapter::unix_time));
    let builder =
        Host::builder(identity.clone(), seeds.draw()).tls(tls.clone()).dialable(|addr| !notation::is_carrier(addr));
    let mut host = build(builder, clock.now()).map_err(|error| io::Error::new(io::ErrorKind::InvalidInput, error))?;
    if !host.sign_addrs(clock.now(), adapter::unix_time(), identity) {
        return Err(io::Error::new(io::ErrorKind::InvalidInput, "create the host with the builder that was passed"));
    }

    let config = websocket::Config::default();
    #[cfg(feature = "wss")]
    let config = config.with_tls(Arc::new(crate::websocket::SystemTls::default()));
    if !host.node().transports().contains(septa_core::multiaddr::Transport::WebSocket) {
        host.node_mut().enable_websocket(config);
    }

    let sockets = Sockets::attach(&mut host, clock, tls)?;
    Ok((host, sockets))
}
