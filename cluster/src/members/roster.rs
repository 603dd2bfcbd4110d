//! The table of the other members, current and departed.

use alloc::vec::Vec;
use core::time::Duration;

use septa_core::{Instant, Multiaddr, PeerId, machine::Peer, node::Scope};

use super::{
    message::{LastHeard, Record},
    neighbours::{RINGS, ring_positions},
};

/// Number of departed members at which each newcomer replaces the one that has been silent the longest. Stops years
/// of rolling updates from filling memory. A greater `max_members` takes its place.
pub(super) const MAX_DEPARTED: usize = 64;

#[derive(Debug)]
pub(super) struct Entry {
    pub(super) record: Record,
    /// False once it has left or is lost. The record stays, so that an older one cannot bring it back.
    pub(super) is_member: bool,
    /// When it last entered the view.
    pub(super) joined: Instant,
    /// The link on which this incarnation has said hello.
    pub(super) link: Option<Peer>,
    /// When this instance itself last heard it.
    pub(super) heard: Option<Instant>,
    /// When it is lost, unless there is another sign of life.
    pub(super) expires: Instant,
    pub(super) unlinked_since: Instant,
    pub(super) next_dial: Instant,
    /// The run that the current one has replaced. If that returns, both are running.
    pub(super) previous_run: Option<u64>,
    /// The address book may have forgotten them when a link is needed.
    pub(super) addrs: Vec<Multiaddr>,
    // Only a sparse cluster uses the next three.
    pub(super) rings: [u64; RINGS],
    /// Whether this instance needs a link to it.
    pub(super) is_wanted: bool,
    /// Set while this instance has it as a neighbour of its own choice.
    pub(super) neighbour_until: Option<Instant>,
}

impl Entry {
    pub(super) fn id(&self) -> PeerId {
        self.record.member.peer
    }

    /// Keeps those addresses that a peer in `scope` may have dialed.
    pub(super) fn set_addrs(&mut self, addrs: &[Multiaddr], scope: Scope) {
        let allowed = Vec::from_iter(addrs.iter().filter(|addr| Scope::of(addr) >= Some(scope)).cloned());
        if !allowed.is_empty() {
            self.addrs = allowed;
        }
    }

    pub(super) fn silence(&self, now: Instant) -> Duration {
        self.heard.map_or(Duration::MAX, |heard| now.saturating_duration_since(heard))
    }

    pub(super) fn last_heard(&self, now: Instant) -> LastHeard {
        LastHeard { run: self.record.run, revision: self.record.revision, silence: self.silence(now) }
    }

    /// Keeps the member for at least `time` after `from`.
    pub(super) fn keep(&mut self, from: Instant, time: Duration) {
        self.expires = self.expires.max(from.saturating_add(time));
    }

    pub(super) fn hear(&mut self, at: Instant, loss_timeout: Duration) {
        self.heard = self.heard.max(Some(at));
        self.keep(at, loss_timeout);
    }
}

#[derive(Default, Debug)]
pub(super) struct Roster {
    /// Sorted by peer id.
    entries: Vec<Entry>,
    /// Whether there are too many members for a link to each.
    pub(super) is_sparse: bool,
}

impl Roster {
    pub(super) fn get(&self, id: &PeerId) -> Option<&Entry> {
        self.entries.get(self.search(id).ok()?)
    }

    pub(super) fn get_mut(&mut self, id: &PeerId) -> Option<&mut Entry> {
        self.search(id).ok().and_then(|index| self.entries.get_mut(index))
    }

    pub(super) fn iter_mut(&mut self) -> impl Iterator<Item = &mut Entry> {
        self.entries.iter_mut()
    }

    pub(super) fn members(&self) -> impl Iterator<Item = &Entry> {
        self.entries.iter().filter(|entry| entry.is_member)
    }

    pub(super) fn has_farewell(&self) -> bool {
        self.entries.iter().any(|entry| entry.record.has_left)
    }

    /// Returns the members that should have a link.
    pub(super) fn wanted(&self) -> impl Iterator<Item = &Entry> {
        self.members().filter(|entry| entry.is_wanted || !self.is_sparse)
    }

    /// Whether the entry has a link, or is a member that needs none.
    pub(super) fn is_present(&self, entry: &Entry) -> bool {
        entry.link.is_some() || (self.is_sparse && entry.is_member && !entry.is_wanted)
    }

    /// Returns the entry with the record's peer id. A new one is no member yet.
    pub(super) fn entry(&mut self, now: Instant, record: &Record, max_members: usize) -> Option<&mut Entry> {
        let id = record.member.peer;
        if self.get(&id).is_none() {
            self.make_room(max_members.max(MAX_DEPARTED));
            let entry = Entry {
                record: record.clone(),
                is_member: false,
                joined: now,
                link: None,
                heard: None,
                expires: now,
                unlinked_since: now,
                next_dial: now,
                previous_run: None,
                addrs: Vec::new(),
                rings: ring_positions(&id),
                is_wanted: false,
                neighbour_until: None,
            };
            self.entries.insert(self.search(&id).err()?, entry);
        }
        self.get_mut(&id)
    }

    fn make_room(&mut self, max_departed: usize) {
        let departed = self.entries.iter().enumerate().filter(|(_, entry)| !entry.is_member);
        if departed.clone().count() >= max_departed
            && let Some((oldest, _)) = departed.min_by_key(|(_, entry)| entry.expires)
        {
            self.entries.remove(oldest);
        }
    }

    fn search(&self, id: &PeerId) -> Result<usize, usize> {
        self.entries.binary_search_by(|entry| entry.record.member.peer.cmp(id))
    }
}
