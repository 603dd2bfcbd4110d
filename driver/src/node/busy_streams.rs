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
/// How long a checked shutdown waits for the streams of its own task. Stops a stream that the task merely holds from
/// using up a long deadline.
const MAX_OWN_WAIT: Duration = Duration::from_secs(30);

/// A task that awaits a shutdown.
pub(super) struct Caller {
    pub(super) task: Waker,
    /// Whether it is told if work was cut off.
    ///
    /// A task that works on a stream beside the shutdown, as in `join!`, looks like one that is done with it. So the
    /// result is true only if its streams count, too.
    pub(super) is_checked: bool,
}

/// Exists from a call of `shutdown` until the running work has ended.
#[derive(Clone)]
pub(super) struct BusyStreams {
    /// The tasks that await the shutdown.
    callers: Vec<Waker>,
    /// When the first checked shutdown was called.
    checked_since: Option<Instant>,
    pub(super) check_at: Instant,
    pub(super) is_any_busy: bool,
}

impl BusyStreams {
    /// Adds a caller to those of `earlier`. A check is due at once.
    pub(super) fn new(earlier: Option<Self>, caller: Caller, now: Instant) -> Self {
        let mut checked_since = earlier.as_ref().and_then(|earlier| earlier.checked_since);
        if caller.is_checked {
            checked_since.get_or_insert(now);
        }

        let mut callers = earlier.map(|earlier| earlier.callers).unwrap_or_default();
        callers.retain(|other| other.data() != caller.task.data());
        callers.push(caller.task);
        Self { callers, checked_since, check_at: Instant::EPOCH, is_any_busy: true }
    }

    /// The tasks whose held streams do not delay the shutdown.
    fn unawaited_tasks(&self, now: Instant) -> &[Waker] {
        let awaits_all = self.checked_since.is_some_and(|since| now < since.saturating_add(MAX_OWN_WAIT));
        if awaits_all { &[] } else { &self.callers }
    }

    /// The tasks whose held streams end without a report.
    fn unreported_tasks(&self) -> &[Waker] {
        if self.checked_since.is_some() { &[] } else { &self.callers }
    }
}

impl NodeShared {
    /// Repeats the check if it is due.
    pub(super) fn check_busy_streams(&self) {
        let now = self.now();
        let due = self.with_lock(|state| state.shutdown.streams.as_ref().filter(|it| it.check_at <= now).cloned());
        let Some(streams) = due else { return };

        let unawaited = streams.unawaited_tasks(now);
        let is_any_busy =
            self.all_connections().iter().any(|it| it.with_lock(|inner| inner.delays_shutdown(now, unawaited)));
        let check_at = now.saturating_add(CHECK_INTERVAL);
        self.with_lock(|state| state.shutdown.streams = Some(BusyStreams { check_at, is_any_busy, ..streams }));
    }

    /// Ends the checks, and reports the streams that are still busy.
    pub(super) fn report_busy_streams(&self) {
        let Some(streams) = self.with_lock(|state| state.shutdown.streams.take()) else { return };
        let now = self.now();
        let unreported = streams.unreported_tasks();
        for connection in self.all_connections() {
            let peer = connection.with_lock(|inner| inner.opened().filter(|_| inner.has_work(now, unreported)));
            if peer.is_some() {
                self.announce(&Event::Undelivered(Undelivered::new(peer, None, 0, UndeliveredCause::InUse)));
            }
        }
    }

    fn all_connections(&self) -> Vec<Arc<Shared>> {
        self.with_lock(|state| state.connections.values().map(|handle| handle.shared().clone()).collect())
    }
}
