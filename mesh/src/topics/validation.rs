//! The messages of one topic that wait for its validator.

use alloc::collections::{BTreeMap, VecDeque};
use core::time::Duration;

use septa_core::Instant;

use super::Message;
use crate::gossip::{Gossip, Ticket, Verdict};

/// Time that a message waits for its turn before the validator counts as slow.
const SLOW: Duration = Duration::from_secs(1);
/// Maximum number of messages that wait for a slow validator. Stops it from filling the table that all topics share.
const MAX_SLOW_BACKLOG: usize = 64;

#[derive(Debug)]
pub(super) struct Validation {
    max_calls: usize,
    timeout: Duration,
    /// Each with its arrival, the oldest first. Gossip limits their number and bytes.
    backlog: VecDeque<(Ticket, Message, Instant)>,
    /// The deadlines of the messages that the validator has. A call keeps its place after its deadline, or a validator
    /// that hangs would take another thread for each message.
    calls: BTreeMap<Ticket, Instant>,
    pub(super) too_slow: u64,
    pub(super) panics: u64,
}

impl Validation {
    pub(super) fn new(max_calls: usize, timeout: Duration) -> Self {
        Self { max_calls, timeout, backlog: VecDeque::new(), calls: BTreeMap::new(), too_slow: 0, panics: 0 }
    }

    pub(super) fn push(&mut self, now: Instant, ticket: Ticket, message: Message) {
        self.backlog.push_back((ticket, message, now));
    }

    /// The number of messages that the validator has yet to get.
    pub(super) fn waiting(&self) -> usize {
        self.backlog.len()
    }

    /// Returns the next message for the validator, with its deadline.
    pub(super) fn begin_call(&mut self) -> Option<(Ticket, Message, Instant)> {
        if self.calls.len() >= self.max_calls {
            return None;
        }
        let (ticket, message, since) = self.backlog.pop_front()?;
        let deadline = since.saturating_add(self.timeout);
        self.calls.insert(ticket, deadline);
        Some((ticket, message, deadline))
    }

    /// Returns false if the validator does not have this ticket.
    pub(super) fn end_call(&mut self, now: Instant, ticket: Ticket) -> bool {
        let Some(deadline) = self.calls.remove(&ticket) else { return false };
        self.too_slow = self.too_slow.saturating_add(u64::from(deadline <= now));
        true
    }

    /// When [`shed`](Self::shed) has something to do.
    pub(super) fn deadline(&self) -> Option<Instant> {
        let wait = if self.backlog.len() > MAX_SLOW_BACKLOG { SLOW.min(self.timeout) } else { self.timeout };
        self.backlog.front().map(|(.., since)| since.saturating_add(wait))
    }

    /// Ignores the messages that the validator is too slow for.
    pub(super) fn shed(&mut self, now: Instant, gossip: &mut Gossip) {
        while self.deadline().is_some_and(|deadline| deadline <= now) {
            let has_expired = self.backlog.front().is_some_and(|(.., since)| since.saturating_add(self.timeout) <= now);
            let shed = if has_expired { self.backlog.pop_front() } else { self.backlog.pop_back() };
            if let Some((ticket, ..)) = shed {
                gossip.shed(now, ticket);
            }
            self.too_slow = self.too_slow.saturating_add(1);
        }
    }

    /// Ignores all messages, so that they hold back no peer.
    pub(super) fn abandon(&mut self, now: Instant, gossip: &mut Gossip) {
        let calls = core::mem::take(&mut self.calls).into_keys();
        for ticket in calls.chain(self.backlog.drain(..).map(|(ticket, ..)| ticket)) {
            gossip.judge(now, ticket, Verdict::Ignore);
        }
    }
}
