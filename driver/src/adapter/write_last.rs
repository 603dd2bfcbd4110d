//! Sends the last data of a connection in one segment with its end.

use std::io;

use socket2::SockRef;

/// Writes to a non-blocking socket that is shut down next, for
/// [`SocketWriter::poll_write_last`](crate::runtime::SocketWriter::poll_write_last).
///
/// # Errors
/// The write failed. `WouldBlock` means that the caller should write as usual: the socket is full, or the system cannot
/// hold data back.
#[cfg_attr(not(any(target_os = "linux", target_os = "android")), expect(unused_variables, reason = "not supported"))]
pub fn write_last(socket: &SockRef<'_>, data: &[u8]) -> io::Result<usize> {
    #[cfg(any(target_os = "linux", target_os = "android"))]
    return socket.send_with_flags(data, libc::MSG_MORE | libc::MSG_NOSIGNAL);
    #[cfg(not(any(target_os = "linux", target_os = "android")))]
    Err(io::ErrorKind::WouldBlock.into())
}
