//! What a host needs of the operating system besides sockets: the time, randomness, addresses and errors.

use std::{
    io,
    net::SocketAddr,
    time::{Duration, SystemTime},
};

use septa_core::{
    Instant, Multiaddr, Seed,
    node::{DialFailure, Endpoints},
};

/// The clock of a host and all its connections.
#[derive(Clone, Copy)]
pub(crate) struct Clock(std::time::Instant);

impl Clock {
    pub(crate) fn start() -> Self {
        Self(std::time::Instant::now())
    }

    pub(crate) fn now(self) -> Instant {
        Instant::EPOCH.saturating_add(self.0.elapsed())
    }
}

/// Reads the wall clock.
#[allow(dead_code, reason = "only programs that sign addresses or messages need it")]
pub(crate) fn unix_time() -> Duration {
    SystemTime::now().duration_since(SystemTime::UNIX_EPOCH).unwrap_or_default()
}

/// Reads 32 random bytes from the operating system.
#[allow(clippy::disallowed_methods, reason = "this is where randomness enters")]
pub(crate) fn seed() -> io::Result<Seed> {
    let mut bytes = [0; 32];
    getrandom::fill(&mut bytes).map_err(io::Error::other)?;
    Ok(Seed::from_bytes(bytes))
}

/// The addresses of a socket's two ends.
pub(crate) fn endpoints(local: SocketAddr, remote: SocketAddr) -> Endpoints {
    Endpoints { local: Multiaddr::from_socket_addr(local), remote: Multiaddr::from_socket_addr(remote) }
}

/// Classifies the error of a dial.
pub(crate) fn failure(error: &io::Error) -> DialFailure {
    match error.kind() {
        io::ErrorKind::ConnectionRefused => DialFailure::Refused,
        io::ErrorKind::HostUnreachable | io::ErrorKind::NetworkUnreachable | io::ErrorKind::AddrNotAvailable => {
            DialFailure::Unreachable
        }
        io::ErrorKind::TimedOut => DialFailure::TimedOut,
        _ => DialFailure::Other,
    }
}
