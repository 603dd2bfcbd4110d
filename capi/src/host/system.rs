//! The parts of a host that need an operating system. `page.rs` has their counterparts for a web page.

use std::{
    sync::Arc,
    time::{Duration, SystemTime},
};

#[cfg(feature = "aws-lc-rs")]
use septa_core::crypto::AwsLc as Crypto;
#[cfg(not(feature = "aws-lc-rs"))]
use septa_core::crypto::RustCrypto as Crypto;
use septa_core::{Seed, host::HostBuilder};
use septa_tls::Tls;
use zeroize::Zeroizing;

pub(super) use super::sockets::Socket;
use super::{Host, udp::Udp};
pub(super) use crate::address::{check_reachable, is_dialable, is_reachable};
use crate::{ErrorKind, Result, settings::Settings};

impl Host {
    /// Creates a host with a stored [`key`](Self::key) or a new one.
    ///
    /// Only tests pass a `seed`: it reveals all secrets of the host, and using it twice repeats nonces.
    pub fn new(key: Option<&[u8]>, seed: Option<[u8; 32]>) -> Result<Self> {
        let created = if seed.is_some() { Duration::ZERO } else { unix_time() };
        let seed = seed.map(Seed::from_bytes).map_or_else(system_seed, Ok)?;
        Self::create(key, seed, created, Settings::default())
    }

    /// Creates a host of a simulation. It needs the date, or its topics would repeat sequence numbers after a restart.
    pub fn simulated(key: Option<&[u8]>, seed: [u8; 32], unix_time: Duration) -> Result<Self> {
        Self::create(key, Seed::from_bytes(seed), unix_time, Settings::default())
    }

    /// Adds TLS to `builder`, and prepares QUIC with it.
    pub(super) fn with_tls(&mut self, mut builder: HostBuilder) -> (HostBuilder, Udp) {
        if let Some(congestion) = self.settings.congestion {
            builder = builder.congestion(congestion);
        }

        // The library follows no clock, so the dates of certificates are not checked.
        let tls = Tls::new(self.identity.clone(), Arc::new(Crypto), self.seed.child("tls"));
        let tls = Arc::new(tls.aes_instructions(septa_tls::has_aes_instructions()));
        (builder.tls(tls.clone()), Udp::new(tls, self.seed.child("quic")))
    }
}

#[allow(clippy::disallowed_methods, reason = "this is the boundary where randomness enters")]
fn system_seed() -> Result<Seed> {
    let mut bytes = Zeroizing::new([0; 32]);
    getrandom::fill(&mut *bytes)
        .map_err(|error| ErrorKind::System.because(format_args!("the system gives no randomness: {error}")))?;
    Ok(Seed::from_bytes(*bytes))
}

#[allow(clippy::disallowed_methods, reason = "this is the boundary where the date enters")]
fn unix_time() -> Duration {
    SystemTime::now().duration_since(SystemTime::UNIX_EPOCH).unwrap_or_default()
}
