//! The requests that have no response yet.

use super::RequestId;
use crate::{
    Instant,
    collections::{OrdMap, OrdSet},
};

/// Unanswered requests with their deadlines, and abandoned ones whose response may still arrive.
///
/// | request | response | its deadline passes, or it is cancelled |
/// |---|---|---|
/// | pending | taken | given up |
/// | given up | late | - |
/// | answered, or given up long ago | duplicate | - |
/// | never asked | unknown | - |
#[derive(Debug)]
pub(super) struct Pending {
    deadlines: OrdMap<RequestId, Instant>,
    /// The finite deadlines.
    by_deadline: OrdSet<(Instant, RequestId)>,
    /// The latest `max` abandoned requests. The limit stops a peer that never answers from filling memory.
    given_up: OrdSet<RequestId>,
    next: RequestId,
    max: usize,
}

/// How a response relates to the request with its number.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) enum Match {
    Pending,
    Late,
    Duplicate,
    Unknown,
}

impl Pending {
    pub(super) fn new(max: usize) -> Self {
        Self { deadlines: OrdMap::new(), by_deadline: OrdSet::new(), given_up: OrdSet::new(), next: RequestId(0), max }
    }

    pub(super) fn len(&self) -> usize {
        self.deadlines.len()
    }

    pub(super) fn contains(&self, id: RequestId) -> bool {
        self.deadlines.contains_key(&id)
    }

    pub(super) fn has_room(&self) -> bool {
        self.deadlines.len() < self.max
    }

    /// Adds a request and returns its number.
    pub(super) fn add(&mut self, deadline: Instant) -> RequestId {
        let id = self.next;
        self.next = RequestId(id.0.saturating_add(1));
        self.deadlines.insert(id, deadline);
        if deadline != Instant::NEVER {
            self.by_deadline.insert((deadline, id));
        }
        id
    }

    /// Matches a received response to its request.
    pub(super) fn answer(&mut self, id: RequestId) -> Match {
        if self.remove(id) {
            Match::Pending
        } else if self.given_up.remove(&id) {
            Match::Late
        } else if id < self.next {
            Match::Duplicate
        } else {
            Match::Unknown
        }
    }

    /// Abandons a request. Returns false if it is not pending.
    pub(super) fn give_up(&mut self, id: RequestId) -> bool {
        if !self.remove(id) {
            return false;
        }
        self.given_up.insert(id);
        if self.given_up.len() > self.max {
            self.given_up.pop_first();
        }
        true
    }

    /// Returns the earliest finite deadline.
    pub(super) fn next_deadline(&self) -> Option<Instant> {
        self.by_deadline.first().map(|(deadline, _)| *deadline)
    }

    /// Abandons and returns one request whose deadline has been reached.
    pub(super) fn expire(&mut self, now: Instant) -> Option<RequestId> {
        let (deadline, id) = *self.by_deadline.first()?;
        (deadline <= now && self.give_up(id)).then_some(id)
    }

    /// Removes the oldest request, once no more responses can arrive.
    pub(super) fn lose_first(&mut self) -> Option<RequestId> {
        let id = *self.deadlines.first_key_value()?.0;
        self.remove(id);
        Some(id)
    }

    fn remove(&mut self, id: RequestId) -> bool {
        let Some(deadline) = self.deadlines.remove(&id) else { return false };
        self.by_deadline.remove(&(deadline, id));
        true
    }
}
