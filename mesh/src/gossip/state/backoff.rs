//! When each peer can return to each mesh. Backoffs outlive connections and subscriptions.

use alloc::{collections::BTreeMap, vec::Vec};
use core::time::Duration;

use septa_core::{Instant, PeerId};

use super::keys::TopicKey;
use crate::gossip::Config;

/// Heartbeats to wait after a backoff. The peer's own one begins later, by the time that the PRUNE takes.
const SLACK: u32 = 2;

pub(crate) struct Backoffs {
    /// The end of each backoff, sorted by topic.
    by_peer: BTreeMap<PeerId, Vec<(TopicKey, Instant)>>,
    len: usize,
    max: usize,
    slack: Duration,
    /// No backoff ends before this.
    earliest: Instant,
    /// The latest end of a backoff that found no room. It could be any peer's.
    unrecorded: Option<Instant>,
}

impl Backoffs {
    pub(crate) fn new(config: &Config) -> Self {
        let max = config.max_backoffs;
        let slack = config.heartbeats(SLACK);
        Self { by_peer: BTreeMap::new(), len: 0, max, slack, earliest: Instant::NEVER, unrecorded: None }
    }

    pub(crate) fn len(&self) -> usize {
        self.len
    }

    fn end(&self, peer: &PeerId, topic: TopicKey) -> Option<Instant> {
        let ends = self.by_peer.get(peer)?;
        Some(ends.get(ends.binary_search_by_key(&topic, |(topic, _)| *topic).ok()?)?.1)
    }

    /// Returns the rest of a running backoff.
    pub(crate) fn remaining(&self, now: Instant, peer: &PeerId, topic: TopicKey) -> Option<Duration> {
        Some(self.end(peer, topic).filter(|end| now < *end)?.saturating_duration_since(now))
    }

    /// Whether this node can send the peer a GRAFT.
    pub(crate) fn allow_graft(&self, now: Instant, peer: &PeerId, topic: TopicKey) -> bool {
        let end = self.end(peer, topic).max(self.unrecorded);
        self.len < self.max && end.is_none_or(|end| end.saturating_add(self.slack) <= now)
    }

    /// Begins or extends a backoff. It is never shortened.
    pub(crate) fn extend(&mut self, peer: PeerId, topic: TopicKey, end: Instant) {
        if self.len >= self.max && self.end(&peer, topic).is_none() {
            self.unrecorded = self.unrecorded.max(Some(end));
            return;
        }
        let ends = self.by_peer.entry(peer).or_default();
        let index = ends.partition_point(|(known, _)| *known < topic);
        match ends.get_mut(index) {
            Some((known, known_end)) if *known == topic => *known_end = end.max(*known_end),
            _ => {
                ends.reserve_exact(1);
                ends.insert(index, (topic, end));
                self.len = self.len.saturating_add(1);
                self.earliest = self.earliest.min(end);
            }
        }
    }

    pub(crate) fn expire(&mut self, now: Instant) {
        let is_running = |end: Instant| now < end.saturating_add(self.slack);
        if is_running(self.earliest) {
            return;
        }
        self.by_peer.retain(|_, ends| {
            ends.retain(|(_, end)| is_running(*end));
            ends.shrink_to_fit();
            !ends.is_empty()
        });
        self.len = self.by_peer.values().map(Vec::len).sum();
        self.earliest = self.by_peer.values().flatten().map(|(_, end)| *end).min().unwrap_or(Instant::NEVER);
    }
}
