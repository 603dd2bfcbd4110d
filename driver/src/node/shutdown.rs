//! The stages of a node's shutdown. The carriers decide when a machine is done; the node waits for their tasks.

use std::{
    collections::{BTreeMap, BTreeSet},
    mem,
    sync::Arc,
    task::Waker,
    time::Duration,
};

use septa_core::{
    Instant,
    node::{Node as Core, Undelivered},
};

use super::{Closing, Node, ShutDown, ShutdownError, shared::NodeShared};
use crate::{storage::StorageError, waiters::Woken};

/// Maximum number of reports in a [`ShutdownError`]. Stops a crowd of peers that do not read from filling memory.
const MAX_REPORTS: usize = 64;

#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Default)]
pub(crate) enum Stage {
    #[default]
    Running,
    /// The application's calls fail, and machines deliver what they have accepted.
    Delivering,
    /// Connections close.
    Closing,
    /// Machines stop and report what is left, before the subscriptions end.
    Stopping,
}

#[derive(Default)]
pub(super) struct Shutdown {
    stage: Stage,
    /// The earliest of the callers' deadlines.
    deadline: Option<Instant>,
    /// One entry for each task of a machine.
    machines: BTreeMap<u64, Waker>,
    /// The machines that the connections wait for.
    delivering: BTreeSet<u64>,
    last_key: u64,
    undelivered: Vec<Undelivered>,
    omitted: u64,
}

impl Shutdown {
    pub(super) fn poll_timeout(&self) -> Option<Instant> {
        self.deadline.filter(|_| self.stage == Stage::Delivering)
    }

    /// Keeps a report for the result of a shutdown that has begun.
    pub(super) fn record(&mut self, report: &Undelivered) {
        if self.deadline.is_none() || report.is_queued {
            return;
        }
        if self.undelivered.len() < MAX_REPORTS {
            self.undelivered.push(report.clone());
        } else {
            self.omitted += 1;
        }
    }

    fn enter(&mut self, stage: Stage, woken: &mut Woken) {
        if self.stage < stage {
            self.stage = stage;
            woken.extend(self.machines.values().cloned());
        }
    }
}

impl Node {
    /// Delivers what was sent, closes every connection gracefully, and stores the address book.
    ///
    /// This covers what channels, topics, responses, machines and finished streams have accepted. It returns as soon
    /// as all is done. At `deadline`, a duration from now, the rest is cut off and
    /// [reported](super::Event::Undelivered); [`shutdown_checked`](Self::shutdown_checked) returns it as an error.
    /// When this returns, no task of the node is alive.
    ///
    /// A channel gives up earlier on a peer that has shut down or refuses the channel. It also gives up on a peer that
    /// has received all messages and takes none for 2 s. Once the peer takes one, that wait is 10 s, or 45 s with
    /// [`set_at_least_once`](crate::Channel::set_at_least_once). The peer can still take the messages later. To wait
    /// for a slower reader, call [`flush`](crate::Channel::flush) first.
    ///
    /// Can be called repeatedly and concurrently; the earliest deadline counts. Dropping the future does not stop the
    /// shutdown. Listening stops at once, and every other method fails from now on.
    pub async fn shutdown(&self, deadline: Duration) {
        self.begin_shutdown(deadline);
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
    pub async fn try_shutdown(&self, deadline: Duration) -> Result<(), StorageError> {
        self.shutdown(deadline).await;
        self.shared.with_lock(|state| state.storage.outcome(state.core.revision()))
    }

    /// Works like [`shutdown`](Self::shutdown), and reports whether everything was delivered and stored.
    ///
    /// Losses before the shutdown began are only [events](super::Event::Undelivered).
    ///
    /// # Errors
    /// See [`ShutdownError`]. The node has shut down anyway.
    pub async fn shutdown_checked(&self, deadline: Duration) -> Result<(), ShutdownError> {
        let storage = self.try_shutdown(deadline).await.err();
        self.shared.with_lock(|state| {
            let Shutdown { undelivered, omitted, .. } = &state.shutdown;
            if undelivered.is_empty() && storage.is_none() {
                return Ok(());
            }
            Err(ShutdownError { undelivered: undelivered.clone(), omitted: *omitted, storage })
        })
    }

    /// Stops listening, and tells the machines to close.
    pub(super) fn begin_shutdown(&self, deadline: Duration) {
        let deadline = self.shared.now().saturating_add(deadline);
        // Before the hooks, so that their reports are recorded.
        self.shared.with_lock(|state| {
            state.shutdown.deadline = Some(state.shutdown.deadline.map_or(deadline, |other| other.min(deadline)));
        });
        self.shared.announce_closing(Closing::Node);

        let mut woken = Woken::default();
        let listeners = self.shared.update_and_wake(|state, _| {
            state.shut_down = true;
            if !state.broken {
                state.core.prepare_shutdown();
                state.core.set_drain_deadline(state.shutdown.deadline.unwrap_or(deadline));
            }
            state.shutdown.enter(Stage::Delivering, &mut woken);
            state.handshaking.wake_into(&mut woken);
            state.connecting.wake_all(&mut woken);
            mem::take(&mut state.listeners)
        });
        drop(listeners);
        woken.wake();
        self.shared.advance_shutdown();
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
            let is_delivering = state.shutdown.stage == Stage::Delivering && !state.broken;
            if state.shut_down && !is_delivering { Err(ShutDown) } else { Ok(command(&mut state.core, now)) }
        })
    }
}

impl NodeShared {
    /// Enters the stages of a shutdown that are due. True once all machines have stopped.
    pub(super) fn advance_shutdown(&self) -> bool {
        let mut woken = Woken::default();
        let (closes, has_stopped) = self.update(|state, now| {
            let shutdown = &mut state.shutdown;
            let is_late = state.is_cut || shutdown.poll_timeout().is_some_and(|deadline| deadline <= now);
            let closes = shutdown.stage == Stage::Delivering && (is_late || shutdown.delivering.is_empty());
            if closes && !state.broken {
                shutdown.stage = Stage::Closing;
                state.core.shutdown(now);
            }
            if shutdown.stage == Stage::Closing && (is_late || state.core.is_idle()) {
                shutdown.enter(Stage::Stopping, &mut woken);
            }
            (closes, shutdown.stage == Stage::Stopping && shutdown.machines.is_empty())
        });
        woken.wake();

        if closes {
            self.incoming.close();
            let _ = self.endpoint.begin_shutdown();
            self.call_task();
        }
        has_stopped
    }
}

/// A machine's part in the shutdown of its node. The node ends only after this is dropped.
pub(crate) struct Participant {
    node: Arc<NodeShared>,
    key: u64,
}

impl Participant {
    pub(crate) fn stage(&self) -> Stage {
        self.node.with_lock(|state| state.shutdown.stage)
    }

    /// When the shutdown cuts off what is left. `None` before it has begun.
    pub(crate) fn deadline(&self) -> Option<Instant> {
        self.node.with_lock(|state| state.shutdown.deadline)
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
