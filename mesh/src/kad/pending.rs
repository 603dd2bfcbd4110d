//! Open questions, and their soft deadlines.

use alloc::{
    collections::{BTreeMap, BTreeSet, VecDeque},
    vec::Vec,
};
use core::time::Duration;

use septa_core::{Instant, PeerId};

use super::QueryId;

/// Time after which a question fails.
pub(super) const HARD_DEADLINE: Duration = Duration::from_secs(10);
const MIN_SOFT_DEADLINE: Duration = Duration::from_millis(250);
const MAX_SOFT_DEADLINE: Duration = Duration::from_secs(1);
/// Number of recent round trips of which the median is taken.
const SAMPLES: usize = 32;

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) enum Purpose {
    /// Finds out whether a neighbour answers.
    Probe,
    Lookup(QueryId),
    Announce(QueryId),
}

#[derive(Clone, Copy, Debug)]
pub(super) struct Open {
    pub(super) peer: PeerId,
    pub(super) purpose: Purpose,
    asked: Instant,
    soft_deadline: Instant,
}

/// Bounded by [`max_questions`](super::Config::max_questions).
#[derive(Default, Debug)]
pub(super) struct Pending {
    last_id: u64,
    open: BTreeMap<u64, Open>,
    soft_deadlines: BTreeSet<(Instant, u64)>,
    overdue: BTreeSet<(PeerId, u64)>,
    round_trips: VecDeque<Duration>,
    median: Option<Duration>,
}

impl Pending {
    pub(super) fn iter(&self) -> impl Iterator<Item = &Open> {
        self.open.values()
    }

    /// Whether the peer owes any answer beyond its soft deadline.
    pub(super) fn is_slow(&self, peer: PeerId) -> bool {
        self.overdue.range((peer, 0)..=(peer, u64::MAX)).next().is_some()
    }

    /// Returns the id of the new question.
    pub(super) fn insert(&mut self, now: Instant, peer: PeerId, purpose: Purpose) -> u64 {
        let soft_deadline = now.saturating_add(match (purpose, self.median) {
            _ if septa_core::mutant!("silent-peer-awaited") => HARD_DEADLINE,
            (Purpose::Announce(_), _) | (_, None) => MAX_SOFT_DEADLINE,
            (_, Some(median)) => median.saturating_mul(4).clamp(MIN_SOFT_DEADLINE, MAX_SOFT_DEADLINE),
        });
        self.last_id = self.last_id.wrapping_add(1);
        self.open.insert(self.last_id, Open { peer, purpose, asked: now, soft_deadline });
        self.soft_deadlines.insert((soft_deadline, self.last_id));
        self.last_id
    }

    pub(super) fn remove(&mut self, now: Instant, id: u64, is_answered: bool) -> Option<Open> {
        let open = self.open.remove(&id)?;
        self.soft_deadlines.remove(&(open.soft_deadline, id));
        self.overdue.remove(&(open.peer, id));
        if is_answered {
            self.round_trips.truncate(SAMPLES - 1);
            self.round_trips.push_front(now.saturating_duration_since(open.asked));
            let mut samples = Vec::from(self.round_trips.clone());
            self.median = Some(*samples.select_nth_unstable(self.round_trips.len() / 2).1);
        }
        Some(open)
    }

    pub(super) fn next_deadline(&self) -> Option<Instant> {
        self.soft_deadlines.first().map(|(at, _)| *at)
    }

    /// Returns a question that has reached its soft deadline. It stays open.
    pub(super) fn pop_overdue(&mut self, now: Instant) -> Option<Open> {
        self.next_deadline().filter(|at| *at <= now)?;
        let (_, id) = self.soft_deadlines.pop_first()?;
        let open = *self.open.get(&id)?;
        if !matches!(open.purpose, Purpose::Announce(_)) {
            self.overdue.insert((open.peer, id));
        }
        Some(open)
    }
}
