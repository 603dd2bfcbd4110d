//! Tells blocked threads and epoll instances that an object may have become ready.

use std::{
    sync::{Arc, Mutex},
    task::{Wake, Waker},
};

use septa_sim_libc::c;

use crate::platform::threads::lock;

/// A set of the events of epoll. `poll` uses the same bits.
pub(crate) type Events = u32;

pub(crate) const READABLE: Events = (c::EPOLLIN | c::EPOLLRDNORM) as Events;
pub(crate) const WRITABLE: Events = (c::EPOLLOUT | c::EPOLLWRNORM) as Events;
pub(crate) const ERROR: Events = c::EPOLLERR as Events;
/// Both directions are closed.
pub(crate) const HANG_UP: Events = c::EPOLLHUP as Events;
/// The peer sends no more.
pub(crate) const READ_CLOSED: Events = c::EPOLLRDHUP as Events;
/// The events that are reported even if they were not asked for.
pub(super) const ALWAYS: Events = ERROR | HANG_UP;

/// The subscribers of one object. Clones share them.
#[derive(Clone, Default)]
pub(crate) struct WaitQueue(Arc<Mutex<Subscribers>>);

#[derive(Default)]
struct Subscribers {
    all: Vec<Subscriber>,
    next_id: u64,
}

struct Subscriber {
    id: u64,
    events: Events,
    waker: Waker,
}

impl WaitQueue {
    /// Raises an edge. Subscribers ask for the object's readiness only later, so the caller can hold its locks.
    pub(crate) fn notify(&self, events: Events) {
        for subscriber in &lock(&self.0).all {
            if subscriber.events & events != 0 {
                subscriber.waker.wake_by_ref();
            }
        }
    }

    /// Returns a waker that [notifies](Self::notify) this queue.
    pub(crate) fn waker(&self, events: Events) -> Waker {
        Arc::new(Notifier { queue: self.clone(), events }).into()
    }

    pub(super) fn subscribe(&self, events: Events, waker: Waker) -> Subscription {
        let mut subscribers = lock(&self.0);
        let id = subscribers.next_id;
        subscribers.next_id += 1;
        subscribers.all.push(Subscriber { id, events: events | ALWAYS, waker });
        Subscription { queue: self.clone(), id }
    }
}

/// Ends a subscription when it is dropped.
pub(super) struct Subscription {
    queue: WaitQueue,
    id: u64,
}

impl Drop for Subscription {
    fn drop(&mut self) {
        lock(&self.queue.0).all.retain(|subscriber| subscriber.id != self.id);
    }
}

struct Notifier {
    queue: WaitQueue,
    events: Events,
}

impl Wake for Notifier {
    fn wake(self: Arc<Self>) {
        self.queue.notify(self.events);
    }
}
