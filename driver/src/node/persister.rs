//! Decides when a node stores its address book and bans.

use std::{
    sync::{Arc, Weak},
    task::{Context, Poll},
    time::Duration,
};

use septa_core::{
    Instant,
    node::{Changes, Component, WallTime},
};

use super::shared::NodeShared;
use crate::{
    blocking::Blocking,
    storage::{Storage, StorageError, Update},
    waiters::{Waiters, Woken},
};

/// Maximum age of a snapshot while bans are running.
///
/// If a restart finds the clock set back, the elapsed time is unknown, and each ban is lengthened by the age of the
/// snapshot.
const MAX_AGE: Duration = Duration::from_secs(600);

/// Stores changes, at most once per interval, and once more when the node shuts down.
///
/// | state | next | when |
/// |---|---|---|
/// | `Clean` | `Dirty` | something has changed, bans have run for [`MAX_AGE`], a flush waits, or the node shuts down |
/// | `Dirty` | `Storing` | the interval has passed, a flush waits, or the node shuts down |
/// | `Storing` | `Clean` | the store succeeded |
/// | | `Dirty` | the store failed; retried after an interval, but not if the node shuts down |
pub(super) struct Persister {
    storage: Option<Arc<dyn Storage>>,
    interval: Duration,
    /// The revision that was stored last, or is being stored.
    revision: u64,
    state: State,
    /// When the last store began; before the first one, when the node was created.
    stored: Instant,
    /// There are running bans, whose stored remaining time must be refreshed.
    ages: bool,
    /// The last store began after the node was shut down.
    is_last: bool,
    /// The storage does not hold the state that the node began with, so changes alone are not enough.
    needs_snapshot: bool,
    error: Option<StorageError>,
    /// The number of flushes that were asked for before the last store began.
    flushes: u64,
}

enum State {
    Clean,
    Dirty { due: Instant },
    Storing(Blocking<Result<(), StorageError>>),
}

/// The calls that wait for a store. They are numbered, so that each waits for one that began after it.
#[derive(Default)]
pub(super) struct Flushes {
    pub(super) asked: u64,
    /// The number of calls that were made before the last finished store began.
    pub(super) done: u64,
    /// The node's task has ended, so no store follows.
    pub(super) is_closed: bool,
    pub(super) waiters: Waiters,
}

impl Flushes {
    fn handle_stored(&mut self, done: u64, woken: &mut Woken) {
        self.done = done;
        self.waiters.wake_into(woken);
    }

    pub(super) fn close(&mut self, woken: &mut Woken) {
        self.is_closed = true;
        self.waiters.wake_into(woken);
    }
}

/// State of the storage, for health reports.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub(super) struct StorageHealth {
    pub(super) is_used: bool,
    /// The revision that was stored last, or is being stored, unless there is an error.
    revision: u64,
    pub(super) error: Option<StorageError>,
    /// When the current store began.
    pub(super) storing_since: Option<Instant>,
}

impl StorageHealth {
    /// Whether the storage of a node that has shut down holds everything up to `revision`.
    pub(super) fn outcome(&self, revision: u64) -> Result<(), StorageError> {
        match &self.error {
            _ if !self.is_used => Ok(()),
            Some(error) => Err(error.clone()),
            None if self.storing_since.is_none() && self.revision == revision => Ok(()),
            None => Err(StorageError::Unfinished),
        }
    }
}

impl Persister {
    /// `revision` is the one that the storage holds, complete or as far as it could be read.
    pub(super) fn new(
        storage: Option<Arc<dyn Storage>>,
        interval: Duration,
        now: Instant,
        revision: u64,
        is_whole: bool,
    ) -> Self {
        Self {
            storage,
            interval,
            revision,
            state: State::Clean,
            stored: now,
            ages: false,
            is_last: false,
            needs_snapshot: !is_whole,
            error: None,
            flushes: 0,
        }
    }

    pub(super) fn health(&self) -> StorageHealth {
        let storing_since = matches!(self.state, State::Storing(_)).then_some(self.stored);
        StorageHealth {
            is_used: self.storage.is_some(),
            revision: self.revision,
            error: self.error.clone(),
            storing_since,
        }
    }

    /// Advances the state. True if it changed.
    pub(super) fn poll(&mut self, cx: &mut Context<'_>, node: &Arc<NodeShared>, now: Instant, ends: bool) -> bool {
        let Some(storage) = self.storage.clone() else { return false };
        let (revision, bans, flushes) =
            node.with_lock(|state| (state.core.revision(), state.core.stats().bans, state.flushes.asked));
        self.ages = bans > 0;
        let is_awaited = flushes > self.flushes;

        match &self.state {
            State::Clean if revision != self.revision => {
                self.state = State::Dirty { due: now.saturating_add(self.interval) };
                true
            }
            State::Clean
                if is_awaited || self.refresh_at().is_some_and(|due| due <= now) || (ends && !self.is_last) =>
            {
                self.state = State::Dirty { due: now };
                true
            }
            State::Clean => false,
            State::Dirty { due } if *due > now && !ends && !is_awaited => false,
            State::Dirty { .. } => {
                self.revision = revision;
                self.stored = now;
                self.is_last = ends;
                self.flushes = flushes;

                let wall = wall_time(node);
                let changes = node.with_lock(|state| state.core.changes(now, wall));
                let node_left = Arc::downgrade(node);
                let changes = changes.filter(|_| !self.needs_snapshot);
                let work = move || store(&node_left, &*storage, changes.as_ref());
                self.state = State::Storing(Blocking::new(&*node.endpoint.runtime, work));
                self.tell_health(node);
                true
            }
            State::Storing(store) => {
                let Poll::Ready(result) = store.poll(cx) else { return false };
                self.error = result.unwrap_or(Err(StorageError::Interrupted)).err();
                match &self.error {
                    Some(error) => node.component_fails(&Component::Storage, error.to_string()),
                    None => {
                        self.needs_snapshot = false;
                        node.with_lock(|state| state.core.changes_stored());
                        node.component_works(&Component::Storage);
                    }
                }

                self.state = match &self.error {
                    Some(_) if !ends => State::Dirty { due: now.saturating_add(self.interval) },
                    _ => State::Clean,
                };
                self.tell_health(node);
                let mut woken = Woken::default();
                node.with_lock(|state| state.flushes.handle_stored(self.flushes, &mut woken));
                woken.wake();
                true
            }
        }
    }

    fn tell_health(&self, node: &NodeShared) {
        let health = self.health();
        node.with_lock(|state| state.storage = health);
    }

    /// When to poll again without another event.
    pub(super) fn poll_timeout(&self) -> Option<Instant> {
        match self.state {
            State::Dirty { due } => Some(due),
            State::Clean => self.refresh_at(),
            State::Storing(_) => None,
        }
    }

    fn refresh_at(&self) -> Option<Instant> {
        self.ages.then(|| self.stored.saturating_add(MAX_AGE))
    }

    /// Whether nothing is left to store, or the last attempt failed.
    pub(super) fn is_clean(&self, revision: u64) -> bool {
        let is_tried = matches!(self.state, State::Clean) && self.is_last;
        self.storage.is_none() || (is_tried && (revision == self.revision || self.error.is_some()))
    }
}

/// Stores `changes`, or a whole snapshot if there are none or they are not enough. Blocks.
fn store(node: &Weak<NodeShared>, storage: &dyn Storage, changes: Option<&Changes>) -> Result<(), StorageError> {
    if let Some(changes) = changes
        && storage.store_changes(changes)? == Update::Stored
    {
        return Ok(());
    }

    let node = node.upgrade().ok_or(StorageError::Interrupted)?;
    let now = node.now();
    let wall = wall_time(&node);
    let snapshot = node.with_lock(|state| {
        // The snapshot includes all changes up to here.
        let _ = state.core.changes(now, wall);
        state.core.snapshot(now, wall)
    });
    drop(node);
    storage.store(&snapshot)
}

/// The time of day.
pub(super) fn wall_time(node: &NodeShared) -> WallTime {
    wall_time_of(&*node.endpoint.runtime)
}

/// The time of day by the clock of `runtime`.
pub(super) fn wall_time_of(runtime: &dyn crate::runtime::Runtime) -> WallTime {
    WallTime::from_secs(i64::try_from(runtime.unix_time().as_secs()).unwrap_or(i64::MAX))
}
