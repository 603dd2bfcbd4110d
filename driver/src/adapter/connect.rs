//! Sockets that connect from a port which others use too, as hole punching needs.

use std::{io, net::SocketAddr};

use socket2::{Domain, Protocol, SockRef, Socket, Type};

/// Begins to connect from `local` with a non-blocking socket, which an adapter passes to its runtime.
///
/// When it has become writable, `take_error` tells whether it is connected.
///
/// # Errors
/// A socket that does not [share](share_port) it has the port, or a connection between these addresses exists.
pub fn connect_from(local: SocketAddr, remote: SocketAddr) -> io::Result<std::net::TcpStream> {
    let socket = Socket::new(Domain::for_address(remote), Type::STREAM, Some(Protocol::TCP))?;
    if remote.is_ipv6() {
        socket.set_only_v6(true)?;
    }
    share_port(SockRef::from(&socket))?;
    socket.set_nonblocking(true)?;
    socket.bind(&local.into())?;
    match socket.connect(&remote.into()) {
        Err(error) if !is_in_progress(&error) => Err(error),
        _ => Ok(socket.into()),
    }
}

/// Lets other sockets of this user bind the port of `socket`.
///
/// Call it on a listener only after it is bound. Otherwise two nodes that are started on one port both seem to work.
///
/// # Errors
/// The system does not support it.
pub fn share_port(socket: SockRef<'_>) -> io::Result<()> {
    #[cfg(all(unix, not(any(target_os = "solaris", target_os = "illumos", target_os = "cygwin"))))]
    socket.set_reuse_port(true)?;
    socket.set_reuse_address(true)
}

fn is_in_progress(error: &io::Error) -> bool {
    #[cfg(unix)]
    if error.raw_os_error() == Some(libc::EINPROGRESS) {
        return true;
    }
    error.kind() == io::ErrorKind::WouldBlock
}
