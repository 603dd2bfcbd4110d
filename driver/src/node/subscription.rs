//! Subscriptions to the events of a node.

use std::{
    collections::{BTreeMap, BTreeSet, VecDeque},
    fmt,
    future::poll_fn,
    sync::Arc,
    task::{Poll, Waker},
};

use septa_core::{
    PeerId,
    node::{Event, EventKind, Losses, MergedLosses, PeerState},
};

use super::{Node, shared::NodeShared};
use crate::{budget::Budget, lease::Lease, waiters::Woken};

/// Maximum number of events queued in one [`Subscription`], besides the latest state of each peer and the merged
/// reports of losses.
///
/// Stops a subscriber that does not read from filling memory.
pub const MAX_WAITING_EVENTS: usize = 1024;

/// Selects the events that a [`Subscription`] receives. An empty filter selects all.
#[derive(Clone, Default, Debug)]
pub struct EventFilter {
    peers: Option<BTreeSet<PeerId>>,
    kinds: Option<BTreeSet<EventKind>>,
    states: Option<BTreeSet<PeerState>>,
}

impl EventFilter {
    /// Creates a filter that selects every event.
    pub fn new() -> Self {
        Self::default()
    }

    /// Restricts the filter to events about `peer`. Repeated calls add further peers.
    #[must_use]
    pub fn peer(mut self, peer: PeerId) -> Self {
        self.peers.get_or_insert_default().insert(peer);
        self
    }

    /// Restricts the filter to events of `kind`. Repeated calls add further kinds.
    #[must_use]
    pub fn kind(mut self, kind: EventKind) -> Self {
        self.kinds.get_or_insert_default().insert(kind);
        self
    }

    /// Restricts state changes to those that enter `state`. Repeated calls add further states.
    #[must_use]
    pub fn state(mut self, state: PeerState) -> Self {
        self.states.get_or_insert_default().insert(state);
        self
    }

    /// Whether a subscriber that has seen a peer in another state is told that it is disconnected.
    fn tells_the_end(&self) -> bool {
        self.kinds.as_ref().is_none_or(|kinds| kinds.contains(&EventKind::State))
            && self.states.as_ref().is_none_or(|states| states.contains(&PeerState::Disconnected))
    }

    /// Returns whether the filter selects `event`.
    pub fn matches(&self, event: &Event) -> bool {
        let peer = self.peers.as_ref().is_none_or(|peers| event.peer().is_some_and(|peer| peers.contains(&peer)));
        let kind = self.kinds.as_ref().is_none_or(|kinds| kinds.contains(&event.kind()));
        let state = match (event, &self.states) {
            (Event::State { state, .. }, Some(states)) => states.contains(state),
            _ => true,
        };
        peer && kind && state
    }
}

/// The events of a node since the subscription began, in order. Dropping it unsubscribes.
///
/// At most [`MAX_WAITING_EVENTS`] are queued. A further event displaces the oldest, which is
/// [counted](Self::lost_events).
///
/// A displaced state change is still delivered, before the queued events, if it is the latest of its peer. This holds
/// for every peer that is in the address book or not disconnected. It also holds for every peer that the subscription
/// has reported in another state and can still report as disconnected.
///
/// For the remaining peers, which are unknown and disconnected, up to [`MAX_WAITING_EVENTS`] states are kept and then
/// discarded. This stops short-lived peers from filling memory.
///
/// A displaced [report of a loss](Event::is_loss) is always delivered, before the queued events. The displaced reports of
/// one peer and protocol are merged into one. Those of more than [`MAX_MERGED_PEERS`](septa_core::node::MAX_MERGED_PEERS)
/// peers become a [count](super::UndeliveredCause::Merged).
///
/// If you take the report of a loss, a later [shutdown](super::Node::shutdown_gracefully) no longer fails for that loss.
pub struct Subscription {
    node: Arc<NodeShared>,
    key: u64,
    budget: Budget,
    _lease: Lease,
}

impl Subscription {
    pub(super) fn new(node: &Node, filter: EventFilter) -> Self {
        let key = node.shared.with_lock(|state| {
            let shown = state.core.tracked().filter(|(_, state)| *state != PeerState::Disconnected);
            state.subscribers.add(filter, shown.map(|(peer, _)| peer).collect(), state.losses.position())
        });
        Self { node: node.shared.clone(), key, budget: Budget::default(), _lease: node.lease.clone() }
    }

    /// Waits for the next event.
    ///
    /// Returns `None` once the node has shut down and the queue is empty. Dropping the future loses nothing.
    pub async fn next(&mut self) -> Option<Event> {
        let next = poll_fn(|cx| {
            self.node.with_lock(|state| match state.subscribers.take(self.key, &mut state.losses) {
                Some(event) => Poll::Ready(Some(event)),
                None if state.subscribers.wait(self.key, cx.waker()) => Poll::Pending,
                None => Poll::Ready(None),
            })
        });
        self.budget.run(&*self.node.endpoint.runtime, next).await
    }

    /// Returns the next event if one is queued.
    pub fn try_next(&mut self) -> Option<Event> {
        self.node.with_lock(|state| state.subscribers.take(self.key, &mut state.losses))
    }

    /// Returns the number of events displaced from the full queue.
    ///
    /// This includes state changes that were delivered later, but no reports of losses.
    pub fn lost_events(&self) -> u64 {
        self.node.with_lock(|state| state.subscribers.lost(self.key))
    }
}

impl Drop for Subscription {
    fn drop(&mut self) {
        let subscriber = self.node.with_lock(|state| state.subscribers.remove(self.key));
        drop(subscriber);
    }
}

impl fmt::Debug for Subscription {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Subscription").field("lost_events", &self.lost_events()).finish_non_exhaustive()
    }
}

/// Whether a peer is in the book or not disconnected. The number of such peers is bounded.
type IsKnown<'a> = &'a dyn Fn(&PeerId) -> bool;

/// All subscriptions of a node. There are as many as the application holds.
#[derive(Default)]
pub(super) struct Subscribers {
    subscribers: BTreeMap<u64, Subscriber>,
    last_key: u64,
    /// The node has ended.
    closed: bool,
}

#[derive(Default)]
pub(super) struct Subscriber {
    filter: EventFilter,
    waiting: VecDeque<Event>,
    displaced: MergedLosses,
    /// The node's [position](Losses::position) when the subscription began.
    since: u64,
    /// The latest states of the peers that have no state in the queue.
    behind: BTreeMap<PeerId, PeerState>,
    /// How many of these states were left when those of unknown peers were last discarded. This bounds the map by the
    /// peers that the node and the subscriber know, and amortizes the cost of discarding.
    known_behind: usize,
    /// Peers that the subscriber has last seen as not disconnected. Tracked only if the filter selects disconnects.
    shown: BTreeSet<PeerId>,
    lost: u64,
    waker: Option<Waker>,
}

impl Subscribers {
    /// `shown` are the peers that are not disconnected now.
    pub(super) fn add(&mut self, filter: EventFilter, shown: BTreeSet<PeerId>, since: u64) -> u64 {
        self.last_key += 1;
        let shown = if filter.tells_the_end() { shown } else { BTreeSet::new() };
        self.subscribers.insert(self.last_key, Subscriber { filter, shown, since, ..Subscriber::default() });
        self.last_key
    }

    fn remove(&mut self, key: u64) -> Option<Subscriber> {
        self.subscribers.remove(&key)
    }

    pub(super) fn publish(&mut self, event: &Event, is_known: IsKnown<'_>, woken: &mut Woken) {
        for subscriber in self.subscribers.values_mut() {
            if subscriber.filter.matches(event) {
                subscriber.push(event.clone(), is_known);
                woken.extend(subscriber.waker.take());
            } else if let Event::State { peer, state } = event {
                subscriber.hide(peer, *state);
            }
        }
    }

    fn take(&mut self, key: u64, losses: &mut Losses) -> Option<Event> {
        let subscriber = self.subscribers.get_mut(&key)?;
        let event = subscriber.pop()?;
        if event.is_loss() {
            subscriber.clear_taken(&event, losses);
        }
        Some(event)
    }

    /// False if there will be no more events.
    fn wait(&mut self, key: u64, waker: &Waker) -> bool {
        if self.closed {
            return false;
        }
        if let Some(subscriber) = self.subscribers.get_mut(&key) {
            subscriber.waker = Some(waker.clone());
        }
        true
    }

    fn lost(&self, key: u64) -> u64 {
        self.subscribers.get(&key).map_or(0, |subscriber| subscriber.lost)
    }

    pub(super) fn close(&mut self, woken: &mut Woken) {
        self.closed = true;
        woken.extend(self.subscribers.values_mut().filter_map(|subscriber| subscriber.waker.take()));
    }
}

impl Subscriber {
    fn push(&mut self, event: Event, is_known: IsKnown<'_>) {
        if self.waiting.len() >= MAX_WAITING_EVENTS
            && let Some(oldest) = self.waiting.pop_front()
            && let Some(dropped) = self.displaced.push(oldest)
        {
            self.lost += 1;
            if let Event::State { peer, state } = dropped {
                self.fall_behind(peer, state, is_known);
            }
        }
        self.waiting.push_back(event);
    }

    /// Clears the losses that the application knows of, now that it has taken a report.
    #[cold]
    fn clear_taken(&self, taken: &Event, losses: &mut Losses) {
        let Event::Undelivered(report) = taken else { return };
        let is_undelivered = |event: &&Event| event.is_loss() && event.kind() == EventKind::Undelivered;
        let is_same = |event: &Event| matches!(event, Event::Undelivered(other) if other.peer == report.peer && other.protocol == report.protocol);

        if !self.displaced.of(report.peer).chain(&self.waiting).filter(is_undelivered).any(is_same) {
            losses.handle_taken(self.since, report.peer, report.protocol.as_ref());
        }
        if self.filter.peers.is_none()
            && self.displaced.is_empty()
            && !self.waiting.iter().any(|it| is_undelivered(&it))
        {
            losses.handle_all_taken(self.since);
        }
    }

    /// Discards the saved state of a peer, because the filter has rejected a newer one.
    fn hide(&mut self, peer: &PeerId, state: PeerState) {
        self.behind.remove(peer);
        if state == PeerState::Disconnected {
            self.shown.remove(peer);
        }
    }

    /// Saves a displaced state. It is older than all queued events.
    fn fall_behind(&mut self, peer: PeerId, state: PeerState, is_known: IsKnown<'_>) {
        self.behind.insert(peer, state);
        if self.behind.len() > MAX_WAITING_EVENTS + 2 * self.known_behind {
            self.behind.retain(|peer, _| self.shown.contains(peer) || is_known(peer));
            self.known_behind = self.behind.len();
        }
    }

    fn pop(&mut self) -> Option<Event> {
        let behind = self.behind.pop_first().map(|(peer, state)| Event::State { peer, state });
        let event = behind.or_else(|| self.displaced.pop()).or_else(|| self.waiting.pop_front())?;
        if let Event::State { peer, state } = event {
            if state == PeerState::Disconnected {
                self.shown.remove(&peer);
            } else if self.filter.tells_the_end() {
                self.shown.insert(peer);
            }
        }
        Some(event)
    }
}

#[cfg(test)]
mod tests;
