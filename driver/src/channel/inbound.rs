//! Connects the core's [`Inboxes`] to the driver's streams and wakers.

use std::{sync::Arc, task::Waker};

use septa_core::channel::inboxes::{Inboxes, Readers};

use crate::{
    connection::Stream,
    waiters::{Waiters, Woken},
};

/// The received messages of a channel, and the tasks that wait on them.
pub(super) struct Inbound {
    pub(super) inboxes: Inboxes<Reader>,
    /// Tasks that wait for a message.
    pub(super) receivers: Waiters,
    /// The task that accepts streams.
    pub(super) listener: Option<Waker>,
}

/// A stream and the task that reads it.
pub(super) struct Reader {
    /// The task holds the stream, too, so it is never dropped under the channel's lock.
    pub(super) stream: Arc<Stream>,
    pub(super) task: Option<Waker>,
}

/// Collects the tasks to wake once the lock is released.
pub(super) struct Tasks<'a> {
    pub(super) receivers: &'a mut Waiters,
    woken: &'a mut Woken,
}

impl Inbound {
    pub(super) fn new(inboxes: Inboxes<Reader>) -> Self {
        Self { inboxes, receivers: Waiters::default(), listener: None }
    }

    #[inline]
    pub(super) fn with<T>(
        &mut self,
        woken: &mut Woken,
        f: impl FnOnce(&mut Inboxes<Reader>, &mut Tasks<'_>) -> T,
    ) -> T {
        f(&mut self.inboxes, &mut Tasks { receivers: &mut self.receivers, woken })
    }

    pub(super) fn close(&mut self, woken: &mut Woken) {
        woken.extend(self.listener.take());
        self.inboxes.close(&mut Tasks { receivers: &mut self.receivers, woken });
    }
}

impl Readers<Reader> for Tasks<'_> {
    fn is_receiving(&self, reader: &Reader) -> bool {
        reader.stream.is_receiving()
    }

    fn wake_reader(&mut self, reader: &mut Reader) {
        self.woken.extend(reader.task.take());
    }

    fn wake_receivers(&mut self) {
        self.receivers.wake_into(self.woken);
    }
}
