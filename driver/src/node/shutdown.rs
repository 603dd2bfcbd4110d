//! Measures what each stage of a shutdown waits for in the driver, and wakes the tasks at each stage.

use std::{
    collections::{BTreeMap, BTreeSet},
    future::poll_fn,
    mem,
    sync::{Arc, MutexGuard, PoisonError},
    task::{Poll, Waker},
    time::Duration,
};

pub(crate) use septa_core::node::Stage;
use septa_core::{
    Instant,
    node::{Event, Node as Core, Shutdown as Stages, Undelivered},
};

use super::{
    Closing, Node, ShutDown, ShutdownError,
    busy_streams::{BusyStreams, Caller},
    shared::{NodeShared, State},
};
use crate::{
    storage::StorageError,
    waiters::{Waiters, Woken},
};

/// Maximum number of reports in a [`ShutdownError`]. Stops a crowd of peers that do not read from filling memory.
const MAX_REPORTS: usize = 64;

#[derive(Default)]
pub(super) struct Shutdown {
    stages: Stages,
    /// The number of [`Work`] guards.
    work: usize,
    /// Changed only while the stages are locked.
    pub(super) streams: Option<BusyStreams>,
    /// The futures of [`Node::shutting_down`].
    pub(super) watchers: Waiters,
    /// One entry for each task of a machine.
    machines: BTreeMap<u64, Waker>,
    /// The machines that the connections wait for.
    delivering: BTreeSet<u64>,
    last_key: u64,
    undelivered: Vec<Undelivered>,
    omitted: u64,
    unread: u64,
}

impl Shutdown {
    pub(super) fn poll_timeout(&self) -> Option<Instant> {
        let check_at = self.streams.as_ref().map(|streams| streams.check_at);
        self.stages.poll_timeout().into_iter().chain(check_at).min()
    }

    pub(super) fn has_begun(&self) -> bool {
        self.stages.stage() != Stage::Running
    }

    /// Keeps a report for the result of a shutdown that has begun.
    pub(super) fn record(&mut self, event: &Event) {
        if !self.has_begun() {
            return;
        }
        match event {
            Event::Undelivered(report) if report.is_queued => {}
            Event::Undelivered(report) if self.undelivered.len() < MAX_REPORTS => self.undelivered.push(report.clone()),
            Event::Undelivered(_) => self.omitted += 1,
            Event::Unread { .. } => self.unread += 1,
            _ => {}
        }
    }
}

impl State {
    fn is_stage_over(&mut self, now: Instant) -> bool {
        let left = match self.shutdown.stages.stage() {
            _ if self.is_cut => 0,
            Stage::Draining => {
                let has_streams = self.shutdown.streams.as_ref().is_some_and(|streams| streams.is_any_busy);
                self.shutdown.work + usize::from(has_streams)
            }
            Stage::Delivering => self.shutdown.delivering.len(),
            _ => usize::from(!self.core.is_idle()),
        };
        !self.broken && self.shutdown.stages.is_stage_over(now, left)
    }

    fn enter_next_stage(&mut self, now: Instant, woken: &mut Woken) {
        self.shutdown.stages.advance(now, &mut self.core);
        let stage = self.shutdown.stages.stage();
        if stage != Stage::Closing {
            woken.extend(self.shutdown.machines.values().cloned());
        }
        if stage == Stage::Delivering {
            self.shut_down = true;
            self.handshaking.wake_into(woken);
            self.connecting.wake_all(woken);
        }
    }
}

impl Node {
    /// Lets running work finish, delivers what was sent, closes every connection, and stores the address book.
    ///
    /// New requests and streams are refused, and their callers try again after the restart. Requests that the
    /// application has taken, handlers of [`serve`](Self::serve) and streams of [`accept`](Self::accept) go on, and can
    /// use the whole node. Then it delivers what channels, topics, responses, machines and finished streams have accepted.
    ///
    /// It returns as soon as all is done. At `deadline`, a duration from now, the rest is cut off and
    /// [reported](super::Event::Undelivered); [`shutdown_checked`](Self::shutdown_checked) returns it as an error.
    /// When this returns, no task of the node is alive.
    ///
    /// A channel gives up earlier on a peer that has shut down or refuses the channel. It also gives up on a peer that
    /// has received all messages and takes none for 2 s. Once the peer takes one, that wait is 10 s, or 45 s with
    /// [`set_at_least_once`](crate::Channel::set_at_least_once). The peer can still take the messages later. To wait
    /// for a slower reader, call [`flush`](crate::Channel::flush) first.
    ///
    /// Can be called repeatedly and concurrently; the earliest deadline counts. Dropping the future does not stop the
    /// shutdown. Listening stops at once, and every other method fails once the running work has ended.
    pub async fn shutdown(&self, deadline: Duration) {
        self.shutdown_for(Caller { task: current_task().await, is_checked: false }, deadline).await;
    }

    async fn shutdown_for(&self, caller: Caller, deadline: Duration) {
        self.begin_shutdown(deadline, Some(caller));
        let cut = || {
            self.shared.update_and_wake(|state, _| state.is_cut = true);
            self.shared.advance_shutdown();
        };
        self.shared.endpoint.idle_or_cut(deadline, cut).await;
    }

    /// Works like [`shutdown`](Self::shutdown), and reports whether everything was stored.
    ///
    /// Always succeeds without a storage, even if messages were lost; see [`shutdown_checked`](Self::shutdown_checked).
    ///
    /// # Errors
    /// The last store failed, or was not finished at the deadline ([`StorageError::Unfinished`]). The node has shut
    /// down anyway.
    #[doc(hidden)]
    pub async fn try_shutdown(&self, deadline: Duration) -> Result<(), StorageError> {
        self.shutdown(deadline).await;
        self.shared.with_lock(|state| state.storage.outcome(state.core.revision()))
    }

    /// Works like [`shutdown`](Self::shutdown), and reports whether everything was delivered and stored.
    ///
    /// Losses before the shutdown began are only [events](super::Event::Undelivered).
    ///
    /// Finish or drop the streams of [`accept`](Self::accept) that you are done with. For one that the calling task still
    /// holds, this waits up to 30 s. It then fails, unless no data is left and the peer has said that it awaits none.
    /// To work on such a stream beside the shutdown, accept it [`with_draining`](super::IncomingStreams::with_draining).
    ///
    /// # Errors
    /// See [`ShutdownError`]. The node has shut down anyway.
    pub async fn shutdown_checked(&self, deadline: Duration) -> Result<(), ShutdownError> {
        self.shutdown_for(Caller { task: current_task().await, is_checked: true }, deadline).await;
        self.shared.with_lock(|state| {
            let storage = state.storage.outcome(state.core.revision()).err();
            let Shutdown { undelivered, omitted, unread, .. } = &state.shutdown;
            if undelivered.is_empty() && *unread == 0 && storage.is_none() {
                return Ok(());
            }
            Err(ShutdownError { undelivered: undelivered.clone(), omitted: *omitted, storage, unread: *unread })
        })
    }

    /// Waits until a [shutdown](Self::shutdown) has begun.
    ///
    /// A handler that would otherwise run for ever, such as a long poll or a subscription, selects on this.
    pub async fn shutting_down(&self) {
        let mut watcher = Watcher { node: &self.shared, key: None };
        poll_fn(|cx| {
            watcher.node.with_lock(|state| {
                if state.is_shutting_down() {
                    return Poll::Ready(());
                }
                state.shutdown.watchers.wait(&mut watcher.key, cx.waker());
                Poll::Pending
            })
        })
        .await;
    }

    /// Stops listening and taking work, and enters the further stages that are due. `caller` awaits the end.
    pub(super) fn begin_shutdown(&self, deadline: Duration, caller: Option<Caller>) {
        let advancing = self.shared.lock_stages();
        let mut woken = Woken::default();
        let (is_first, listeners) = self.shared.update(|state, now| {
            let is_first = !state.shutdown.has_begun();
            if !state.broken {
                state.shutdown.stages.begin(Some(now.saturating_add(deadline)), &mut state.core);
            }
            if let (Stage::Draining, Some(caller)) = (state.shutdown.stages.stage(), caller) {
                state.shutdown.streams = Some(BusyStreams::new(state.shutdown.streams.take(), caller, now, deadline));
            }
            state.shutdown.watchers.wake_into(&mut woken);
            woken.extend(state.shutdown.machines.values().cloned());
            (is_first, mem::take(&mut state.listeners))
        });
        drop(listeners);

        if is_first {
            self.shared.refuse_work();
            self.shared.announce_closing(Closing::Work);
        }
        self.shared.enter_due_stages(advancing);
        woken.wake();
        self.shared.call_task();
    }

    /// Makes a shutdown keep the node usable until the result is dropped, or until its deadline.
    pub(crate) fn begin_work(&self) -> Work {
        self.shared.with_lock(|state| state.shutdown.work += 1);
        Work(self.shared.clone())
    }

    /// Makes a shutdown wait for a machine. `waker` is woken at each new stage.
    pub(crate) fn join_shutdown(&self, waker: Waker) -> Result<Participant, ShutDown> {
        self.shared.try_update_and_wake(|state, _| {
            state.shutdown.last_key += 1;
            let key = state.shutdown.last_key;
            state.shutdown.machines.insert(key, waker);
            state.shutdown.delivering.insert(key);
            Participant { node: self.shared.clone(), key }
        })
    }

    /// Gives the core a command, unless a shutdown has begun to close the connections.
    pub(crate) fn command_for_machine<T>(&self, command: impl FnOnce(&mut Core, Instant) -> T) -> Result<T, ShutDown> {
        self.shared.update_and_wake(|state, now| {
            let is_delivering = state.shutdown.stages.stage() == Stage::Delivering && !state.broken;
            if state.shut_down && !is_delivering { Err(ShutDown) } else { Ok(command(&mut state.core, now)) }
        })
    }
}

impl NodeShared {
    /// Enters the stages of a shutdown that are due. True once all machines have stopped.
    pub(super) fn advance_shutdown(&self) -> bool {
        if !self.with_lock(|state| state.shutdown.has_begun()) {
            return false;
        }
        self.enter_due_stages(self.lock_stages());
        self.with_lock(|state| state.shutdown.stages.stage() == Stage::Stopping && state.shutdown.machines.is_empty())
    }

    fn enter_due_stages(&self, advancing: MutexGuard<'_, ()>) {
        let mut woken = Woken::default();
        self.check_busy_streams();
        while let Some(ended) =
            self.update(|state, now| state.is_stage_over(now).then(|| state.shutdown.stages.stage()))
        {
            if ended == Stage::Draining {
                self.report_busy_streams();
                self.announce_closing(Closing::Node);
            }
            if ended == Stage::Closing {
                // Not earlier, because a sender that closes at the same time misses the receipts.
                self.report_unaccepted(None);
            }
            self.update_and_wake(|state, now| state.enter_next_stage(now, &mut woken));
            if ended == Stage::Delivering {
                self.incoming.close();
                let _ = self.endpoint.begin_shutdown();
            }
        }
        drop(advancing);
        woken.wake();
    }

    fn lock_stages(&self) -> MutexGuard<'_, ()> {
        self.advancing.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

async fn current_task() -> Waker {
    poll_fn(|cx| Poll::Ready(cx.waker().clone())).await
}

/// Work of the application that a shutdown waits for.
pub(crate) struct Work(Arc<NodeShared>);

impl Drop for Work {
    fn drop(&mut self) {
        let is_awaited = self.0.with_lock(|state| {
            state.shutdown.work -= 1;
            state.shutdown.has_begun()
        });
        if is_awaited {
            self.0.call_task();
        }
    }
}

/// A future's entry among those that wait for a shutdown.
struct Watcher<'a> {
    node: &'a NodeShared,
    key: Option<u64>,
}

impl Drop for Watcher<'_> {
    fn drop(&mut self) {
        self.node.with_lock(|state| state.shutdown.watchers.forget(self.key));
    }
}

/// A machine's part in the shutdown of its node. The node ends only after this is dropped.
pub(crate) struct Participant {
    node: Arc<NodeShared>,
    key: u64,
}

impl Participant {
    pub(crate) fn stage(&self) -> Stage {
        self.node.with_lock(|state| state.shutdown.stages.stage())
    }

    /// When the shutdown cuts off what is left. `None` before it has begun.
    pub(crate) fn deadline(&self) -> Option<Instant> {
        self.node.with_lock(|state| state.shutdown.stages.deadline())
    }

    /// Notes that the machine no longer needs the connections.
    pub(crate) fn set_delivered(&self) {
        if self.node.with_lock(|state| state.shutdown.delivering.remove(&self.key)) {
            self.node.call_task();
        }
    }
}

impl Drop for Participant {
    fn drop(&mut self) {
        self.node.with_lock(|state| {
            state.shutdown.delivering.remove(&self.key);
            state.shutdown.machines.remove(&self.key);
        });
        self.node.call_task();
    }
}
