//! Finds the streams of [`accept`](super::Node::accept) that a shutdown waits for.
//!
//! Unlike those of `serve`, they have no handler whose end the node could see. So it asks the connections.

use std::{sync::Arc, task::Waker, time::Duration};

use septa_core::{
    Instant,
    node::{Event, Undelivered, UndeliveredCause},
};

use super::shared::NodeShared;
use crate::connection::Shared;

/// Time between two checks. A stream can become idle by time alone, without an event.
const CHECK_INTERVAL: Duration = Duration::from_millis(25);

/// Exists from a call of `shutdown` until the running work has ended.
pub(super) struct BusyStreams {
    /// The tasks that await the shutdown.
    callers: Vec<Waker>,
    pub(super) check_at: Instant,
    pub(super) is_any_busy: bool,
}

impl BusyStreams {
    /// Adds a caller to those of `earlier`. A check is due at once.
    pub(super) fn new(earlier: Option<Self>, caller: Waker) -> Self {
        let mut callers = earlier.map(|earlier| earlier.callers).unwrap_or_default();
        callers.retain(|other| other.data() != caller.data());
        callers.push(caller);
        Self { callers, check_at: Instant::EPOCH, is_any_busy: true }
    }
}

impl NodeShared {
    /// Repeats the check if it is due.
    pub(super) fn check_busy_streams(&self) {
        let now = self.now();
        let callers = self.with_lock(|state| {
            state.shutdown.streams.as_ref().filter(|it| it.check_at <= now).map(|it| it.callers.clone())
        });
        let Some(callers) = callers else { return };

        let is_any_busy =
            self.all_connections().iter().any(|it| it.with_lock(|inner| inner.delays_shutdown(now, &callers)));
        let check_at = now.saturating_add(CHECK_INTERVAL);
        self.with_lock(|state| state.shutdown.streams = Some(BusyStreams { callers, check_at, is_any_busy }));
    }

    /// Ends the checks, and reports the streams that are still busy.
    pub(super) fn report_busy_streams(&self) {
        let Some(streams) = self.with_lock(|state| state.shutdown.streams.take()) else { return };
        let now = self.now();
        for connection in self.all_connections() {
            let peer = connection.with_lock(|inner| inner.opened().filter(|_| inner.has_work(now, &streams.callers)));
            if peer.is_some() {
                self.announce(&Event::Undelivered(Undelivered::new(peer, None, 0, UndeliveredCause::Stopped)));
            }
        }
    }

    fn all_connections(&self) -> Vec<Arc<Shared>> {
        self.with_lock(|state| state.connections.values().map(|handle| handle.shared().clone()).collect())
    }
}
