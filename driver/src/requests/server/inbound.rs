//! Shares the core's [`Scheduler`] between tasks, and wakes them.

use std::{
    sync::{
        Arc, Mutex, MutexGuard, PoisonError,
        atomic::{AtomicBool, Ordering},
    },
    task::{Context, Poll, Waker},
};

use septa_core::{
    ConnectionId, PeerId,
    channel::rpc::{
        ServerStats,
        answering::{Budget, Changes, Ending, Offer, Permit, Scheduler, StreamKey},
    },
};

use super::{super::setup::Setup, stream::SharedStream};
use crate::{
    node::{InboundStream, Refusals, Served},
    waiters::{Waiters, Woken},
};

/// The answering side of one protocol, shared by its handles and its tasks.
pub(in super::super) struct InboundRequests {
    pub(super) setup: Setup,
    pub(super) refusals: Refusals,
    streams: Served,
    /// The scheduler's budget, read without the lock.
    budget: Budget,
    /// Mirrors [`Scheduler::has_stalled`]. Written under the lock, read without it.
    has_stalled: AtomicBool,
    state: Mutex<State>,
}

struct State {
    scheduler: Scheduler<Arc<SharedStream>, InboundStream>,
    /// Tasks that wait for a request.
    receivers: Waiters,
    /// The task that accepts streams.
    listener: Option<Waker>,
}

impl InboundRequests {
    pub(in super::super) fn new(setup: Setup, streams: Served) -> Self {
        let scheduler = Scheduler::new(setup.mode, &setup.options.config, setup.options.limits());
        let scheduler = if setup.has_length_prefix { scheduler } else { scheduler.without_length_prefix() };
        Self {
            refusals: Refusals::new(setup.options.max_peers),
            setup,
            streams,
            budget: scheduler.budget().clone(),
            has_stalled: AtomicBool::new(false),
            state: Mutex::new(State { scheduler, receivers: Waiters::default(), listener: None }),
        }
    }

    pub(in super::super) fn stats(&self, peer: &PeerId) -> Option<ServerStats> {
        let streams = self.lock().scheduler.streams_of(peer);
        streams.iter().map(|stream| stream.stats()).reduce(ServerStats::plus)
    }

    pub(in super::super) fn answering(&self) -> usize {
        self.lock().scheduler.answering()
    }

    pub(in super::super) fn close(&self) {
        let mut woken = Woken::default();
        let (streams, parked) = {
            let mut state = self.lock();
            woken.extend(state.listener.take());
            state.receivers.wake_into(&mut woken);
            state.scheduler.close()
        };
        drop(parked);
        streams.iter().for_each(|stream| stream.close());
        woken.wake();
        self.streams.stop();
    }

    /// Returns the decision on the next stream, parked or new. `None` once closed, or when the node shuts down.
    pub(super) fn poll_offer(&self, cx: &mut Context<'_>) -> Poll<Option<Offer<InboundStream>>> {
        {
            let mut state = self.lock();
            if state.scheduler.is_closed() {
                return Poll::Ready(None);
            }
            if let Some((permit, inbound)) = state.scheduler.next_unparked() {
                return Poll::Ready(Some(Offer::Granted(permit, inbound)));
            }
            state.listener = Some(cx.waker().clone());
        }
        self.streams.poll_next(cx).map(|inbound| {
            let inbound = inbound?;
            let (offer, lost) = self.lock().scheduler.offer(inbound.peer, inbound, |parked| parked.stream.is_lost());
            // Dropping a stream can wake tasks, so the lock is released first.
            drop(lost);
            Some(offer)
        })
    }

    /// Admits a stream, and ends the one that it replaces. `None` once closed.
    pub(super) fn admit(&self, permit: Permit, connection: ConnectionId) -> Option<Arc<SharedStream>> {
        let now = self.setup.now();
        let admitted = self.lock().scheduler.admit(permit, connection, now, SharedStream::new)?;
        if let Some(replaced) = admitted.replaced {
            replaced.end(self, Ending::Lost);
        }
        Some(admitted.stream)
    }

    pub(super) fn remove(&self, key: &StreamKey) {
        let listener = {
            let mut state = self.lock();
            if state.scheduler.remove(key) { state.listener.take() } else { None }
        };
        listener.into_iter().for_each(Waker::wake);
        self.resume_stalled();
    }

    /// Passes the changes of a stream to the scheduler. The lock of the stream must not be held.
    pub(super) fn apply(&self, key: &StreamKey, changes: Changes, woken: &mut Woken) {
        if changes.has_request {
            let mut state = self.lock();
            if state.scheduler.announce(key) {
                state.receivers.wake_into(woken);
            }
        }
        if changes.is_stalled {
            self.update_stalled(|state| state.scheduler.stall(key));
            // A thread that has made room meanwhile may not have seen the flag.
            self.resume_stalled();
        }
        if changes.frees_peer {
            let streams = self.lock().scheduler.streams_of(&key.peer());
            streams.iter().for_each(|stream| stream.settle(self, |_| {}));
        }
    }

    /// Resumes stalled streams while there is room. Takes no lock if there is nothing to do.
    pub(super) fn resume_stalled(&self) {
        while self.has_stalled.load(Ordering::SeqCst) && self.budget.has_room() {
            if let Some(stream) = self.update_stalled(|state| state.scheduler.next_to_resume()) {
                stream.settle(self, |state| state.requests.resume());
            }
        }
    }

    /// Returns the stream whose turn it is. The turn must be [released](Self::release). `None` once closed.
    pub(super) fn poll_turn(&self, key: &mut Option<u64>, cx: &Context<'_>) -> Poll<Option<Arc<SharedStream>>> {
        let mut state = self.lock();
        let stream = state.scheduler.next_turn();
        if stream.is_some() || state.scheduler.is_closed() {
            return Poll::Ready(stream);
        }
        state.receivers.wait(key, cx.waker());
        Poll::Pending
    }

    pub(super) fn release(&self, peer: &PeerId) {
        let mut woken = Woken::default();
        let mut state = self.lock();
        if state.scheduler.release(peer) {
            state.receivers.wake_into(&mut woken);
        }
        drop(state);
        woken.wake();
    }

    pub(super) fn forget(&self, key: Option<u64>) {
        self.lock().receivers.forget(key);
    }

    fn update_stalled<T>(&self, f: impl FnOnce(&mut State) -> T) -> T {
        let mut state = self.lock();
        let result = f(&mut state);
        self.has_stalled.store(state.scheduler.has_stalled(), Ordering::SeqCst);
        result
    }

    fn lock(&self) -> MutexGuard<'_, State> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }
}
