//! Limits the data that a TCP socket holds unsent.

use std::{io, ops::Range};

use septa_core::connection::MIN_BULK_TRANSMIT;
use socket2::SockRef;

/// Lengths of writes that end their kernel buffer. Shorter ones should share packets, and longer ones fill it anyway.
const SEPARATE_WRITES: Range<usize> = MIN_BULK_TRANSMIT..48 * 1024;

/// Implements [`SocketWriter::set_unsent_limit`](crate::runtime::SocketWriter::set_unsent_limit) for one socket.
#[derive(Debug, Default)]
pub struct UnsentLimit {
    is_set: bool,
}

#[cfg_attr(not(any(target_os = "linux", target_os = "android")), expect(unused_variables, reason = "not supported"))]
impl UnsentLimit {
    /// Sets `TCP_NOTSENT_LOWAT`.
    ///
    /// # Errors
    /// The system has no such option that holds back writes, or refuses it.
    pub fn set(&mut self, socket: &SockRef<'_>, limit: u32) -> io::Result<()> {
        #[cfg(any(target_os = "linux", target_os = "android"))]
        let result = socket.set_tcp_notsent_lowat(limit);
        #[cfg(not(any(target_os = "linux", target_os = "android")))]
        let result = Err(io::ErrorKind::Unsupported.into());

        self.is_set |= result.is_ok();
        result
    }

    /// Writes to a non-blocking socket so that the limit applies to the next write. `None` means that the caller should
    /// write as usual: there is no limit, or the socket is full.
    ///
    /// Linux checks the limit only when it starts a buffer. Without `MSG_EOR`, it appends up to 64 KiB to the last one.
    #[inline]
    pub fn write<'s>(&self, socket: impl FnOnce() -> SockRef<'s>, data: &[u8]) -> Option<io::Result<usize>> {
        if self.is_set && SEPARATE_WRITES.contains(&data.len()) {
            #[cfg(any(target_os = "linux", target_os = "android"))]
            match socket().send_with_flags(data, libc::MSG_EOR | libc::MSG_NOSIGNAL) {
                Err(error) if error.kind() == io::ErrorKind::WouldBlock => {}
                written => return Some(written),
            }
        }
        None
    }
}
