//! The interface of everything that a descriptor can refer to.

use std::{any::Any, ffi::c_int, time::Duration};

use septa_sim_libc::{Answer, Errno, c};

use super::wait_queue::{Events, READABLE, WRITABLE, WaitQueue};

/// A socket, a file or the like. The last `close` drops it.
pub(crate) trait Object: Any + Send + Sync {
    /// Returns a noun with its article, for messages.
    fn describe(&self) -> String;

    /// Reads, or fails with `EAGAIN` if that needs a peer to act first.
    fn read(&self, _buffer: &mut [u8]) -> Answer {
        Err(Errno(c::EINVAL))
    }

    /// Writes as much as fits, or fails with `EAGAIN`.
    fn write(&self, _bytes: &[u8]) -> Answer {
        Err(Errno(c::EINVAL))
    }

    /// Returns the current events. The wait queue must be notified when another one occurs.
    fn readiness(&self) -> Events {
        READABLE | WRITABLE
    }

    /// Returns `None` for an object that is always ready, as a file is. epoll rejects those.
    fn wait_queue(&self) -> Option<&WaitQueue> {
        None
    }

    /// Returns how long a blocking call waits for these events.
    fn timeout(&self, _events: Events) -> Option<Duration> {
        None
    }

    /// Answers `FIONREAD`.
    fn unread_len(&self) -> Answer {
        Err(Errno(c::ENOTTY))
    }

    /// Returns the type bits of `st_mode`. They are 0 for an anonymous inode, such as an eventfd.
    fn file_type(&self) -> c::mode_t {
        0
    }

    /// Receives the status flags after each change.
    fn set_status_flags(&self, _flags: c_int) {}

    /// Releases all that other hosts or a later life could notice, because the life of its host has ended.
    ///
    /// `Drop` is not enough: a thread that was blocked in a call never runs again, and so keeps its reference.
    fn abandon(&self) {}

    /// Whether all hosts can use it, even after a crash of its creator.
    ///
    /// That is needed for the objects that wake an event loop, because hosts share wakers and tokio's signal socket.
    fn is_shared(&self) -> bool {
        false
    }
}
