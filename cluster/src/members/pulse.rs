//! The heartbeat of a cluster that is too large for a full mesh.
//!
//! Each member counts its pulses, and tells its neighbours the highest count that it knows of every other. Only a higher
//! count is a sign of life, so hearsay cannot keep a dead member alive in a circle.

use alloc::vec::Vec;
use core::time::Duration;

use septa_core::{Instant, machine::Peer};

use super::{
    Members,
    links::Phase,
    message::{Counts, LastHeard, Need, Pulse},
    roster::Entry,
};

/// Pulses in a row with equal digests, after which counts are sent without their members.
const CALM_PULSES: u8 = 3;
/// The unit of a short age, as a part of the heartbeat interval.
const AGE_STEPS: u32 = 8;
/// A short count with an age is at most 32 behind, so only a difference above this has wrapped around.
const MAX_LEAD: u8 = 191;

impl Entry {
    /// The time since the member was last known to be alive, also by hearsay.
    pub(super) fn age(&self, now: Instant, loss_timeout: Duration) -> Duration {
        loss_timeout.saturating_sub(self.expires.saturating_duration_since(now))
    }

    fn renew(&mut self, now: Instant, pulses: u32, time: Duration) {
        if pulses > self.record.pulses {
            self.record.pulses = pulses;
            self.keep(now, time);
        }
    }
}

impl Members {
    pub(super) fn pulse(&self, now: Instant, peer: Peer) -> Option<Pulse> {
        let link = self.links.get(&peer)?;
        let loss_timeout = self.config.loss_timeout;
        let others = self.roster.members().filter(|entry| entry.link != Some(peer));
        let counts = if !link.is_neighbour {
            Counts::None
        } else if link.calm == (self.census.digest, CALM_PULSES) {
            let step = self.age_step().as_nanos().max(1);
            let age =
                |entry: &Entry| entry.age(now, loss_timeout).as_nanos().div_ceil(step).try_into().unwrap_or(u8::MAX);
            Counts::Short(others.map(|entry| [entry.record.pulses as u8, age(entry)]).collect())
        } else {
            let heard = |entry: &Entry| LastHeard { silence: entry.age(now, loss_timeout), ..entry.last_heard(now) };
            Counts::Long(others.map(|entry| (heard(entry), entry.record.pulses)).collect())
        };
        let entry = self.roster.get(&link.id)?;
        let need = if entry.is_wanted { Need::Link } else { Need::Nothing };

        Some(Pulse {
            pulses: self.local.pulses,
            members: self.census.members,
            digest: self.census.digest,
            need: if entry.neighbour_until.is_some() { Need::Neighbour } else { need },
            hears_you: now.saturating_duration_since(link.heard) < self.config.suspect_timeout(),
            counts,
        })
    }

    pub(super) fn handle_pulse(&mut self, now: Instant, peer: Peer, pulse: Pulse) {
        if !self.links.get(&peer).is_some_and(|link| link.phase == Phase::Linked)
            || !self.handle_size(now, pulse.members)
        {
            return;
        }

        let loss_timeout = self.config.loss_timeout;
        let step = self.age_step();
        let digest = self.census.digest;
        let Some(link) = self.links.get_mut(&peer) else { return };
        self.was_admitted = true;
        if let Some(entry) = self.roster.get_mut(&link.id) {
            entry.renew(now, pulse.pulses, loss_timeout);
        }
        link.need = pulse.need;
        link.is_suspect = !pulse.hears_you;

        let is_calm = pulse.digest == digest && link.calm.0 == digest;
        link.calm = (digest, if is_calm { link.calm.1.saturating_add(1).min(CALM_PULSES) } else { 0 });
        match pulse.counts {
            Counts::Short(counts) if pulse.digest == digest => {
                link.heartbeats = link.heartbeats.saturating_add(1);
                link.missing = Vec::new();
                let others = self.roster.iter_mut().filter(|entry| entry.is_member && entry.link != Some(peer));
                for (entry, [count, age]) in others.zip(counts).filter(|(_, [_, age])| *age < u8::MAX) {
                    if let lead @ ..=MAX_LEAD = count.wrapping_sub(entry.record.pulses as u8) {
                        let time = loss_timeout.saturating_sub(step.saturating_mul(age.into()));
                        entry.renew(now, entry.record.pulses.saturating_add(lead.into()), time);
                    }
                }
            }
            Counts::Long(counts) => self.compare_counts(now, peer, counts),
            Counts::Short(_) | Counts::None => {}
        }
        self.review_neighbour(peer);
    }

    /// Renews the members that the peer has news of, and finds the records that either end lacks.
    fn compare_counts(&mut self, now: Instant, peer: Peer, mut counts: Vec<(LastHeard, u32)>) {
        let loss_timeout = self.config.loss_timeout;
        let recently = self.config.hearsay_timeout();
        let Some(link) = self.links.get_mut(&peer) else { return };
        counts.sort_unstable_by_key(|(seen, _)| seen.run);

        for entry in self.roster.iter_mut().filter(|it| (it.is_member || it.record.has_left) && it.link != Some(peer)) {
            let found = counts.binary_search_by_key(&entry.record.run, |(seen, _)| seen.run).ok();
            let is_needed = match found.and_then(|index| counts.get_mut(index)) {
                None => entry.is_member && entry.age(now, loss_timeout) < recently,
                Some((seen, pulses)) => {
                    entry.renew(now, *pulses, loss_timeout.saturating_sub(seen.silence));
                    // It is not missing.
                    seen.silence = Duration::MAX;
                    seen.revision < entry.record.revision
                }
            };
            if is_needed {
                link.unsent.insert(entry.id());
                self.writable.insert(peer);
            }
        }

        link.heartbeats = link.heartbeats.saturating_add(1);
        link.missing = counts.iter().filter(|(seen, _)| seen.silence < recently).map(|(seen, _)| seen.run).collect();
    }

    fn age_step(&self) -> Duration {
        self.config.beat_interval.checked_div(AGE_STEPS).unwrap_or_default()
    }
}
