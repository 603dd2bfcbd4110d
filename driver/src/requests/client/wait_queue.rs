//! Callers that wait for room, in order of arrival.

use std::{collections::BTreeMap, task::Waker};

use crate::waiters::Woken;

/// A queue of futures. Only the first is woken when there is room; the next follows once it has left.
#[derive(Debug)]
pub(super) struct WaitQueue {
    waiting: BTreeMap<u64, Option<Waker>>,
    last_place: u64,
    max: usize,
}

/// The maximum number of callers is waiting.
pub(super) struct TooManyWaiting;

impl WaitQueue {
    pub(super) fn new(max: usize) -> Self {
        Self { waiting: BTreeMap::new(), last_place: 0, max }
    }

    /// Whether no caller waits ahead of `place`. `None` stands for a new caller.
    pub(super) fn is_first(&self, place: Option<u64>) -> bool {
        self.waiting.keys().next().copied() == place
    }

    /// Registers the waker. The first call appends the caller to the queue.
    pub(super) fn wait(&mut self, place: &mut Option<u64>, waker: &Waker) -> Result<(), TooManyWaiting> {
        if place.is_none() && self.waiting.len() >= self.max {
            return Err(TooManyWaiting);
        }
        let place = *place.get_or_insert_with(|| {
            self.last_place += 1;
            self.last_place
        });
        self.waiting.insert(place, Some(waker.clone()));
        Ok(())
    }

    /// Removes a caller that proceeds or gives up.
    pub(super) fn leave(&mut self, place: &mut Option<u64>) {
        if let Some(place) = place.take() {
            self.waiting.remove(&place);
        }
    }

    /// Wakes the first caller, when there is room.
    pub(super) fn wake_first(&mut self, woken: &mut Woken) {
        woken.extend(self.waiting.values_mut().next().and_then(Option::take));
    }

    /// Wakes all callers, when this end is closed.
    pub(super) fn wake_all(&mut self, woken: &mut Woken) {
        woken.extend(self.waiting.values_mut().filter_map(Option::take));
    }

    pub(super) fn len(&self) -> usize {
        self.waiting.len()
    }
}
