//! New heads on the gossip topic, and what happens when gossip does not deliver.
//!
//! A follower that hears a head asks the forwarder for it, and after 2 s all neighbours. It fetches only the bytes
//! after the index that it has, and the whole index if the hash then differs.

use alloc::{
    collections::{BTreeMap, BTreeSet},
    vec::Vec,
};
use core::mem;

use septa_core::{Instant, PeerId};

use super::{Follower, pace::Pace};
use crate::{gossip::Verdict, registry::Head};

#[derive(Default, Debug)]
pub(super) struct Announcements {
    /// For each key, the highest head that this node has published or forwarded on the topic.
    gossiped: BTreeMap<PeerId, Gossiped>,
    /// When to check that each of them has had its effect.
    checks: BTreeSet<(Instant, PeerId)>,
    is_own_unpublished: bool,
    /// If set, no head is gossiped, so each is offered to all neighbours.
    pub(super) avoids_topic: bool,
}

#[derive(Debug)]
struct Gossiped {
    head: Head,
    at: Instant,
    pace: Pace,
}

impl Announcements {
    pub(super) fn timeout(&self) -> Option<Instant> {
        self.checks.first().map(|(at, _)| *at)
    }
}

impl Follower {
    /// Judges a message on the [topic](Self::topic), and asks `forwarder` to offer the index once it has it.
    pub fn handle_gossip(&mut self, now: Instant, forwarder: &PeerId, message: &[u8]) -> Verdict {
        let Some(head) = Head::decode(message) else { return Verdict::Reject };
        let key = head.key;
        let last = self.announcements.gossiped.get(&head.key);
        let is_new = self.catalogue().follows(&key)
            && self.head(&key) < Some(&head)
            && last.is_none_or(|last| last.head < head && last.pace.opens(&self.config) <= now);
        if is_new && !head.is_signed_for(&self.catalogue().owner()) {
            return Verdict::Reject;
        }

        // Also for a head that is not forwarded: it can be over the rate, or have overtaken the admission of its key.
        if self.head(&key) != Some(&head) {
            let is_follower = self.followers().any(|id| id == *forwarder);
            self.watch(key, |id| id == forwarder || (is_new && !is_follower));
        }

        if is_new {
            self.note_gossiped(now, head);
        }
        if is_new { Verdict::Accept } else { Verdict::Ignore }
    }

    /// Spreads a head that this node has just signed.
    pub(super) fn publish_own(&mut self, now: Instant) {
        if let Some(head) = self.head(&self.key()).filter(|_| !self.announcements.avoids_topic).cloned() {
            self.announcements.is_own_unpublished = true;
            self.note_gossiped(now, head);
        }
        self.offer(now, self.key());
    }

    pub(super) fn poll_publication(&mut self) -> Option<Vec<u8>> {
        mem::take(&mut self.announcements.is_own_unpublished).then(|| self.head(&self.key()))?.map(Head::encode)
    }

    /// Offers a new index to the neighbours that wait for it, and to those that gossip may not have told.
    pub(super) fn offer(&mut self, now: Instant, key: PeerId) {
        let gossiped = self.announcements.gossiped.get(&key).filter(|gossiped| Some(&gossiped.head) == self.head(&key));
        for (peer, neighbour) in &mut self.neighbours {
            // A peer that has just connected may have compared too early, and joined the topic too late.
            let settled = neighbour.since.saturating_add(self.config.index_timeout);
            if gossiped.is_none_or(|gossiped| neighbour.watched.remove(&key) || gossiped.at < settled) {
                neighbour.unsent.insert(key);
            }
            if key == self.ledger.catalogue.owner() && neighbour.knows_more_keys {
                neighbour.compare(now, &self.config);
            }
            self.ready.insert(*peer);
        }
    }

    /// Turns to all neighbours if a forwarder withholds an index, or if no neighbour has taken this node's own.
    pub(super) fn check_announcements(&mut self, now: Instant) {
        while self.announcements.timeout().is_some_and(|at| at <= now)
            && let Some((_, key)) = self.announcements.checks.pop_first()
        {
            if self.head(&key) < self.announcements.gossiped.get(&key).map(|gossiped| &gossiped.head) {
                self.watch(key, |_| true);
            } else if key == self.key() && !self.is_announced() {
                for neighbour in self.neighbours.values_mut() {
                    neighbour.unsent.insert(key);
                }
                self.ready.extend(self.neighbours.keys());
            }
        }
    }

    fn watch(&mut self, key: PeerId, is_asked: impl Fn(&PeerId) -> bool) {
        for (peer, neighbour) in self.neighbours.iter_mut().filter(|(_, neighbour)| is_asked(&neighbour.id)) {
            neighbour.watch(key);
            self.ready.insert(*peer);
        }
    }

    fn note_gossiped(&mut self, now: Instant, head: Head) {
        let key = head.key;
        let check = now.saturating_add(self.config.index_timeout);
        let mut pace = Pace::default();
        if let Some(last) = self.announcements.gossiped.get(&key) {
            self.announcements.checks.remove(&(last.at.saturating_add(self.config.index_timeout), key));
            pace = last.pace;
        }

        pace.spend(now, &self.config);
        self.announcements.checks.insert((check, key));
        self.announcements.gossiped.insert(key, Gossiped { head, at: now, pace });
    }
}
