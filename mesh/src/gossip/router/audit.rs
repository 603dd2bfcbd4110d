//! The rule for minimum deliveries, on topics with an expected rate. Stops sybils that graft and forward nothing.
//!
//! An honest peer that gets every message from this node first looks just like such a sybil. So silent peers are only
//! replaced while too few others deliver. The main defence harms no peer: messages are offered to every subscriber.

use alloc::{boxed::Box, vec::Vec};
use core::time::Duration;

use super::Gossip;
use crate::gossip::state::{keys::TopicKey, peer_set::Slot, penalty, topic::Audit};

/// A period lasts at least this many heartbeats.
const MIN_HEARTBEATS: u32 = 3;
/// A period lasts until at least this many messages are expected.
const MIN_MESSAGES: u32 = 20;
/// A mesh peer must deliver one in this many of the expected messages.
const REQUIRED_ONE_IN: u128 = 10;

impl Gossip {
    /// The length of the topic's periods, and the number of messages expected in one.
    fn audit_period(&self, key: TopicKey) -> Option<(Duration, u128)> {
        let interval = self.topics.get(&key)?.config.expected_interval?;
        let period = interval.saturating_mul(MIN_MESSAGES).max(self.config.heartbeats(MIN_HEARTBEATS));
        Some((period, period.as_nanos().checked_div(interval.as_nanos())?))
    }

    /// Begins a period, unless one is running or the topic has no expected rate.
    pub(super) fn begin_audit(&mut self, key: TopicKey, was_sound: bool) {
        let Some(end) = self.audit_period(key).map(|(period, _)| self.after(period)) else { return };
        let Some(topic) = self.topics.get_mut(&key).filter(|topic| topic.audit.is_none()) else { return };
        topic.audit = Some(Box::new(Audit::new(end, &topic.mesh, was_sound)));
    }

    /// Judges the mesh if its period has ended. True if it has, and the mesh has done its job.
    pub(super) fn end_audit(&mut self, key: TopicKey) -> bool {
        let ended = self.topics.get_mut(&key).and_then(|topic| topic.audit.take_if(|audit| audit.end <= self.now));
        let (Some(audit), Some((_, expected))) = (ended, self.audit_period(key)) else { return false };
        // No peer is to blame if the authors pause. An eclipsed node still receives messages, by gossip.
        let required = expected.min(audit.received.into()) / REQUIRED_ONE_IN;
        if required == 0 {
            return false;
        }
        // A sybil can return this node's own copies. So if the mesh misses most messages, only first copies count.
        let only_echoes = |slot| audit.repaired > audit.received / 2 && !audit.leaders.contains(slot);
        let silent =
            audit.deliveries.iter().filter(|(slot, count)| u128::from(**count) < required || only_echoes(**slot));
        let silent: Vec<Slot> = silent.map(|(slot, _)| *slot).collect();
        if audit.deliveries.len().saturating_sub(silent.len()) >= self.config.mesh_low.div_ceil(2) {
            return silent.is_empty() && audit.repairers.is_empty();
        }
        for slot in &silent {
            self.penalise(*slot, penalty::SILENT.saturating_sub(self.points(*slot)));
        }
        let (proven, others) = self.candidates(key).partition(|slot| audit.repairers.contains(*slot));
        let grafted = self.graft_some(key, proven, silent.len());
        let grafted = grafted.saturating_add(self.graft_some(key, others, silent.len().saturating_sub(grafted)));
        // A full mesh would refuse the honest peers that look for one.
        let surplus = self.mesh_of(key).len().saturating_sub(self.config.mesh_size);
        for slot in self.choose(silent, grafted.max(surplus)) {
            self.prune(key, slot, self.config.prune_backoff);
        }
        false
    }
}
