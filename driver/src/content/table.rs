//! The content that a node has or fetches, and the calls that work on it.

use std::{
    collections::{BTreeMap, BTreeSet},
    future::poll_fn,
    mem,
    path::PathBuf,
    sync::{Arc, Mutex, PoisonError},
    task::Poll,
};

use septa_mesh::{
    content::{Event, Transfers},
    hash::ContentId,
};

use super::{
    download::Download,
    error::{ContentError, Result},
    files::{Held, Store},
    usage::Usage,
};
use crate::{
    dht::{Dht, Key},
    runtime::Runtime,
    turns::Turns,
    waiters::Woken,
};

/// It can be locked while the machine is, never the other way round. Dropping a [`Claim`] locks it.
#[derive(Clone)]
pub(super) struct Table(Arc<Mutex<State>>);

/// What a call waits for.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Line {
    /// The end of another call's claim.
    Claim(ContentId),
    /// A slot for fetching.
    Slot,
    /// The content, which makes a slot unnecessary.
    Held(ContentId),
    Lost(ContentId),
    /// The end of the blocking work.
    Idle,
}

pub(super) struct State {
    pub(super) in_memory: BTreeMap<ContentId, Arc<Held>>,
    pub(super) on_disk: BTreeMap<ContentId, Arc<Held>>,
    /// The content in `on_disk` that was last seen at each path of the user.
    by_path: BTreeMap<PathBuf, ContentId>,
    pub(super) fetching: BTreeMap<ContentId, Arc<Writing>>,
    pub(super) usage: Usage,
    pub(super) claimed: BTreeSet<ContentId>,
    /// The number of further claims that can fetch from peers.
    pub(super) free_slots: usize,
    /// The number of closures on blocking threads.
    pub(super) blocking: usize,
    pub(super) store: Option<Arc<Store>>,
    pub(super) dht: Option<Dht>,
    pub(super) is_closed: bool,
    turns: Turns<Line>,
    pub(super) woken: Woken,
}

/// The sole right to change the files of one content.
///
/// Blocking work owns it, so a call that follows a cancelled one waits for the last write.
pub(super) struct Claim {
    pub(super) id: ContentId,
    pub(super) has_slot: bool,
    table: Table,
}

/// A download with its claim, which is dropped last.
pub(super) struct Writing {
    pub(super) download: Download,
    pub(super) claim: Claim,
    /// Whether the content was added on this node.
    pub(super) is_own: bool,
}

impl Table {
    pub(super) fn new(runtime: &Arc<dyn Runtime>) -> Self {
        Self(Arc::new(Mutex::new(State {
            in_memory: BTreeMap::new(),
            on_disk: BTreeMap::new(),
            by_path: BTreeMap::new(),
            fetching: BTreeMap::new(),
            usage: Usage::default(),
            claimed: BTreeSet::new(),
            free_slots: 0,
            blocking: 0,
            store: None,
            dht: None,
            is_closed: false,
            turns: Turns::new(runtime),
            woken: Woken::default(),
        })))
    }

    pub(super) fn with<T>(&self, change: impl FnOnce(&mut State) -> T) -> T {
        let (result, woken) = self.without_waking(change);
        woken.wake();
        result
    }

    pub(super) fn without_waking<T>(&self, change: impl FnOnce(&mut State) -> T) -> (T, Woken) {
        let mut state = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        (change(&mut state), mem::take(&mut state.woken))
    }

    /// Waits until `take` returns something. It is called again when it is its turn in `line`.
    pub(super) async fn wait<T>(&self, line: Line, mut take: impl FnMut(&mut State) -> Option<T>) -> T {
        let turns = self.with(|state| state.turns.clone());
        let mut turn = turns.turn();
        poll_fn(|cx| {
            self.with(|state| {
                let Some(taken) = take(state) else {
                    turn.wait(line, cx.waker());
                    return Poll::Pending;
                };
                Poll::Ready(taken)
            })
        })
        .await
    }

    /// Waits for other calls on `id`. A fetch of content that is not held also waits for a slot.
    pub(super) async fn claim(&self, id: ContentId, is_fetch: bool) -> Result<Claim> {
        let turns = self.with(|state| state.turns.clone());
        let mut turn = turns.turn();
        let mut for_content = turns.turn();
        poll_fn(|cx| {
            self.with(|state| {
                if state.is_closed {
                    return Poll::Ready(Err(ContentError::Closed));
                }
                let has_slot = is_fetch && state.held(id).is_none();
                if let Some(claim) = self.try_claim(state, id, has_slot) {
                    return Poll::Ready(Ok(claim));
                }

                if state.claimed.contains(&id) {
                    turn.wait(Line::Claim(id), cx.waker());
                } else {
                    turn.wait(Line::Slot, cx.waker());
                    for_content.wait(Line::Held(id), cx.waker());
                }
                Poll::Pending
            })
        })
        .await
    }

    pub(super) fn try_claim(&self, state: &mut State, id: ContentId, has_slot: bool) -> Option<Claim> {
        let free_slots = state.free_slots.checked_sub(has_slot.into())?;
        if !state.claimed.insert(id) {
            return None;
        }
        state.free_slots = free_slots;
        Some(Claim { id, has_slot, table: self.clone() })
    }

    /// Ends every call, and unlocks the store once no blocking work is left.
    pub(super) fn close(&self) {
        drop(self.with(|state| {
            state.is_closed = true;
            state.turns.wake_all(&mut state.woken);
            for writing in state.fetching.values() {
                writing.download.end(&mut state.woken, Err(ContentError::Closed));
            }
            for held in state.on_disk.values() {
                state.announce(held, false);
            }
            (mem::take(&mut state.fetching), state.dht.take(), state.take_idle_store())
        }));
    }
}

impl State {
    pub(super) fn notify(&mut self, line: Line) {
        self.turns.wake_line(&line, &mut self.woken);
    }

    fn notify_watchers(&mut self, id: ContentId) {
        self.notify(if self.held(id).is_some() { Line::Held(id) } else { Line::Lost(id) });
    }

    pub(super) fn take_idle_store(&mut self) -> Option<Arc<Store>> {
        self.store.take_if(|_| self.is_closed && self.blocking == 0)
    }

    pub(super) fn held(&self, id: ContentId) -> Option<&Arc<Held>> {
        self.in_memory.get(&id).or_else(|| self.on_disk.get(&id))
    }

    /// Serves content from the disk. Returns other content that was at its path before.
    pub(super) fn insert(&mut self, machine: &mut Transfers, held: Arc<Held>) -> Option<Arc<Held>> {
        let id = held.list.id();
        self.take_from_disk(id);
        let outdated = held.body.user_path().and_then(|path| self.by_path.insert(path.into(), id));
        self.announce(&held, true);
        self.on_disk.insert(id, held);
        self.update(machine, id);
        self.on_disk.get(&outdated?).cloned()
    }

    /// Stops serving content from the disk.
    pub(super) fn forget(&mut self, machine: &mut Transfers, id: ContentId) {
        if let Some(held) = self.take_from_disk(id) {
            self.announce(&held, false);
            self.update(machine, id);
        }
    }

    fn take_from_disk(&mut self, id: ContentId) -> Option<Arc<Held>> {
        let held = self.on_disk.remove(&id)?;
        if let Some(path) = held.body.user_path().filter(|path| self.by_path.get(*path) == Some(&id)) {
            self.by_path.remove(path);
        }
        Some(held)
    }

    /// Makes the machine serve `id` if it is in the table, and not otherwise.
    pub(super) fn update(&mut self, machine: &mut Transfers, id: ContentId) {
        match self.held(id) {
            Some(held) if !machine.holds(&id) => machine.hold(held.list.clone()),
            None if !self.fetching.contains_key(&id) => machine.remove(&id),
            _ => {}
        }
        self.notify_watchers(id);
    }

    /// Tells the DHT about content that was added in place. Publications are found through their registry.
    pub(super) fn announce(&self, held: &Held, is_served: bool) {
        let id = held.list.id();
        let Some(dht) = self.dht.as_ref().filter(|_| self.usage.get(id).0.is_own) else { return };
        let key = Key::content(id.as_bytes());
        if !is_served {
            dht.withdraw(&key);
        } else if !held.is_stored()
            && let Err(error) = dht.announce(key)
        {
            septa_core::log!(WARN, "content is not announced in the DHT", id = id, error = error);
        }
    }

    pub(super) fn handle(&mut self, machine: &mut Transfers, event: Event) {
        let (id, end) = match event {
            // The worker has removed content that is really lost. The rest has moved, or descriptors were short.
            Event::Lost(id) => return self.update(machine, id),
            Event::ProvidersWanted(id) => (id, None),
            Event::Fetched(list) => (list.id(), Some(Ok(list))),
            Event::Failed(id, error) => (id, Some(Err(error.into()))),
        };
        match (self.fetching.get(&id), end) {
            (Some(writing), Some(end)) => writing.download.end(&mut self.woken, end),
            (Some(writing), None) => writing.download.update(&mut self.woken, |updates| updates.wants_providers = true),
            (None, _) => {}
        }
    }
}

impl Drop for Claim {
    fn drop(&mut self) {
        self.table.with(|state| {
            state.claimed.remove(&self.id);
            state.notify_watchers(self.id);
            state.notify(Line::Claim(self.id));
            if self.has_slot {
                state.free_slots += 1;
                state.notify(Line::Slot);
            }
        });
    }
}
