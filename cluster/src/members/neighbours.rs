//! Chooses the links of a cluster that is too large for a full mesh.
//!
//! *Neighbours* exchange counts, records, the state and topics. An instance chooses the next member in both directions
//! on each of a few rings, and serves whoever has chosen it. All other links last as long as the cache needs them.

use alloc::vec::Vec;
use core::{array, hash::Hasher, mem};

use septa_core::{
    Instant, PeerId,
    machine::{Peer, Wish},
};
use siphasher::sip::SipHasher13;

use super::{Change, Members, links::Phase, message::Need};
use crate::view::Status;

pub(super) const RINGS: usize = 4;
/// Further members that are tried at each heartbeat, in a direction where none answers.
const SEARCH_STEP: usize = 2;
/// Maximum number of members that are tried in one direction. Stops an instance that is cut off from dialing all.
const MAX_REACH: usize = 16;
/// Heartbeats for which a replaced neighbour stays one, so that no message is lost in between.
pub(super) const OVERLAP_HEARTBEATS: u32 = 3;
/// Heartbeats after which a link that neither end needs is closed.
const UNNEEDED_HEARTBEATS: u32 = 10;

pub(super) fn ring_positions(id: &PeerId) -> [u64; RINGS] {
    array::from_fn(|ring| {
        let mut hasher = SipHasher13::new_with_keys(ring as u64, 0);
        hasher.write(id.as_bytes());
        hasher.finish()
    })
}

impl Members {
    /// Chooses the neighbours, dials them and the members that are `needed`, and closes the other links.
    pub(crate) fn choose_links<'i>(&mut self, now: Instant, needed: impl Iterator<Item = &'i PeerId>) {
        let step = if mem::take(&mut self.is_search_due) { SEARCH_STEP } else { 0 };
        if !self.roster.is_sparse || self.is_out() {
            return;
        }

        let were_wanted = Vec::from_iter(self.roster.iter_mut().map(|entry| mem::take(&mut entry.is_wanted)));
        let has_neighbour = self.walk_rings(now, step);
        for id in needed {
            if let Some(entry) = self.roster.get_mut(id) {
                entry.is_wanted = true;
            }
        }

        for (entry, was_wanted) in self.roster.iter_mut().zip(were_wanted) {
            if entry.link.is_some() && !has_neighbour {
                entry.neighbour_until = Some(self.config.after_heartbeats(now, OVERLAP_HEARTBEATS));
            }
            entry.neighbour_until.take_if(|until| *until <= now);
            if entry.is_wanted && !was_wanted && entry.link.is_none() {
                entry.await_link(now, &self.local, &self.config);
                // The other end of a search or a hand-off may have no reason to dial.
                if step > 0 || self.local.member.status != Status::Active {
                    entry.next_dial = now;
                }
            }
        }

        for peer in self.peers() {
            self.review_neighbour(peer);
            self.close_if_unneeded(now, peer);
        }
        self.dial(now);
    }

    /// Marks the entries up to the first member that answers and stays. Returns whether any direction has one.
    fn walk_rings(&mut self, now: Instant, step: usize) -> bool {
        let until = self.config.after_heartbeats(now, OVERLAP_HEARTBEATS);
        let mut has_neighbour = false;
        let own = ring_positions(&self.local.member.peer);

        for (ring, (own, reaches)) in own.into_iter().zip(&mut self.reach).enumerate() {
            let entries = self.roster.iter_mut().filter(|entry| !entry.record.has_left);
            let mut order = Vec::from_iter(entries.filter_map(|it| Some((it.rings.get(ring)?.wrapping_sub(own), it))));
            order.sort_unstable_by_key(|(distance, _)| *distance);

            for reach in reaches {
                let limit = mem::take(reach).saturating_add(step).min(MAX_REACH);
                for (_, entry) in &mut order {
                    // That includes a lost one, which is how the halves of a split find each other.
                    entry.is_wanted = true;
                    if entry.is_member {
                        entry.neighbour_until = Some(until);
                        *reach = reach.saturating_add(1);
                        let answers =
                            entry.link.and_then(|peer| self.links.get(&peer)).is_some_and(|it| !it.is_suspect);
                        let is_found = answers && entry.record.member.status != Status::Leaving;
                        has_neighbour |= is_found;
                        if is_found || *reach >= limit {
                            break;
                        }
                    }
                }
                order.reverse();
            }
        }
        has_neighbour
    }

    /// Dials a member at once, because a request waits for it.
    pub(crate) fn demand(&mut self, now: Instant, id: &PeerId) {
        if let Some(entry) = self.roster.get_mut(id) {
            if !mem::replace(&mut entry.is_wanted, true) {
                entry.unlinked_since = now;
            }
            entry.next_dial = now;
            self.dial(now);
        }
    }

    /// Tells the peer and the other parts if a link has begun or ceased to be a neighbour's.
    pub(super) fn review_neighbour(&mut self, peer: Peer) {
        let Some(link) = self.links.get_mut(&peer) else { return };
        let is_chosen =
            !self.roster.is_sparse || self.roster.get(&link.id).is_some_and(|it| it.neighbour_until.is_some());
        let is_neighbour = link.phase == Phase::Linked && (is_chosen || link.need == Need::Neighbour);
        if mem::replace(&mut link.is_neighbour, is_neighbour) != is_neighbour {
            self.changes.push_back(Change::Neighbour(peer, is_neighbour));
            if is_neighbour {
                link.is_heartbeat_due = true;
                self.writable.insert(peer);
            }
        }
    }

    fn close_if_unneeded(&mut self, now: Instant, peer: Peer) {
        // The other end knows whether its application has asked for the connection.
        let link = self.links.get_mut(&peer).filter(|link| link.phase == Phase::Linked && link.dialed.is_some());
        let Some(link) = link else { return };
        if link.is_neighbour || link.need != Need::Nothing || self.roster.get(&link.id).is_some_and(|it| it.is_wanted) {
            link.needed_at = now;
        } else if self.config.after_heartbeats(link.needed_at, UNNEEDED_HEARTBEATS) <= now {
            link.needed_at = now;
            self.commands.push_back(Wish::CloseIdle(link.id));
        }
    }

    /// Passes on the changed record of `id`, which `sender` has told.
    pub(super) fn spread(&mut self, id: PeerId, sender: PeerId) {
        for (peer, link) in self.links.iter_mut().filter(|(_, it)| it.is_neighbour && it.id != id && it.id != sender) {
            link.unsent.insert(id);
            self.writable.insert(*peer);
        }
    }
}
