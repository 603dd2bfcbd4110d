//! A counter that wakes an event loop.

use std::sync::{
    Arc,
    atomic::{AtomicBool, AtomicU64, Ordering},
};

use septa_sim_libc::{Answer, Errno, c};

use super::{
    blocking::WOULD_BLOCK,
    object::Object,
    wait_queue::{Events, READABLE, WRITABLE, WaitQueue},
};
use crate::host::Host;

const MAX_COUNT: u64 = u64::MAX - 1;

pub(super) struct EventFd {
    /// Its creator, if that is a process.
    process: Option<Arc<Host>>,
    count: AtomicU64,
    is_semaphore: bool,
    is_muted: AtomicBool,
    queue: WaitQueue,
}

impl EventFd {
    pub(super) fn new(count: u64, is_semaphore: bool) -> Self {
        Self {
            process: current_process(),
            count: AtomicU64::new(count),
            is_semaphore,
            is_muted: AtomicBool::new(false),
            queue: WaitQueue::default(),
        }
    }

    /// Makes writes raise no edge.
    pub(super) fn mute(&self) {
        self.is_muted.store(true, Ordering::Relaxed);
    }

    fn count(&self) -> u64 {
        self.count.load(Ordering::Relaxed)
    }
}

impl Object for EventFd {
    fn describe(&self) -> String {
        "an eventfd".to_owned()
    }

    fn read(&self, buffer: &mut [u8]) -> Answer {
        let out = buffer.first_chunk_mut().ok_or(Errno(c::EINVAL))?;
        let taken = match self.count() {
            0 => return Err(WOULD_BLOCK),
            _ if self.is_semaphore => 1,
            count => count,
        };
        *out = taken.to_ne_bytes();
        self.count.fetch_sub(taken, Ordering::Relaxed);
        self.queue.notify(WRITABLE);
        Ok(out.len())
    }

    fn write(&self, bytes: &[u8]) -> Answer {
        let Ok(added @ ..=MAX_COUNT) = bytes.try_into().map(u64::from_ne_bytes) else { return Err(Errno(c::EINVAL)) };
        if added > MAX_COUNT - self.count() {
            return Err(WOULD_BLOCK);
        }
        self.count.fetch_add(added, Ordering::Relaxed);
        if !self.is_muted.load(Ordering::Relaxed) {
            self.queue.notify(READABLE);
        }
        Ok(bytes.len())
    }

    fn readiness(&self) -> Events {
        match self.count() {
            0 => WRITABLE,
            MAX_COUNT => READABLE,
            _ => READABLE | WRITABLE,
        }
    }

    fn wait_queue(&self) -> Option<&WaitQueue> {
        Some(&self.queue)
    }

    fn is_shared(&self) -> bool {
        // Between two processes it belongs to a global event loop, as of smol, which stops with the first of them.
        match (&self.process, current_process()) {
            (Some(creator), Some(user)) => Arc::ptr_eq(creator, &user),
            _ => true,
        }
    }
}

fn current_process() -> Option<Arc<Host>> {
    Host::current().filter(|host| host.is_process)
}
