//! Measures what each stage of a shutdown waits for in the driver, and wakes the tasks at each stage.

use std::{
    collections::{BTreeMap, BTreeSet},
    future::poll_fn,
    mem,
    pin::Pin,
    sync::{Arc, MutexGuard, PoisonError, Weak},
    task::{Poll, Waker},
    time::Duration,
};

pub(crate) use septa_core::node::Stage;
use septa_core::{
    ConnectionId, Instant,
    node::{LossSummary, Node as Core, Shutdown as Stages},
};

use super::{
    Closing, Node, ShutDown, ShutdownError,
    shared::{NodeShared, State},
};
use crate::{
    connection::Shared,
    waiters::{Waiters, Woken},
};

#[derive(Default)]
pub(super) struct Shutdown {
    stages: Stages,
    /// The number of [`Work`] guards.
    work: usize,
    /// The number of those that there have been. Each can have opened a stream.
    work_begun: u64,
    /// That number at the last look that has found no open stream.
    no_streams_at: Option<u64>,
    /// The closed connections that may have streams with unread data.
    pub(super) outlived: BTreeMap<ConnectionId, Weak<Shared>>,
    /// The futures of [`Node::shutting_down`].
    pub(super) watchers: Waiters,
    /// One entry for each task of a machine.
    machines: BTreeMap<u64, Waker>,
    /// The machines that the connections wait for.
    delivering: BTreeSet<u64>,
    last_key: u64,
    /// Whether the application has got the result, or it was printed.
    pub(super) is_result_taken: bool,
}

impl Shutdown {
    pub(super) fn poll_timeout(&self) -> Option<Instant> {
        self.stages.poll_timeout()
    }

    pub(super) fn has_begun(&self) -> bool {
        self.stages.stage() != Stage::Running
    }

    fn has_work(&self) -> bool {
        self.work > 0 || self.no_streams_at != Some(self.work_begun)
    }
}

impl State {
    pub(super) fn result_of_shutdown(&self) -> Result<(), ShutdownError> {
        let storage = self.storage.outcome(self.core.revision()).err();
        let losses = self.losses.summary();
        if losses.is_none() && storage.is_none() {
            return Ok(());
        }
        let LossSummary { undelivered, omitted, unread, protocols } = losses.unwrap_or_default();
        Err(ShutdownError { undelivered, omitted, storage, unread, protocols })
    }

    fn is_stage_over(&self, now: Instant) -> bool {
        let is_waiting = match self.shutdown.stages.stage() {
            _ if self.is_cut => false,
            Stage::Draining => self.shutdown.has_work(),
            Stage::Delivering => !self.shutdown.delivering.is_empty(),
            _ => !self.core.is_idle(),
        };
        !self.broken && self.shutdown.stages.is_stage_over(now, is_waiting)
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

/// # Shutting down
impl Node {
    /// Shuts the node down: finishes the application's work, delivers what was sent, and closes every connection.
    ///
    /// ```
    /// # async fn run(node: septa_driver::Node) -> Result<(), septa_core::AnyError> {
    /// node.shutdown_gracefully(std::time::Duration::from_secs(30)).await?;
    /// # Ok(())
    /// # }
    /// ```
    ///
    /// Listening stops at once. New requests and streams of peers are refused, and their callers try again after the
    /// restart. The whole node stays usable while any of these is left:
    ///
    /// * a running handler, or a request that the application has taken;
    /// * a call of the application, such as a request, an [`open`](Self::open), a fetch or an operation of the DHT;
    /// * a piece of content that a peer has requested;
    /// * an open stream. It is open until you drop it, or until both halves have ended and you have read all its data.
    ///
    /// A silent stream counts, too. So end whatever would wait for ever at [`shutting_down`](Self::shutting_down).
    ///
    /// Then the node leaves its cluster, delivers what was sent, closes its connections and stores its address book. At
    /// `deadline`, a duration from now, the rest is cut off. When this returns, no task of the node is alive.
    ///
    /// # Errors
    /// The node has shut down in any case, and [`ShutdownError`] names the protocols. It fails for each of these:
    ///
    /// * The deadline has cut off work.
    /// * Data was lost, left unread or not stored during the shutdown.
    /// * A channel's messages, or a stream that the application has opened, were lost earlier. That does not count if a
    ///   call has returned the loss, or if the application has taken its [event](super::Event::Undelivered).
    ///
    /// # Handlers
    /// A handler that wants to stop the node calls [`begin_shutdown`](Self::begin_shutdown), and can still respond. If a
    /// handler awaits this call instead, its request is refused, and its stream is cut off after the written data.
    ///
    /// # What it does not wait for
    /// It does not wait for a channel's `recv` or for the validator of a topic. Messages that have arrived on a channel can
    /// still be taken, but their sender gets them back in doubt. Topics and machines get their messages for a quarter of a
    /// second past the deadline, and [`Unread`](super::Event::Unread) reports the rest.
    ///
    /// A relay does not wait for its circuits, because an idle circuit never ends. It reports each circuit as
    /// [cut off](septa_core::node::UndeliveredCause::StillRelaying).
    ///
    /// # Restarts
    /// A UDP port stays in use until the end. If the next process binds `HOST:PORT` meanwhile, it starts with TCP and adds QUIC
    /// within a second of that end, for up to 10 minutes. Binding `quic://HOST:PORT` fails instead.
    ///
    /// A Septa peer that has not opened its own stream to a machine may be using another process of this node. So the shutdown
    /// waits until the machine's stream is 7 s old, by when such a peer has reset it.
    ///
    /// # Cancel safety
    /// Dropping the future does not stop the shutdown. You can call this repeatedly and concurrently, and the earliest
    /// deadline counts.
    #[doc(alias("shutdown", "close"))]
    pub async fn shutdown_gracefully(&self, deadline: Duration) -> Result<(), ShutdownError> {
        self.run_shutdown(deadline).await;
        self.shared.with_lock(|state| {
            state.shutdown.is_result_taken = true;
            state.result_of_shutdown()
        })
    }

    /// Begins [`shutdown_gracefully`](Self::shutdown_gracefully) and returns at once, as a handler needs it.
    ///
    /// The program must not exit before the shutdown has ended. So its `main` awaits
    /// [`shutting_down`](Self::shutting_down), and then `shutdown_gracefully` for the result.
    pub fn begin_shutdown(&self, deadline: Duration) {
        self.start_shutdown(deadline);
        let node = self.without_lease();
        let shutdown = async move {
            node.run_shutdown(deadline).await;
            node.shared.print_unclaimed_failure();
        };
        self.runtime().spawn("shutdown", Box::pin(shutdown));
    }

    async fn run_shutdown(&self, deadline: Duration) {
        self.start_shutdown(deadline);
        let cut = || {
            self.shared.update_and_wake(|state, _| state.is_cut = true);
            self.shared.advance_shutdown();
        };
        self.shared.endpoint.idle_or_cut(deadline, cut).await;
    }

    /// Waits until a [shutdown](Self::shutdown_gracefully) has begun.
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

    /// Stops listening and taking work, and enters the further stages that are due.
    fn start_shutdown(&self, deadline: Duration) {
        let advancing = self.shared.lock_stages();
        let mut woken = Woken::default();
        let (is_first, listeners) = self.shared.update(|state, now| {
            let is_first = !state.shutdown.has_begun();
            if !state.broken {
                state.losses.begin_shutdown();
                state.core.handle_timeout(now);
                state.shutdown.stages.begin(now.saturating_add(deadline), &mut state.core);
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
        self.shared.with_lock(|state| {
            state.shutdown.work += 1;
            state.shutdown.work_begun += 1;
        });
        Work(self.shared.clone())
    }

    pub(crate) fn has_shutdown_begun(&self) -> bool {
        self.shared.with_lock(|state| state.shutdown.has_begun())
    }

    /// Runs a handler in a task of the node. Returns `None` as soon as it awaits the end of the node's shutdown.
    pub(crate) async fn until_shutdown_is_awaited<F: Future>(&self, mut handler: Pin<&mut F>) -> Option<F::Output> {
        poll_fn(|cx| match handler.as_mut().poll(cx) {
            Poll::Pending if self.shared.endpoint.tasks.are_awaited() => Poll::Ready(None),
            polled => polled.map(Some),
        })
        .await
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
        self.check_open_streams();
        while let Some(ended) =
            self.update(|state, now| state.is_stage_over(now).then(|| state.shutdown.stages.stage()))
        {
            if ended < Stage::Closing {
                // After the delivery too, because a handle of a connection can open streams until that closes.
                self.cut_open_streams();
            }
            if ended == Stage::Draining {
                self.announce_closing(Closing::Node);
            }
            if ended == Stage::Closing {
                // Not earlier, because a sender that closes at the same time misses the receipts.
                self.report_unaccepted(None);
            }
            self.update_and_wake(|state, now| state.enter_next_stage(now, &mut woken));
            if ended == Stage::Delivering {
                self.incoming.close();
                self.endpoint.begin_shutdown();
            }
        }
        drop(advancing);
        woken.wake();
    }

    /// Looks for an open stream, once a shutdown has nothing else to wait for. Its connection then calls at its end.
    fn check_open_streams(&self) {
        let begun = self.with_lock(|State { shutdown, .. }| {
            let is_due = shutdown.stages.stage() == Stage::Draining && shutdown.work == 0;
            is_due.then_some(shutdown.work_begun)
        });
        if begun.is_none() {
            return;
        }

        let has_stream = self
            .connections_with_streams()
            .iter()
            .any(|connection| connection.with_lock(|inner| inner.core().is_ok_and(|core| core.watch_open_streams())));
        self.with_lock(|state| state.shutdown.no_streams_at = begun.filter(|_| !has_stream));
    }

    /// Reports the open streams that a shutdown waits for no longer.
    fn cut_open_streams(&self) {
        for connection in self.connections_with_streams() {
            let reports = connection.update(|inner| inner.core().map(|core| core.cut_open_streams()));
            for report in reports.iter().flatten() {
                self.announce(report);
            }
        }
    }

    fn connections_with_streams(&self) -> Vec<Arc<Shared>> {
        self.with_lock(|state| {
            let live = state.connections.values().map(|handle| handle.shared().clone());
            live.chain(state.shutdown.outlived.values().filter_map(Weak::upgrade)).collect()
        })
    }

    /// Notes that a closed connection has no open stream.
    pub(super) fn forget_outlived(&self, id: ConnectionId) {
        let is_awaited = self.with_lock(|state| {
            state.shutdown.outlived.remove(&id);
            state.shutdown.has_begun()
        });
        if is_awaited {
            self.call_task();
        }
    }

    fn lock_stages(&self) -> MutexGuard<'_, ()> {
        self.advancing.lock().unwrap_or_else(PoisonError::into_inner)
    }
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
