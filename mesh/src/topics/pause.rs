//! Stops reading for a moment, so that a validator can catch up with the node.
//!
//! A node that verifies a long burst in one go leaves its validator no turn, and the messages expire while they wait. So
//! the validator gets as much time as the reading has taken. That is too short for a slow one to hold up other topics.

use alloc::{collections::BTreeSet, sync::Arc};
use core::time::Duration;

use septa_core::{Instant, machine::Peer};

/// A pause begins whenever this many more messages wait for one validator.
pub(super) const READ_AHEAD: usize = 32;
/// The time after which the mesh is woken to learn how long its reading has taken.
const TICK: Duration = Duration::from_millis(1);
/// The longest time that a validator gets. Stops a stall of the process from counting as reading.
const MAX_TURN: Duration = Duration::from_secs(1);

pub(super) struct Pause {
    /// It ends early once no message waits for the validator of this topic.
    pub(super) topic: Arc<str>,
    /// The peers that are not read.
    pub(super) peers: BTreeSet<Peer>,
    /// The time at which the reading began. No time passes within a round.
    began: Instant,
    ends: Option<Instant>,
}

impl Pause {
    pub(super) fn new(now: Instant, topic: Arc<str>) -> Self {
        Self { topic, peers: BTreeSet::new(), began: now, ends: None }
    }

    pub(super) fn deadline(&self) -> Instant {
        self.ends.unwrap_or(self.began.saturating_add(TICK))
    }

    /// Returns whether the pause is over.
    pub(super) fn handle_timeout(&mut self, now: Instant) -> bool {
        if self.ends.is_none() && self.deadline() <= now {
            let reading = now.saturating_duration_since(self.began);
            self.ends = Some(now.saturating_add(reading.min(MAX_TURN)));
        }
        self.deadline() <= now
    }
}
