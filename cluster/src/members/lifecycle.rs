//! This instance's own record, from joining to leaving.

use alloc::{collections::BTreeMap, string::String};

use septa_core::{Instant, machine::Wish};

use super::{MemberEvent, Members};
use crate::{problem::Problem, view::Status};

impl Members {
    /// Whether a joiner has found the members that it can expect to find.
    pub(crate) fn has_found_cluster(&self, now: Instant) -> bool {
        if mutant!("ready-without-seeds") {
            return true;
        }
        let is_known = |run: &u64| self.roster.members().any(|entry| entry.record.run == *run);
        let mut responsive = self.links.values().filter(|link| link.is_responsive());
        if !responsive.all(|link| link.heartbeats > 0 && link.missing.iter().all(is_known)) {
            false
        } else if now < self.join_deadline {
            // Newcomers can find each other before any of them finds the cluster.
            let is_established = self.roster.members().any(|entry| entry.record.member.status != Status::Joining);
            self.responsive().count() == self.roster.members().count()
                && (is_established || self.seeds.are_exhausted(&self.roster))
        } else if self.is_alone() {
            // Otherwise a rolling update with a wrong key would replace the whole cluster with empty instances.
            self.seeds.twin().is_none()
                && self.seeds.stranger(&self.roster).is_none()
                && self.incidents.iter().all(|(problem, _)| *problem != Problem::Full)
        } else {
            self.responsive().next().is_some()
        }
    }

    /// Whether a hand-off has had its time, and could wait for ever for a member that only others hear.
    pub(crate) fn is_held_up(&self, now: Instant) -> bool {
        self.status_since.saturating_add(self.config.loss_timeout) <= now && self.unreachable(now).next().is_some()
    }

    pub(crate) fn advance(&mut self, now: Instant, status: Status) {
        if status > self.local.member.status && !self.is_out() {
            self.local.member.status = status;
            self.status_since = now;
            self.publish_local();
        }
    }

    pub(crate) fn set_meta(&mut self, meta: BTreeMap<String, String>) {
        if meta != self.local.member.meta && !self.is_out() {
            self.local.member.meta = meta;
            self.publish_local();
        }
    }

    /// Starts over with an incarnation above `outdated`, because the others have gone on without this instance.
    pub(super) fn rejoin(&mut self, now: Instant, outdated: u64) {
        self.local.member.incarnation = outdated.saturating_add(1);
        if self.local.member.status == Status::Active {
            self.local.member.status = Status::Joining;
        }
        self.status_since = now;
        self.join_deadline = now.saturating_add(self.config.join_timeout);
        self.peers().into_iter().for_each(|peer| self.close(now, peer, Wish::Reconnect));
        self.publish_local();
    }

    /// Leaves the identity to its other instance. A farewell would remove that one.
    pub(super) fn withdraw(&mut self, now: Instant) {
        self.is_displaced = true;
        self.peers().into_iter().for_each(|peer| self.close(now, peer, Wish::Disconnect));
    }

    /// Tells all peers that this instance is no longer a member.
    pub(crate) fn depart(&mut self, now: Instant) {
        self.local.has_left = true;
        self.next_heartbeat = now.saturating_add(self.config.beat_interval);
        self.peers().into_iter().for_each(|peer| self.unlink(now, peer));
        if !mutant!("no-farewell") {
            self.announce();
        }
    }

    /// Whether the instance has departed or withdrawn.
    pub(crate) fn is_out(&self) -> bool {
        self.local.has_left || self.is_displaced
    }

    /// Whether the instance is out, and every stream has taken the farewell or has had a heartbeat's time for it.
    pub(crate) fn is_done(&self) -> bool {
        self.is_out() && (self.poll_timeout().is_none() || self.links.values().all(|link| !link.is_update_due))
    }

    fn publish_local(&mut self) {
        self.announce();
        self.publish([MemberEvent::Updated(self.local.member.clone())]);
    }

    fn announce(&mut self) {
        self.local.revision = self.local.revision.saturating_add(1);
        self.links.values_mut().for_each(|link| link.is_update_due = true);
        self.writable.extend(self.links.keys());
    }
}
