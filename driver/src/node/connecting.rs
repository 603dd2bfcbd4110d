//! Tracks the futures that wait for a connection to a peer.

use std::{collections::BTreeMap, task::Waker};

use septa_core::{
    Instant, PeerId,
    node::{DialId, Event, FailedAttempt},
};

use crate::waiters::{Waiters, Woken};

/// The futures that wait for peers.
#[derive(Default)]
pub(super) struct Connecting(BTreeMap<PeerId, Waiting>);

/// The futures that wait for one peer, and the last dial that failed since they began to wait.
#[derive(Default)]
struct Waiting {
    futures: usize,
    waiters: Waiters,
    failure: Option<Failure>,
}

/// A dial in which every address failed.
#[derive(Clone)]
pub(super) struct Failure {
    pub(super) dial: DialId,
    pub(super) attempts: Vec<FailedAttempt>,
    pub(super) retry_at: Option<Instant>,
}

impl Connecting {
    /// Registers a future, which must later call [`leave`](Self::leave).
    pub(super) fn join(&mut self, peer: PeerId) {
        self.0.entry(peer).or_default().futures += 1;
    }

    pub(super) fn leave(&mut self, peer: PeerId, key: Option<u64>) {
        let Some(waiting) = self.0.get_mut(&peer) else { return };
        waiting.waiters.forget(key);
        waiting.futures -= 1;
        if waiting.futures == 0 {
            self.0.remove(&peer);
        }
    }

    /// Returns the failure of `dial` or of a later dial.
    pub(super) fn failure(&self, peer: &PeerId, dial: DialId) -> Option<Failure> {
        self.0.get(peer)?.failure.clone().filter(|failure| failure.dial >= dial)
    }

    pub(super) fn wait(&mut self, peer: PeerId, key: &mut Option<u64>, waker: &Waker) {
        if let Some(waiting) = self.0.get_mut(&peer) {
            waiting.waiters.wait(key, waker);
        }
    }

    pub(super) fn note(&mut self, event: &Event, woken: &mut Woken) {
        let Some(waiting) = event.peer().and_then(|peer| self.0.get_mut(&peer)) else { return };
        match event {
            Event::DialFailed { dial, attempts, retry_at, .. } => {
                waiting.failure = Some(Failure { dial: *dial, attempts: attempts.clone(), retry_at: *retry_at });
            }
            // The preferred connection can change without a change of state.
            Event::State { .. } | Event::Opened { .. } | Event::Closed { .. } | Event::StaysRelayed { .. } => {}
            _ => return,
        }
        waiting.waiters.wake_into(woken);
    }

    pub(super) fn wake_all(&mut self, woken: &mut Woken) {
        for waiting in self.0.values_mut() {
            waiting.waiters.wake_into(woken);
        }
    }
}
