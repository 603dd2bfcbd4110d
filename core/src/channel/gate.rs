//! Decides when a channel is too full to send, and which sender goes next. `capacity.rs` covers receiving.

use super::{Watermarks, WhenFull, encoded_queue::Amount};
use crate::collections::OrdSet;

/// Tracks whether a queue has room, with hysteresis.
///
/// | state | level at or above a high mark | level at or below both low marks | otherwise |
/// |---|---|---|---|
/// | open | blocked | open | open |
/// | blocked | blocked | open | blocked |
#[derive(Debug)]
pub(crate) struct Gate {
    watermarks: Watermarks,
    is_blocked: bool,
    times_blocked: u64,
}

/// The decision on a new message.
#[derive(PartialEq, Eq)]
pub(crate) enum Admission {
    Queue,
    Wait,
    Drop,
    /// Drop the oldest message that was not begun and ask again. Without one, queue the new message.
    Evict,
}

impl Gate {
    pub(crate) fn new(watermarks: Watermarks) -> Self {
        Self { watermarks, is_blocked: false, times_blocked: 0 }
    }

    /// Records the current level of the queue.
    #[inline]
    pub(crate) fn update(&mut self, messages: usize, bytes: usize) {
        let Watermarks { low_messages, low_bytes, .. } = self.watermarks;
        if self.is_reached(messages, bytes) {
            self.times_blocked = self.times_blocked.saturating_add(u64::from(!self.is_blocked));
            self.is_blocked = true;
        } else if messages <= low_messages && bytes <= low_bytes {
            self.is_blocked = false;
        }
    }

    /// Decides on a new message for a queue that holds `level`. `is_first` is false if earlier senders wait.
    #[inline]
    pub(crate) fn admit(&self, when_full: WhenFull, level: Amount, is_first: bool) -> Admission {
        match when_full {
            WhenFull::Wait if self.is_blocked || !is_first => Admission::Wait,
            WhenFull::DropNewest if self.is_reached(level.messages, level.bytes) => Admission::Drop,
            WhenFull::DropOldest if self.is_reached(level.messages, level.bytes) => Admission::Evict,
            WhenFull::Wait | WhenFull::DropNewest | WhenFull::DropOldest => Admission::Queue,
        }
    }

    pub(crate) fn is_open(&self) -> bool {
        !self.is_blocked
    }

    /// Whether a level is at or above a high mark.
    #[inline]
    fn is_reached(&self, messages: usize, bytes: usize) -> bool {
        messages >= self.watermarks.high_messages || bytes >= self.watermarks.high_bytes
    }

    pub(crate) fn times_blocked(&self) -> u64 {
        self.times_blocked
    }
}

/// The position of a sender in the wait queue. It is not a permit: it reserves no room.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Debug)]
pub struct Ticket(u64);

/// Waiting senders, in order of arrival.
///
/// Only the first can proceed. The next is woken when the first has sent or given up, so no sender overtakes another,
/// and a cancellation loses no wake-up.
#[derive(Debug)]
pub(crate) struct WaitQueue {
    waiting: OrdSet<Ticket>,
    next: u64,
    /// The first sender, once it has been woken.
    woken: Option<Ticket>,
    max: usize,
}

/// The maximum number of senders is waiting.
#[derive(Debug)]
pub(crate) struct TooManyWaiting;

impl WaitQueue {
    pub(crate) fn new(max: usize) -> Self {
        Self { waiting: OrdSet::new(), next: 0, woken: None, max }
    }

    pub(crate) fn len(&self) -> usize {
        self.waiting.len()
    }

    /// Whether no sender waits ahead of `ticket`. `None` stands for a new sender.
    #[inline]
    pub(crate) fn is_first(&self, ticket: Option<Ticket>) -> bool {
        self.waiting.is_empty() || self.waiting.first() == ticket.as_ref()
    }

    /// Keeps the caller's position, or appends the caller if it has none.
    pub(crate) fn wait(&mut self, ticket: &mut Option<Ticket>) -> Result<(), TooManyWaiting> {
        if let Some(held) = *ticket
            && self.waiting.contains(&held)
        {
            // The sender found no room, so it must be woken again.
            self.woken = self.woken.filter(|woken| *woken != held);
            return Ok(());
        }
        if self.waiting.len() >= self.max {
            *ticket = None;
            return Err(TooManyWaiting);
        }
        let last = Ticket(self.next);
        self.next = self.next.saturating_add(1);
        self.waiting.insert(last);
        *ticket = Some(last);
        Ok(())
    }

    /// Removes a sender that has sent or given up.
    pub(crate) fn leave(&mut self, ticket: Ticket) {
        self.waiting.remove(&ticket);
    }

    /// Returns the first sender, unless it was woken already. Call while the gate is open.
    pub(crate) fn wake_first(&mut self) -> Option<Ticket> {
        let first = self.waiting.first().copied();
        if first == self.woken {
            return None;
        }
        self.woken = first;
        first
    }

    /// Removes and returns the first sender, after the queue was closed.
    pub(crate) fn dismiss_first(&mut self) -> Option<Ticket> {
        self.waiting.pop_first()
    }
}
