//! The size of the cluster: how many members it admits, and whether they form a full mesh or a *sparse* one.

use alloc::vec::Vec;

use septa_core::Instant;

use super::{MemberEvent, Members, message::Record, neighbours::OVERLAP_HEARTBEATS};
use crate::{config::Sizing, placement::split_mix, problem::Problem};

/// Heartbeats for which news is still passed on after the cluster has shrunk, while the full mesh forms.
const FORWARD_HEARTBEATS: u32 = 5;
/// Heartbeats that a sparse cluster is given to learn a member's status. Only its partners confirm that.
const SPREAD_HEARTBEATS: u32 = 2;

/// A summary of the members, including this instance.
#[derive(Clone, Copy, Debug)]
pub(super) struct Census {
    pub(super) members: usize,
    /// The least `max_members`.
    pub(super) capacity: usize,
    pub(super) owners: usize,
    /// A hash of the runs and revisions.
    pub(super) digest: u64,
}

impl Census {
    pub(super) fn of<'r>(records: impl IntoIterator<Item = &'r Record>) -> Self {
        let mut census = Self { members: 0, capacity: usize::MAX, owners: 0, digest: 0 };
        for record in records {
            census.members = census.members.saturating_add(1);
            census.capacity = census.capacity.min(record.max_members());
            census.digest ^= split_mix(record.run, record.revision.into());
            census.owners = census.owners.max(record.sizing.owners);
        }
        census
    }
}

impl Members {
    pub(crate) fn set_sizing(&mut self, now: Instant, sizing: Sizing) {
        if core::mem::replace(&mut self.local.sizing, sizing) != sizing && !self.is_out() {
            self.announce();
            self.publish(now, None);
        }
    }

    pub(super) fn has_room_for(&self, record: &Record) -> bool {
        let limit = record.max_members();
        self.census.members < limit.min(self.census.capacity) && self.reported.is_none_or(|(size, _)| size <= limit)
    }

    /// Takes the size of a peer's view. Returns false if that is too large for this instance.
    pub(super) fn handle_size(&mut self, now: Instant, members: usize) -> bool {
        if members > self.local.max_members() {
            self.note(now, Problem::Full);
            return false;
        }

        if members > self.max_mesh {
            self.reported = Some((members, now.saturating_add(self.config.suspect_timeout())));
            self.review_size(now);
        }

        if members > self.census.capacity {
            // Two newcomers have admitted each other, but the cluster has room for only this one.
            let too_small = self.roster.iter_mut().filter(|it| it.is_member && it.record.max_members() < members);
            let mut links = Vec::new();
            let mut lost = Vec::new();
            for entry in too_small {
                entry.is_member = false;
                links.push(entry.link);
                lost.push(MemberEvent::Lost(entry.record.member.clone()));
            }

            for peer in links.into_iter().flatten() {
                self.unlink(now, peer);
            }
            self.publish(now, lost);
        }
        true
    }

    /// A peer's view counts too, or a newcomer would dial every member that it learns of.
    pub(super) fn review_size(&mut self, now: Instant) {
        self.reported.take_if(|(_, until)| *until <= now);
        self.forwards_until.take_if(|until| *until <= now);
        let is_sparse = self.census.members > self.max_mesh || self.reported.is_some();
        if is_sparse == self.roster.is_sparse {
            return;
        }

        self.roster.is_sparse = is_sparse;
        self.sparse_since = now;
        self.forwards_until = Some(self.config.after_heartbeats(now, FORWARD_HEARTBEATS));
        for entry in self.roster.iter_mut() {
            entry.neighbour_until = entry.link.map(|_| self.config.after_heartbeats(now, OVERLAP_HEARTBEATS));
            if entry.link.is_none() && entry.is_member && !entry.is_wanted {
                entry.await_link(now, &self.local, &self.config);
            }
        }

        for (peer, link) in self.links.iter_mut().filter(|(_, link)| link.is_neighbour) {
            link.is_heartbeat_due = true;
            self.writable.insert(*peer);
        }
        for peer in self.peers() {
            self.review_neighbour(peer);
        }
    }

    /// Whether news must be passed on, because its sender may have no link to some members.
    pub(crate) fn forwards(&self) -> bool {
        self.roster.is_sparse || self.forwards_until.is_some()
    }

    /// Whether the view is current, and all members have had the time to learn this instance's status.
    pub(crate) fn has_status_spread(&self, now: Instant) -> bool {
        let spread_at = self.config.after_heartbeats(self.status_since.max(self.sparse_since), SPREAD_HEARTBEATS);
        !self.roster.is_sparse || (self.next_view.is_none() && spread_at <= now)
    }
}
