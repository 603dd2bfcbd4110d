//! Lets [aimed faults](crate::plan::Fault::Aimed) wait for the reads and writes of a host, and for its points.

use std::{
    collections::BTreeMap,
    future::poll_fn,
    sync::{
        Mutex, PoisonError,
        atomic::{AtomicBool, Ordering},
    },
    task::{Poll, Waker},
};

use crate::{ids::HostId, plan::Points, site::Site};

#[derive(Default)]
pub(crate) struct Traffic {
    /// Saves a lock for each read and write in runs without aimed faults.
    is_watched: AtomicBool,
    /// By the ID of the fault.
    watches: Mutex<BTreeMap<u64, Watch>>,
}

struct Watch {
    host: HostId,
    /// The countdown starts once one of these is reached.
    points: Option<Points>,
    left: u16,
    waker: Option<Waker>,
}

impl Watch {
    fn has_passed(&self) -> bool {
        self.points.is_none() && self.left == 0
    }

    fn wake_if_passed(&mut self) {
        if self.has_passed()
            && let Some(waker) = self.waker.take()
        {
            waker.wake();
        }
    }
}

impl Traffic {
    /// Counts a read or write of at least one byte.
    #[inline]
    pub(crate) fn count(&self, host: impl FnOnce() -> HostId) {
        if self.is_watched.load(Ordering::Relaxed) {
            let host = host();
            self.lock(|watches| {
                for watch in watches.values_mut().filter(|watch| watch.host == host && watch.points.is_none()) {
                    watch.left = watch.left.saturating_sub(1);
                    watch.wake_if_passed();
                }
            });
        }
    }

    /// Starts the countdown of the watches that wait for this point.
    pub(crate) fn reach(&self, host: HostId, site: &Site) {
        self.lock(|watches| {
            for watch in watches.values_mut() {
                if watch.host == host && watch.points.is_some_and(|points| points.contains(site)) {
                    watch.points = None;
                    watch.wake_if_passed();
                }
            }
        });
    }

    pub(crate) fn watch(&self, fault: u64, host: HostId, points: Option<Points>, count: u16) {
        self.lock(|watches| watches.insert(fault, Watch { host, points, left: count, waker: None }));
    }

    /// Waits until a watch has counted down, and ends it. False if it was cancelled.
    pub(crate) async fn passed(&self, fault: u64) -> bool {
        poll_fn(|cx| {
            self.lock(|watches| match watches.get_mut(&fault) {
                Some(watch) if !watch.has_passed() => {
                    watch.waker = Some(cx.waker().clone());
                    Poll::Pending
                }
                _ => Poll::Ready(watches.remove(&fault).is_some()),
            })
        })
        .await
    }

    pub(crate) fn cancel_watches(&self) {
        self.lock(std::mem::take).into_values().filter_map(|watch| watch.waker).for_each(Waker::wake);
    }

    fn lock<T>(&self, f: impl FnOnce(&mut BTreeMap<u64, Watch>) -> T) -> T {
        let mut watches = self.watches.lock().unwrap_or_else(PoisonError::into_inner);
        let result = f(&mut watches);
        self.is_watched.store(!watches.is_empty(), Ordering::Relaxed);
        result
    }
}
