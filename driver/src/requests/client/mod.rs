//! The requesting side: the requests to each peer.

mod call;
mod exchange;
mod link;
mod links;
mod wait_queue;

use std::{
    collections::{BTreeMap, btree_map},
    sync::{
        Arc, Mutex, MutexGuard, PoisonError,
        atomic::{AtomicBool, Ordering},
    },
    time::Duration,
};

use bytes::Bytes;
use septa_core::{
    Instant, PeerId,
    channel::{
        Payload,
        message::TooLong,
        rpc::{ClientStats, answering::Mode},
    },
};

use self::{exchange::Exchanges, links::Links, wait_queue::WaitQueue};
use super::{RequestError, RequestOptions, setup::Setup};
use crate::{time::after, waiters::Woken};

/// The requesting side of one protocol, shared by its handles and its tasks.
pub(super) struct OutboundRequests {
    pub(super) setup: Setup,
    is_closed: AtomicBool,
    peers: Mutex<BTreeMap<PeerId, Arc<Asking>>>,
}

/// The requests to one peer. Exists while a caller waits or a stream is open.
struct Asking {
    peer: PeerId,
    state: Mutex<State>,
}

struct State {
    mode: Mode,
    /// Callers that wait for room.
    waiting: WaitQueue,
    /// Used in multiplexed mode.
    links: Links,
    /// Used in exchange mode.
    exchanges: Exchanges,
    closed: bool,
    /// This entry was removed from the table. A caller that still holds it must look up the current one.
    gone: bool,
}

/// The peer's entry was removed from the table.
struct Gone;

pub(super) async fn request(
    outbound: &Arc<OutboundRequests>,
    peer: PeerId,
    body: Payload<'_>,
    timeout: Duration,
) -> Result<Bytes, RequestError> {
    let (len, max) = (body.as_bytes().len(), outbound.setup.options.config.max_message_len);
    if len > max {
        return Err(RequestError::TooLong { peer, error: TooLong { len, max } });
    }
    let deadline = after(&**outbound.setup.node.runtime(), timeout);
    match outbound.setup.mode {
        Mode::Multiplexed => call::request(outbound, peer, body, deadline).await,
        Mode::Exchange => exchange::request(outbound, peer, body, deadline).await,
    }
}

impl Asking {
    fn new(peer: PeerId, mode: Mode, options: &RequestOptions) -> Self {
        let state = State {
            mode,
            waiting: WaitQueue::new(options.config.max_waiting),
            links: Links::new(options.config.clone()),
            exchanges: Exchanges::new(options),
            closed: false,
            gone: false,
        };
        Self { peer, state: Mutex::new(state) }
    }

    /// Runs `f` on the state, then wakes the tasks concerned.
    fn with<T>(&self, now: Instant, f: impl FnOnce(&mut State) -> T) -> T {
        let mut woken = Woken::default();
        let mut state = self.lock();
        let result = f(&mut state);
        state.settle(self.peer, now, &mut woken);
        drop(state);
        woken.wake();
        result
    }

    /// Marks the entry as removed if it is idle. Returns true if it is marked.
    fn retire(&self) -> bool {
        let mut state = self.lock();
        state.gone |= state.is_over();
        state.gone
    }

    fn stats(&self) -> ClientStats {
        let state = self.lock();
        let mut stats = state.links.stats();
        stats.pending += state.exchanges.under_way();
        stats.waiting = state.waiting.len();
        stats
    }

    fn close(&self, error: &RequestError, woken: &mut Woken) {
        let mut state = self.lock();
        state.closed = true;
        state.links.close(error, woken);
        state.exchanges.close(woken);
        state.waiting.wake_all(woken);
    }

    fn lock(&self) -> MutexGuard<'_, State> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl State {
    /// Delivers responses, then wakes the tasks that have work and the caller whose turn it is.
    fn settle(&mut self, peer: PeerId, now: Instant, woken: &mut Woken) {
        self.links.settle(peer, now, self.waiting.len() == 0, woken);
        let has_room = match self.mode {
            Mode::Multiplexed => self.links.has_room(),
            Mode::Exchange => self.exchanges.has_room(),
        };
        if has_room {
            self.waiting.wake_first(woken);
        }
    }

    fn is_over(&self) -> bool {
        self.waiting.len() == 0 && self.links.is_empty() && self.exchanges.under_way() == 0
    }
}

impl OutboundRequests {
    pub(super) fn new(setup: Setup) -> Self {
        Self { setup, is_closed: AtomicBool::new(false), peers: Mutex::default() }
    }

    pub(super) fn stats(&self, peer: &PeerId) -> Option<ClientStats> {
        let asking = self.lock_peers().get(peer).cloned();
        asking.map(|asking| asking.stats())
    }

    fn closed_error(&self) -> RequestError {
        RequestError::Closed { protocol: self.setup.protocol.clone() }
    }

    /// Returns the requests to `peer`, or creates the entry.
    fn asking(&self, peer: PeerId) -> Result<Arc<Asking>, RequestError> {
        let mut peers = self.lock_peers();
        // Must hold the lock that `close` takes to see all entries.
        if self.is_closed.load(Ordering::Acquire) {
            return Err(self.closed_error());
        }
        if peer == self.setup.node.peer_id() {
            return Err(RequestError::ToSelf { protocol: self.setup.protocol.clone() });
        }
        let count = peers.len();
        match peers.entry(peer) {
            btree_map::Entry::Occupied(entry) => Ok(entry.get().clone()),
            btree_map::Entry::Vacant(_) if count >= self.setup.options.max_peers => {
                Err(RequestError::TooManyPeers { max: self.setup.options.max_peers })
            }
            btree_map::Entry::Vacant(entry) => {
                Ok(entry.insert(Arc::new(Asking::new(peer, self.setup.mode, &self.setup.options))).clone())
            }
        }
    }

    /// Removes a peer without active requests.
    fn retire(&self, asking: &Arc<Asking>) {
        let mut peers = self.lock_peers();
        if peers.get(&asking.peer).is_some_and(|known| Arc::ptr_eq(known, asking)) && asking.retire() {
            peers.remove(&asking.peer);
        }
    }

    pub(super) fn close(&self) {
        let mut woken = Woken::default();
        let peers = {
            let peers = self.lock_peers();
            self.is_closed.store(true, Ordering::Release);
            peers.clone()
        };
        let error = self.closed_error();
        peers.values().for_each(|asking| asking.close(&error, &mut woken));
        woken.wake();
    }

    fn lock_peers(&self) -> MutexGuard<'_, BTreeMap<PeerId, Arc<Asking>>> {
        self.peers.lock().unwrap_or_else(PoisonError::into_inner)
    }
}
