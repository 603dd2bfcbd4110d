//! The slots, the queue and the pace that all dials share.

use alloc::boxed::Box;
use core::time::Duration;

use super::{
    addr_dial::AddrDial,
    race::{Priority, Target},
};
use crate::{
    Instant,
    collections::OrdMap,
    node::{AttemptId, Config, DialId},
    room::GiveBack,
};

/// Number of persistent peers at which pacing starts. Fewer cannot overload a listener, so a delay would be pointless.
const MIN_PACED_PEERS: usize = 40;

/// How long each failed attempt of [`Priority::Failing`] delays the others. Stops the backlogs of thousands of departed
/// peers from causing a flood. A success causes no delay, so peers that return together are reached quickly.
const FAILURE_PAUSE: Duration = Duration::from_millis(50);

/// How many attempts can run, and how fast they can start. Keeps many peers from reconnecting at the same moment.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Pace {
    max_attempts: usize,
    interval: Duration,
}

impl Pace {
    /// All persistent peers count, because all may disconnect at once. A single reconnect is not delayed.
    pub(crate) fn new(config: &Config, persistent_peers: usize) -> Self {
        let interval = if persistent_peers < MIN_PACED_PEERS {
            Duration::ZERO
        } else {
            config.dial_spread.checked_div(u32::try_from(persistent_peers).unwrap_or(u32::MAX)).unwrap_or_default()
        };
        Self { max_attempts: config.max_dials, interval }
    }
}

/// The running attempts of a node, and the dials that wait to start one.
#[derive(Default, Debug)]
pub(crate) struct Dialer {
    /// At most [`Config::max_dials`].
    attempts: OrdMap<AttemptId, Target>,
    /// Dials that wait for a slot or for their turn, by priority and then in order of arrival.
    queue: OrdMap<(Priority, u64), Target>,
    last_attempt: Option<Instant>,
    /// When attempts of [`Priority::Failing`] can start again.
    failing_turn: Option<Instant>,
    /// The dials of peers are kept with their peers instead. Boxed, because usually there are none.
    addr_dials: Option<Box<AddrDials>>,
}

#[derive(Default, Debug)]
struct AddrDials(OrdMap<DialId, AddrDial>);

impl Dialer {
    pub(crate) fn attempts(&self) -> &OrdMap<AttemptId, Target> {
        &self.attempts
    }

    pub(crate) fn target(&self, attempt: AttemptId) -> Option<Target> {
        self.attempts.get(&attempt).copied()
    }

    pub(super) fn begin_attempt(&mut self, now: Instant, attempt: AttemptId, target: Target) {
        self.attempts.insert(attempt, target);
        self.last_attempt = Some(now);
    }

    /// Frees the slot of an attempt.
    pub(super) fn end_attempt(&mut self, attempt: AttemptId) -> Option<Target> {
        self.attempts.remove(&attempt)
    }

    /// Counts a failed attempt of [`Priority::Failing`].
    pub(super) fn delay_failing(&mut self, now: Instant) {
        let from = self.failing_turn.map_or(now, |turn| turn.max(now));
        self.failing_turn = Some(from.saturating_add(FAILURE_PAUSE));
    }

    /// Whether another attempt can start now.
    pub(super) fn has_room(&self, now: Instant, pace: Pace, priority: Priority) -> bool {
        self.has_slot(pace, priority) && self.turn(pace, priority).is_none_or(|turn| turn <= now)
    }

    fn has_slot(&self, pace: Pace, priority: Priority) -> bool {
        match priority {
            Priority::Normal => self.attempts.len() < pace.max_attempts,
            Priority::Background | Priority::Failing => self.attempts.len() < pace.max_attempts.div_ceil(2),
        }
    }

    /// The priority of the dial that leaves the queue next.
    fn first_priority(&self) -> Option<Priority> {
        self.queue.keys().next().map(|(priority, _)| *priority)
    }

    /// Whether no queued dial goes before a new one.
    pub(super) fn is_first(&self, priority: Priority) -> bool {
        self.first_priority().is_none_or(|first| priority < first)
    }

    /// When pacing lets the next queued dial start. One that waits for a slot needs no timer.
    pub(crate) fn next_turn(&self, pace: Pace) -> Option<Instant> {
        let priority = self.first_priority()?;
        let waits = self.has_slot(pace, priority);
        self.turn(pace, priority).filter(|turn| waits && *turn != Instant::NEVER)
    }

    fn turn(&self, pace: Pace, priority: Priority) -> Option<Instant> {
        let turn = self.last_attempt.map(|last| last.saturating_add(pace.interval));
        if priority == Priority::Failing { turn.max(self.failing_turn) } else { turn }
    }

    pub(crate) fn queue(&self) -> &OrdMap<(Priority, u64), Target> {
        &self.queue
    }

    pub(super) fn enqueue(&mut self, place: u64, target: Target, priority: Priority) {
        self.queue.insert((priority, place), target);
    }

    pub(super) fn leave_queue(&mut self, place: u64) {
        for priority in [Priority::Normal, Priority::Background, Priority::Failing] {
            self.queue.remove(&(priority, place));
        }
    }

    /// Takes the first dial from the queue, if it can start now.
    pub(super) fn pop_queued(&mut self, now: Instant, pace: Pace) -> Option<Target> {
        if !self.has_room(now, pace, self.first_priority()?) {
            return None;
        }
        self.queue.pop_first().map(|(_, target)| target)
    }

    pub(crate) fn clear_queue(&mut self) {
        self.queue.clear();
    }

    pub(crate) fn addr_dials(&self) -> impl Iterator<Item = &AddrDial> {
        self.addr_dials.iter().flat_map(|dials| dials.0.values())
    }

    pub(super) fn addr_dial(&mut self, id: DialId) -> Option<&mut AddrDial> {
        self.addr_dials.as_mut()?.0.get_mut(&id)
    }

    pub(super) fn add_addr_dial(&mut self, new: AddrDial) {
        self.addr_dials.get_or_insert_default().0.insert(new.dial.id, new);
    }

    pub(super) fn remove_addr_dial(&mut self, id: DialId) -> Option<AddrDial> {
        let removed = self.addr_dials.as_mut()?.0.remove(&id);
        self.addr_dials.take_if(|dials| dials.0.is_empty());
        removed
    }

    pub(crate) fn release_memory(&mut self) {
        self.attempts.give_back_if_empty();
        self.queue.give_back_if_empty();
    }
}
