//! The messages of one topic that wait for its validator.

use alloc::{
    collections::{BTreeMap, VecDeque},
    vec::Vec,
};
use core::time::Duration;

use septa_core::{Instant, PeerId};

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
        let mut shed = Vec::new();
        while self.backlog.front().is_some_and(|(.., since)| since.saturating_add(self.timeout) <= now) {
            shed.extend(self.backlog.pop_front().map(|(ticket, ..)| ticket));
        }
        if self.deadline().is_some_and(|deadline| deadline <= now) {
            shed.extend(self.take_excess());
        }

        for ticket in shed {
            gossip.shed(now, ticket);
            self.too_slow = self.too_slow.saturating_add(1);
        }
    }

    /// Shortens the backlog to [`MAX_SLOW_BACKLOG`]. The authors with the most messages lose their newest.
    fn take_excess(&mut self) -> Vec<Ticket> {
        let mut counts = BTreeMap::<PeerId, usize>::new();
        let mut ranked = Vec::new();
        for (ticket, message, _) in &self.backlog {
            let count = counts.entry(message.from).or_default();
            *count = count.saturating_add(1);
            ranked.push((*count, *ticket));
        }
        ranked.sort_unstable();

        let mut excess: Vec<Ticket> = ranked.into_iter().skip(MAX_SLOW_BACKLOG).map(|(_, ticket)| ticket).collect();
        excess.sort_unstable();
        self.backlog.retain(|(ticket, ..)| excess.binary_search(ticket).is_err());
        excess
    }

    /// Keeps only the waiting messages that `is_kept` selects. The caller ends the tickets of the others.
    pub(super) fn retain(&mut self, is_kept: impl Fn(&Message) -> bool) {
        self.backlog.retain(|(_, message, _)| is_kept(message));
    }

    /// Ignores all messages, so that they hold back no peer.
    pub(super) fn abandon(&mut self, now: Instant, gossip: &mut Gossip) {
        let calls = core::mem::take(&mut self.calls).into_keys();
        for ticket in calls.chain(self.backlog.drain(..).map(|(ticket, ..)| ticket)) {
            gossip.judge(now, ticket, Verdict::Ignore);
        }
    }
}
