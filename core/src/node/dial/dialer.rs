//! The slots, the queue and the pace that all dials share.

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
    /// Dials that wait for a slot or for their turn, in order of arrival.
    queue: OrdMap<u64, Target>,
    /// The same for dials with [`Priority::Background`].
    background_queue: OrdMap<u64, Target>,
    last_attempt: Option<Instant>,
    /// The dials of peers are kept with their peers instead.
    addr_dials: OrdMap<DialId, AddrDial>,
}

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

    /// Whether another attempt can start now.
    pub(super) fn has_room(&self, now: Instant, pace: Pace, priority: Priority) -> bool {
        self.has_slot(pace, priority) && self.turn(pace).is_none_or(|turn| turn <= now)
    }

    fn has_slot(&self, pace: Pace, priority: Priority) -> bool {
        match priority {
            Priority::Normal => self.attempts.len() < pace.max_attempts,
            Priority::Background => self.attempts.len() < pace.max_attempts.div_ceil(2),
        }
    }

    /// The priority of the dial that leaves the queue next.
    fn first_priority(&self) -> Option<Priority> {
        if self.queue.is_empty() {
            (!self.background_queue.is_empty()).then_some(Priority::Background)
        } else {
            Some(Priority::Normal)
        }
    }

    /// Whether no queued dial goes before a new one.
    pub(super) fn is_first(&self, priority: Priority) -> bool {
        self.queue.is_empty() && (priority == Priority::Normal || self.background_queue.is_empty())
    }

    /// When pacing lets the next queued dial start. One that waits for a slot needs no timer.
    pub(crate) fn next_turn(&self, pace: Pace) -> Option<Instant> {
        let waits = self.has_slot(pace, self.first_priority()?);
        self.turn(pace).filter(|turn| waits && *turn != Instant::NEVER)
    }

    fn turn(&self, pace: Pace) -> Option<Instant> {
        Some(self.last_attempt?.saturating_add(pace.interval))
    }

    /// The queued dials of normal priority.
    pub(crate) fn queue(&self) -> &OrdMap<u64, Target> {
        &self.queue
    }

    /// Number of queued dials of any priority.
    pub(crate) fn queued(&self) -> usize {
        self.queue.len().saturating_add(self.background_queue.len())
    }

    pub(super) fn enqueue(&mut self, place: u64, target: Target, priority: Priority) {
        self.queue_mut(priority).insert(place, target);
    }

    pub(super) fn leave_queue(&mut self, place: u64) {
        self.queue.remove(&place);
        self.background_queue.remove(&place);
    }

    /// Takes the first dial from the queue, if it can start now.
    pub(super) fn pop_queued(&mut self, now: Instant, pace: Pace) -> Option<Target> {
        let priority = self.first_priority().filter(|priority| self.has_room(now, pace, *priority))?;
        self.queue_mut(priority).pop_first().map(|(_, target)| target)
    }

    pub(crate) fn clear_queue(&mut self) {
        self.queue.clear();
        self.background_queue.clear();
    }

    fn queue_mut(&mut self, priority: Priority) -> &mut OrdMap<u64, Target> {
        match priority {
            Priority::Normal => &mut self.queue,
            Priority::Background => &mut self.background_queue,
        }
    }

    pub(crate) fn addr_dials(&self) -> impl Iterator<Item = &AddrDial> {
        self.addr_dials.values()
    }

    pub(super) fn addr_dial(&mut self, id: DialId) -> Option<&mut AddrDial> {
        self.addr_dials.get_mut(&id)
    }

    pub(super) fn add_addr_dial(&mut self, new: AddrDial) {
        self.addr_dials.insert(new.dial.id, new);
    }

    pub(super) fn remove_addr_dial(&mut self, id: DialId) -> Option<AddrDial> {
        self.addr_dials.remove(&id)
    }

    pub(crate) fn release_memory(&mut self) {
        self.attempts.give_back_if_empty();
        self.queue.give_back_if_empty();
        self.background_queue.give_back_if_empty();
        self.addr_dials.give_back_if_empty();
    }
}
