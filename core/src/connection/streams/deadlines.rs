//! Deadlines of streams.

use alloc::boxed::Box;

use crate::{Instant, collections::OrdSet, yamux::StreamId};

/// Streams in the order of their deadlines. Bounded by the session's stream limit.
#[derive(Debug, Default)]
pub(super) enum Deadlines {
    #[default]
    None,
    /// Most streams are negotiated alone, and that needs no allocation.
    One(Instant, StreamId),
    #[expect(clippy::box_collection, reason = "idle connections would pay for the set")]
    Many(Box<OrdSet<(Instant, StreamId)>>),
}

impl Deadlines {
    pub(super) fn insert(&mut self, deadline: Instant, id: StreamId) {
        match self {
            Self::None => *self = Self::One(deadline, id),
            Self::One(first, other) => {
                let mut set = OrdSet::new();
                set.extend([(*first, *other), (deadline, id)]);
                *self = Self::Many(Box::new(set));
            }
            Self::Many(set) => _ = set.insert((deadline, id)),
        }
    }

    pub(super) fn remove(&mut self, deadline: Instant, id: StreamId) {
        let was_last = match self {
            Self::None => false,
            Self::One(only, of) => (*only, *of) == (deadline, id),
            Self::Many(set) => set.remove(&(deadline, id)) && set.is_empty(),
        };
        if was_last {
            *self = Self::None;
        }
    }

    pub(super) fn is_empty(&self) -> bool {
        matches!(self, Self::None)
    }

    pub(super) fn next(&self) -> Option<Instant> {
        self.first().map(|(deadline, _)| deadline)
    }

    /// Removes and returns a stream whose deadline has passed.
    pub(super) fn pop_due(&mut self, now: Instant) -> Option<StreamId> {
        let (deadline, id) = self.first().filter(|(deadline, _)| *deadline <= now)?;
        self.remove(deadline, id);
        Some(id)
    }

    pub(super) fn memory_used(&self) -> usize {
        if let Self::Many(set) = self { set.len().saturating_mul(size_of::<(Instant, StreamId)>()) } else { 0 }
    }

    fn first(&self) -> Option<(Instant, StreamId)> {
        match self {
            Self::None => None,
            Self::One(deadline, id) => Some((*deadline, *id)),
            Self::Many(set) => set.first().copied(),
        }
    }
}
