//! Open requests, and their soft deadlines.

use alloc::{
    collections::{BTreeMap, BTreeSet, VecDeque},
    vec::Vec,
};
use core::time::Duration;

use septa_core::{Instant, PeerId};

use super::QueryId;

/// Time after which a request fails.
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
    /// Finds out whether a server has stored an announcement.
    Check(QueryId),
    /// No request, but the dial of a candidate's DNS name.
    Dial(QueryId),
    /// Sends a value, or reads it back.
    Replicate(QueryId),
    /// Asks a server that has joined or returned for a value, or sends it one.
    HandOverValue,
    /// Announces a key to a server that has joined or returned.
    HandOverProvider,
}

#[derive(Clone, Copy, Debug)]
pub(super) struct Open {
    pub(super) peer: PeerId,
    pub(super) purpose: Purpose,
    needs_dial: bool,
    asked: Instant,
    soft_deadline: Instant,
}

/// Bounded by [`max_questions`](super::Config::max_questions), and by the limit on dials of names.
#[derive(Default, Debug)]
pub(super) struct Pending {
    last_id: u64,
    open: BTreeMap<u64, Open>,
    soft_deadlines: BTreeSet<(Instant, u64)>,
    overdue: BTreeSet<(PeerId, u64)>,
    round_trips: Times,
    /// Those of requests that needed a dial, which takes several round trips itself.
    first_contacts: Times,
}

#[derive(Default, Debug)]
struct Times {
    recent: VecDeque<Duration>,
    median: Option<Duration>,
}

impl Times {
    fn push(&mut self, time: Duration) {
        self.recent.truncate(SAMPLES - 1);
        self.recent.push_front(time);
        self.median = Some(*Vec::from(self.recent.clone()).select_nth_unstable(self.recent.len() / 2).1);
    }
}

impl Pending {
    pub(super) fn iter(&self) -> impl Iterator<Item = &Open> {
        self.open.values()
    }

    /// Whether the peer owes any response beyond its soft deadline.
    pub(super) fn is_slow(&self, peer: PeerId) -> bool {
        self.overdue.range((peer, 0)..=(peer, u64::MAX)).next().is_some()
    }

    /// Returns the id of the new request.
    pub(super) fn insert(&mut self, now: Instant, peer: PeerId, purpose: Purpose, needs_dial: bool) -> u64 {
        let dial = if needs_dial { self.first_contacts.median } else { Some(Duration::ZERO) };
        let soft_deadline = now.saturating_add(match (purpose, self.round_trips.median.zip(dial)) {
            (Purpose::Announce(_), _) | (_, None) => MAX_SOFT_DEADLINE,
            (_, Some((median, dial))) => {
                median.saturating_mul(4).saturating_add(dial).clamp(MIN_SOFT_DEADLINE, MAX_SOFT_DEADLINE)
            }
        });
        self.last_id = self.last_id.wrapping_add(1);
        self.open.insert(self.last_id, Open { peer, purpose, needs_dial, asked: now, soft_deadline });
        self.soft_deadlines.insert((soft_deadline, self.last_id));
        self.last_id
    }

    pub(super) fn remove(&mut self, now: Instant, id: u64, is_answered: bool) -> Option<Open> {
        let open = self.open.remove(&id)?;
        self.soft_deadlines.remove(&(open.soft_deadline, id));
        self.overdue.remove(&(open.peer, id));
        if is_answered {
            let times = if open.needs_dial { &mut self.first_contacts } else { &mut self.round_trips };
            times.push(now.saturating_duration_since(open.asked));
        }
        Some(open)
    }

    pub(super) fn next_deadline(&self) -> Option<Instant> {
        self.soft_deadlines.first().map(|(at, _)| *at)
    }

    /// Returns a request that has reached its soft deadline. It stays open.
    pub(super) fn pop_overdue(&mut self, now: Instant) -> Option<Open> {
        self.next_deadline().filter(|at| *at <= now)?;
        let (_, id) = self.soft_deadlines.pop_first()?;
        let open = *self.open.get(&id)?;
        if !matches!(open.purpose, Purpose::Announce(_) | Purpose::HandOverProvider) {
            self.overdue.insert((open.peer, id));
        }
        Some(open)
    }
}
