//! Finds the streams of [`accept`](super::Node::accept) that a shutdown waits for.
//!
//! Unlike those of `serve`, they have no handler whose end the node could see. So it asks the connections.

use std::{task::Waker, time::Duration};

use septa_core::{
    Instant, PeerId,
    node::{Event, Undelivered, UndeliveredCause},
};

use super::shared::NodeShared;

/// Time between two checks. A stream can become idle by time alone, without an event.
const CHECK_INTERVAL: Duration = Duration::from_millis(25);

/// Exists from a call of `shutdown` until the running work has ended.
pub(super) struct BusyStreams {
    /// The task that awaits the shutdown.
    caller: Waker,
    pub(super) check_at: Instant,
    pub(super) is_any_busy: bool,
}

impl BusyStreams {
    pub(super) fn new(caller: Waker) -> Self {
        Self { caller, check_at: Instant::EPOCH, is_any_busy: true }
    }
}

impl NodeShared {
    /// Repeats the check if it is due.
    pub(super) fn check_busy_streams(&self) {
        let now = self.now();
        let caller = self.with_lock(|state| {
            state.shutdown.streams.as_ref().filter(|it| it.check_at <= now).map(|it| it.caller.clone())
        });
        let Some(caller) = caller else { return };

        let is_any_busy = self.busy_peers(&caller).next().is_some();
        let check_at = now.saturating_add(CHECK_INTERVAL);
        self.with_lock(|state| state.shutdown.streams = Some(BusyStreams { caller, check_at, is_any_busy }));
    }

    /// Ends the checks, and reports the streams that are still busy.
    pub(super) fn report_busy_streams(&self) {
        let Some(streams) = self.with_lock(|state| state.shutdown.streams.take()) else { return };
        if streams.is_any_busy {
            for peer in self.busy_peers(&streams.caller) {
                self.announce(&Event::Undelivered(Undelivered::new(Some(peer), None, 0, UndeliveredCause::Stopped)));
            }
        }
    }

    fn busy_peers(&self, caller: &Waker) -> impl Iterator<Item = PeerId> {
        let now = self.now();
        let connections: Vec<_> =
            self.with_lock(|state| state.connections.values().map(|handle| handle.shared().clone()).collect());
        connections.into_iter().filter_map(move |connection| {
            connection.with_lock(|inner| inner.opened().filter(|_| inner.has_busy_stream(now, caller)))
        })
    }
}
