//! This instance's own record, from joining to leaving.

use alloc::{collections::BTreeMap, string::String};

use septa_core::{Instant, Multiaddr, machine::Wish};

use super::{MemberEvent, Members};
use crate::{problem::Problem, view::Status};

/// Time for which a new instance waits to be dialed before it starts a cluster, in heartbeats. Members that have it
/// as a seed dial it once in each.
pub(super) const FIRST_START_HEARTBEATS: u32 = 2;
/// Longest time for which the last member looks for a successor, in heartbeats.
const LAST_SEARCH_HEARTBEATS: u32 = 5;

impl Members {
    /// Whether a joiner has found the members that it can expect to find.
    pub(crate) fn has_found_cluster(&self, now: Instant) -> bool {
        let is_known = |run: &u64| self.roster.members().any(|entry| entry.record.run == *run);
        let mut responsive = self.links.values().filter(|link| link.is_responsive());
        if !responsive.all(|link| link.heartbeats > 0 && link.missing.iter().all(is_known)) {
            false
        } else if now < self.join_deadline {
            // Newcomers can find each other before any of them finds the cluster, and a leaver may be one of them.
            let is_established = self.roster.members().any(|entry| entry.record.member.status == Status::Active);
            let is_first = now >= self.first_start
                && self.seeds.are_exhausted(&self.roster)
                && !(self.is_alone() && self.knows_of_others(now));
            let answers = |peer| self.links.get(&peer).is_some_and(|link| !link.is_suspect);
            self.roster.wanted().all(|entry| entry.link.is_some_and(answers)) && (is_established || is_first)
        } else if self.is_alone() {
            // Otherwise a rolling update with a wrong seed or key would replace the whole cluster with empty instances.
            self.may_run_alone(now)
                && self.seeds.twin().is_none()
                && self.seeds.stranger(&self.roster).is_none()
                && self.incidents.iter().all(|(problem, _)| *problem != Problem::Full)
        } else {
            self.responsive().next().is_some()
        }
    }

    /// Whether silent seeds are no sign of a cluster that this instance has failed to find.
    pub(super) fn may_run_alone(&self, now: Instant) -> bool {
        self.starts_alone
            || (!self.knows_of_others(now) && (self.seeds.allow_first_start() || self.roster.has_farewell()))
    }

    fn knows_of_others(&self, now: Instant) -> bool {
        now < self.refusing_until || self.split.is_split()
    }

    pub(crate) fn start_alone(&mut self) {
        self.starts_alone = true;
    }

    pub(crate) fn add_own_addr(&mut self, addr: &Multiaddr) {
        self.seeds.add_own_addr(addr);
    }

    pub(crate) fn handle_refusal(&mut self, now: Instant) {
        self.refusing_until = now.saturating_add(self.config.loss_timeout);
    }

    /// Whether a member that stays hears this instance.
    pub(crate) fn has_successor(&self) -> bool {
        let is_responsive = |peer| self.links.get(&peer).is_some_and(|link| link.is_responsive());
        let mut staying = self.roster.members().filter(|entry| entry.record.member.status != Status::Leaving);
        staying.any(|entry| entry.link.is_some_and(is_responsive))
    }

    /// Whether a leaving instance has someone to hand off to, or has no reason to wait for one.
    pub(crate) fn may_depart(&self) -> bool {
        // When a sparse cluster stops as a whole, no member remains to pass the farewells on.
        self.is_alone() || self.responsive().next().is_some() || (self.forwards() && self.are_all_leaving())
    }

    /// Whether a full cluster has never admitted this instance, so that nobody would confirm a hand-off.
    pub(crate) fn is_kept_out(&self) -> bool {
        !self.was_admitted && self.incidents.iter().any(|(problem, _)| *problem == Problem::Full)
    }

    fn are_all_leaving(&self) -> bool {
        self.roster.members().all(|entry| entry.record.member.status == Status::Leaving)
    }

    /// Whether a ready member hears this instance.
    pub(crate) fn has_active_neighbour(&self) -> bool {
        let mut neighbours =
            self.links.values().filter(|link| link.is_responsive()).flat_map(|it| self.view.get(&it.id));
        neighbours.any(|member| member.status == Status::Active)
    }

    /// Asks all seeds once more. Once that has ended, returns why the data has no successor.
    pub(crate) fn search_successor(&mut self, now: Instant) -> Option<Problem> {
        if self.search_deadline.is_none() {
            let time = self.config.beat_interval.saturating_mul(LAST_SEARCH_HEARTBEATS);
            self.search_deadline = Some(now.saturating_add(time));
            self.seeds.ask_again();
            self.ask_seeds(now);
        }
        let has_ended = self.search_deadline <= Some(now) || self.seeds.have_answered(&self.roster);
        let is_cut_off = self.split.is_split() || !self.are_all_leaving();
        has_ended.then_some(if is_cut_off { Problem::NotHandedOff } else { Problem::LastMember })
    }

    pub(crate) fn reset_search(&mut self) {
        self.search_deadline = None;
    }

    /// Whether a hand-off has had its time, and could wait for ever for a member that only others hear.
    pub(crate) fn is_held_up(&self, now: Instant) -> bool {
        self.status_since.saturating_add(self.config.loss_timeout) <= now && self.unreachable(now).next().is_some()
    }

    pub(crate) fn advance(&mut self, now: Instant, status: Status) {
        if status > self.local.member.status && !self.is_out() {
            self.local.member.status = status;
            // It holds the data now, also if it has to rejoin after a pause.
            self.starts_alone = true;
            self.incidents.retain(|(problem, _)| status != Status::Active || *problem != Problem::Full);
            self.status_since = now;
            self.publish_local(now);
        }
    }

    pub(crate) fn set_meta(&mut self, now: Instant, meta: BTreeMap<String, String>) {
        if meta != self.local.member.meta && !self.is_out() {
            self.local.member.meta = meta;
            self.publish_local(now);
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
        for peer in self.peers() {
            self.close(now, peer, Wish::Reconnect);
        }
        self.publish_local(now);
    }

    /// Leaves the identity to its other instance. A farewell would remove that one.
    pub(super) fn withdraw(&mut self, now: Instant) {
        self.is_displaced = true;
        for peer in self.peers() {
            self.close(now, peer, Wish::Disconnect);
        }
    }

    /// Tells all peers that this instance is no longer a member.
    pub(crate) fn depart(&mut self, now: Instant) {
        self.local.has_left = true;
        self.next_heartbeat = now.saturating_add(self.config.beat_interval);
        for peer in self.peers() {
            self.unlink(now, peer);
        }
        self.announce();
    }

    /// Whether the instance has departed or withdrawn.
    pub(crate) fn is_out(&self) -> bool {
        self.local.has_left || self.is_displaced
    }

    /// Whether the instance is out, and every stream has taken the farewell or has had a heartbeat's time for it.
    pub(crate) fn is_done(&self) -> bool {
        self.is_out() && (self.poll_timeout().is_none() || self.links.values().all(|link| !link.is_update_due))
    }

    fn publish_local(&mut self, now: Instant) {
        self.announce();
        self.publish(now, [MemberEvent::Updated(self.local.member.clone())]);
    }

    pub(super) fn announce(&mut self) {
        self.local.revision = self.local.revision.saturating_add(1);
        for link in self.links.values_mut() {
            link.is_update_due = true;
        }
        self.writable.extend(self.links.keys());
    }
}
