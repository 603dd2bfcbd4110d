//! An open file description: an object with the status flags that its descriptors share.

use std::{
    any::Any,
    ffi::c_int,
    sync::{
        Arc,
        atomic::{AtomicI32, Ordering},
    },
};

use septa_sim_libc::{Answer, Errno, c};

use super::{
    blocking::block_on,
    object::Object,
    wait_queue::{Events, HANG_UP, READABLE, WRITABLE},
};

/// The flags that `F_SETFL` changes.
const CHANGEABLE: c_int = c::O_APPEND | c::O_NONBLOCK | c::O_DIRECT | c::O_NOATIME;
/// The flags that only affect `open` itself.
const OF_OPEN: c_int = c::O_CLOEXEC | c::O_CREAT | c::O_EXCL | c::O_NOCTTY | c::O_TRUNC;

pub(crate) struct Description {
    pub(crate) object: Arc<dyn Object>,
    flags: AtomicI32,
}

impl Description {
    pub(super) fn new(object: Arc<dyn Object>, flags: c_int) -> Self {
        Self { object, flags: AtomicI32::new(flags & !OF_OPEN) }
    }

    pub(crate) fn downcast<T: Object>(&self) -> Option<&T> {
        (&*self.object as &dyn Any).downcast_ref()
    }

    /// Returns the access mode and the status flags.
    pub(crate) fn flags(&self) -> c_int {
        self.flags.load(Ordering::Relaxed)
    }

    pub(super) fn set_flags(&self, flags: c_int) {
        let flags = (self.flags() & !CHANGEABLE) | (flags & CHANGEABLE);
        self.flags.store(flags, Ordering::Relaxed);
        self.object.set_status_flags(flags);
    }

    pub(crate) fn is_nonblocking(&self) -> bool {
        self.flags() & c::O_NONBLOCK != 0
    }

    /// Makes a call. In blocking mode it waits for `events` after each `EAGAIN`, up to the object's timeout.
    pub(crate) fn blocking<T>(
        &self,
        call: &'static str,
        events: Events,
        mut attempt: impl FnMut() -> Answer<T>,
    ) -> Answer<T> {
        match self.object.wait_queue() {
            Some(queue) if !self.is_nonblocking() => {
                block_on(call, &[(queue, events)], self.object.timeout(events), attempt)
            }
            _ => attempt(),
        }
    }

    /// Makes a write. In blocking mode it continues after a short one, as Linux does for streams.
    pub(crate) fn write_all(&self, call: &'static str, bytes: &[u8], mut write: impl FnMut(&[u8]) -> Answer) -> Answer {
        let mut written = self.blocking(call, WRITABLE, || write(bytes))?;
        while written < bytes.len() && !self.is_nonblocking() && self.object.wait_queue().is_some() {
            // After some progress, the count is returned in place of an error.
            let Ok(len @ 1..) = self.blocking(call, WRITABLE, || write(&bytes[written..])) else { break };
            written += len;
        }
        Ok(written)
    }

    pub(super) fn read(&self, buffer: &mut [u8]) -> Answer {
        if self.flags() & c::O_ACCMODE == c::O_WRONLY {
            return Err(Errno(c::EBADF));
        }
        self.blocking("read", READABLE, || self.object.read(buffer))
    }

    pub(super) fn write(&self, bytes: &[u8]) -> Answer {
        if self.flags() & c::O_ACCMODE == c::O_RDONLY {
            return Err(Errno(c::EBADF));
        }
        self.write_all("write", bytes, |rest| self.object.write(rest))
    }
}

impl Drop for Description {
    /// Makes the epoll instances that still watch it look, and so forget it.
    fn drop(&mut self) {
        if let Some(queue) = self.object.wait_queue() {
            queue.notify(HANG_UP);
        }
    }
}
