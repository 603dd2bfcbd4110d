//! How `shutdown` and `shutdown_checked` guess which handlers and accepted streams are working.
//!
//! Releases have documented these guesses, so they stay as they are. Add none: `shutdown_gracefully` is the answer to a
//! wrong one.

use std::{
    collections::BTreeMap,
    future::poll_fn,
    task::{Context, Poll, Waker},
    time::Duration,
};

use septa_core::{
    ConnectionId, Instant,
    connection::PeerReads,
    node::{Event, Undelivered, UndeliveredCause},
};

use super::shared::NodeShared;
use crate::{
    connection::Loan,
    runtime::{Runtime, Timer},
    waiters::Woken,
};

/// Time between two checks. A stream can become idle by time alone, without an event.
const CHECK_INTERVAL: Duration = Duration::from_millis(25);
/// How long a checked shutdown waits for the streams of its own task. Stops a stream that the task merely holds from
/// using up a long deadline.
const MAX_OWN_WAIT: Duration = Duration::from_secs(30);
/// What that wait leaves of the deadline for delivering, closing and storing, up to a quarter of it.
const CLOSING_TIME: Duration = Duration::from_secs(2);

/// A task that awaits a shutdown.
pub(super) struct Caller {
    pub(super) task: Waker,
    /// Whether it is told if work was cut off.
    ///
    /// A task that works on a stream beside the shutdown, as in `join!`, looks like one that is done with it. So a
    /// checked shutdown waits for its streams, too, and asks their peers whether they wait.
    pub(super) is_checked: bool,
}

impl Caller {
    pub(super) async fn current(is_checked: bool) -> Self {
        Self { task: poll_fn(|cx| Poll::Ready(cx.waker().clone())).await, is_checked }
    }
}

/// Finds out when a handler of `serve` has only read a silent stream for long.
#[derive(Default)]
pub(super) struct IdleHandler(Option<Box<dyn Timer>>);

impl IdleHandler {
    /// Returns whether the handler is idle. If not, its task is woken when it may be.
    pub(super) fn poll(&mut self, cx: &mut Context<'_>, runtime: &dyn Runtime, loan: &Loan) -> bool {
        let now = runtime.now();
        let busy_until = loan.busy_until(now);
        let timer = self.0.get_or_insert_with(|| runtime.timer());
        timer.reset(Some(busy_until).filter(|until| *until != Instant::NEVER));
        busy_until <= now || timer.poll_expired(cx).is_ready()
    }
}

/// Finds the streams of `accept` that are busy. They have no handler whose end the node could see.
///
/// Exists from a call of `shutdown` until the running work has ended.
#[derive(Clone)]
pub(super) struct BusyStreams {
    /// The tasks that await the shutdown.
    callers: Vec<Waker>,
    /// Until when the callers' streams are awaited, once a checked shutdown was called.
    awaits_own_until: Option<Instant>,
    peer_reads: BTreeMap<ConnectionId, PeerReads>,
    pub(super) check_at: Instant,
    pub(super) is_any_busy: bool,
}

impl BusyStreams {
    /// Adds a caller to those of `earlier`. A check is due at once.
    pub(super) fn new(earlier: Option<Self>, caller: Caller, now: Instant, deadline: Duration) -> Self {
        let mut awaits_own_until = earlier.as_ref().and_then(|earlier| earlier.awaits_own_until);
        if caller.is_checked {
            let wait = MAX_OWN_WAIT.min(deadline - CLOSING_TIME.min(deadline / 4));
            awaits_own_until.get_or_insert(now.saturating_add(wait));
        }

        let (mut callers, peer_reads) =
            earlier.map(|earlier| (earlier.callers, earlier.peer_reads)).unwrap_or_default();
        callers.retain(|other| other.data() != caller.task.data());
        callers.push(caller.task);
        Self { callers, awaits_own_until, peer_reads, check_at: Instant::EPOCH, is_any_busy: true }
    }

    /// The tasks whose held streams do not delay the shutdown.
    fn unawaited_tasks(&self, now: Instant) -> &[Waker] {
        let awaits_all = self.awaits_own_until.is_some_and(|until| now < until);
        if awaits_all { &[] } else { &self.callers }
    }
}

impl NodeShared {
    /// Repeats the check if it is due.
    pub(super) fn check_busy_streams(&self) {
        let now = self.now();
        let due = self.with_lock(|state| state.shutdown.streams.as_ref().filter(|it| it.check_at <= now).cloned());
        let Some(mut streams) = due else { return };

        let connections = self.all_connections();
        if streams.awaits_own_until.is_some() {
            for (id, connection) in &connections {
                let reads = streams.peer_reads.entry(*id).or_default();
                if connection.with_lock(|inner| inner.update_peer_reads(now, &streams.callers, reads)) {
                    connection.wake_task();
                }
            }
        }

        let unawaited = streams.unawaited_tasks(now);
        let is_any_busy = connections.iter().any(|(_, it)| it.with_lock(|inner| inner.delays_shutdown(now, unawaited)));
        let check_at = now.saturating_add(CHECK_INTERVAL);
        self.with_lock(|state| state.shutdown.streams = Some(BusyStreams { check_at, is_any_busy, ..streams }));
    }

    /// Ends the checks, and reports the streams that are still busy.
    pub(super) fn report_busy_streams(&self) {
        let Some(streams) = self.with_lock(|state| state.shutdown.streams.take()) else { return };
        let now = self.now();
        for (id, connection) in self.all_connections() {
            let Some(peer) = connection.with_lock(|inner| inner.opened()) else { continue };
            let event = Event::Undelivered(Undelivered::new(Some(peer), None, 0, UndeliveredCause::InUse));

            let reads = streams.peer_reads.get(&id);
            let is_awaited = reads.is_some_and(|reads| connection.with_lock(|inner| inner.is_awaited(now, reads)));
            if is_awaited || connection.with_lock(|inner| inner.has_work(now, &streams.callers)) {
                self.announce(&event);
            } else if streams.awaits_own_until.is_some() && connection.with_lock(|inner| inner.has_work(now, &[])) {
                // No data is left, and neither end waits. If one does use the stream again, that call fails.
                let mut woken = Woken::default();
                self.with_lock(|state| state.tell_subscribers(&event, &mut woken));
                woken.wake();
            }
        }
    }
}
