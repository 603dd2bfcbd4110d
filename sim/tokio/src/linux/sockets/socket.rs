//! What all kinds of sockets have in common.

use std::{
    ffi::c_int,
    io::{self, ErrorKind},
    net::Shutdown,
    sync::Arc,
};

use septa_sim_libc::{Address, Answer, Errno, Incoming, Route, c};

use crate::platform::{descriptors::Object, refusal::refuse};

/// The level and the name of a socket option.
pub(super) type OptionId = (c_int, c_int);

/// The calls that only sockets have. None of them waits: they fail with `EAGAIN` instead.
pub(super) trait Socket: Object {
    fn is_stream(&self) -> bool;

    fn bind(&self, address: &Address) -> Answer<()>;

    fn listen(&self) -> Answer<()> {
        Err(Errno(c::EOPNOTSUPP))
    }

    fn accept(&self) -> Answer<(Arc<dyn Object>, Address)> {
        Err(Errno(c::EOPNOTSUPP))
    }

    /// After `EINPROGRESS`, further calls return `EALREADY`, and then the result.
    fn connect(&self, address: &Address) -> Answer<()>;

    fn shutdown(&self, _how: Shutdown) -> Answer<()> {
        Err(refuse(&format!("called `shutdown` on {}, which is not simulated. Close it instead", self.describe())))
    }

    fn local_address(&self) -> Address;

    fn peer_address(&self) -> Answer<Address>;

    fn option(&self, id: OptionId) -> Answer<Vec<u8>>;

    fn set_option(&self, id: OptionId, value: &[u8]) -> Answer<()>;

    fn send(&self, bytes: &[u8], route: &Route) -> Answer;

    fn receive(&self, buffer: &mut [u8], is_peek: bool) -> Answer<Incoming>;
}

/// Converts an error of the engine.
pub(super) fn errno(error: io::Error) -> Errno {
    Errno(match error.kind() {
        ErrorKind::WouldBlock => c::EAGAIN,
        ErrorKind::AddrInUse => c::EADDRINUSE,
        ErrorKind::AddrNotAvailable => c::EADDRNOTAVAIL,
        ErrorKind::BrokenPipe => c::EPIPE,
        ErrorKind::ConnectionAborted => c::ECONNABORTED,
        ErrorKind::ConnectionRefused => c::ECONNREFUSED,
        ErrorKind::ConnectionReset => c::ECONNRESET,
        ErrorKind::HostUnreachable => c::EHOSTUNREACH,
        ErrorKind::NetworkDown => c::ENETDOWN,
        ErrorKind::NotConnected => c::ENOTCONN,
        ErrorKind::OutOfMemory => c::ENOMEM,
        ErrorKind::PermissionDenied => c::EPERM,
        ErrorKind::TimedOut => c::ETIMEDOUT,
        // `Simulation::fail_accepts` takes any kind.
        _ => c::EIO,
    })
}

/// Copies as much of a datagram as fits.
pub(super) fn copy_datagram(data: &[u8], from: Address, buffer: &mut [u8]) -> Incoming {
    let len = data.len().min(buffer.len());
    buffer[..len].copy_from_slice(&data[..len]);
    Incoming { len, truncated: data.len() - len, from: Some(from), to: None }
}

/// Returns `events` if the condition holds, and otherwise none.
pub(super) fn when(condition: bool, events: u32) -> u32 {
    if condition { events } else { 0 }
}
