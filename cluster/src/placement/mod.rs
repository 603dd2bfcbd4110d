//! Maps keys to segments, and segments to members by rendezvous hashing.
//!
//! All members must compute the same result, so the hashes in this file are part of the wire protocol.

mod set;
#[cfg(test)]
mod tests;

use alloc::{collections::BTreeMap, vec::Vec};
use core::{cmp::Reverse, fmt, mem};

pub use set::MemberSet;
use sha2::{Digest, Sha256};
use siphasher::sip::SipHasher13;

use crate::view::{MAX_MEMBERS, MAX_OWNERS, MAX_VIEW, Member, Status, View};

/// The number of segments that keys are divided into.
pub const SEGMENTS: usize = 4096;

/// A share of all keys that has the same owners, and moves between members as a whole.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Debug)]
#[doc(alias("shard", "partition"))]
pub struct Segment(u16);

impl Segment {
    /// Returns the segment with this number, if it is below [`SEGMENTS`].
    pub fn new(number: u16) -> Option<Self> {
        (usize::from(number) < SEGMENTS).then_some(Self(number))
    }

    /// Returns all segments in ascending order.
    pub fn all() -> impl Iterator<Item = Self> + Clone {
        (0..SEGMENTS as u16).map(Self)
    }

    /// Returns the segment's number.
    pub fn number(self) -> u16 {
        self.0
    }

    /// Returns the segment's number, as an index.
    pub fn index(self) -> usize {
        self.0.into()
    }
}

/// Computes the segment of a key and the owners of a segment.
///
/// In a view of up to [`MAX_MEMBERS`], each lookup scores every member with a few multiplications. A larger one has a
/// table, of which a change rescores only what it touches.
#[derive(Clone)]
pub struct Placement {
    hasher: SipHasher13,
    view: View,
    /// By position in the view.
    all: Vec<Candidate>,
    active: Vec<Candidate>,
    /// Members that are joining or leaving.
    moving: Vec<Candidate>,
    /// The positions of each segment's owners, filled up with [`NO_OWNER`]. Empty for a small view.
    table: Vec<[u16; MAX_OWNERS]>,
}

const NO_OWNER: u16 = u16::MAX;

impl Placement {
    /// Creates the placement of the cluster `name`, without members.
    ///
    /// The cluster's key is no input, because rotating it would then move every entry. The name never crosses the
    /// wire, so an unguessable one stops outsiders who choose cache keys from aiming them all at one member.
    pub fn new(name: &[u8]) -> Self {
        let digest = Sha256::new_with_prefix("septa placement").chain_update(name);
        let mut key = [0; 16];
        for (to, from) in key.iter_mut().zip(digest.finalize()) {
            *to = from;
        }

        Self {
            hasher: SipHasher13::new_with_key(&key),
            view: View::new([]),
            all: Vec::new(),
            active: Vec::new(),
            moving: Vec::new(),
            table: Vec::new(),
        }
    }

    /// Replaces the members. Any after the first 1,024 own nothing.
    pub fn set_view(&mut self, view: &View) {
        let old = mem::replace(&mut self.view, view.clone());
        let mut zones = BTreeMap::new();
        self.all.clear();
        self.active.clear();
        self.moving.clear();
        for (index, member) in (0..).zip(view.members()).take(MAX_VIEW) {
            let zone = if member.zone.is_empty() { index } else { *zones.entry(&member.zone).or_insert(index) };
            let candidate = Candidate { seed: self.hasher.hash(member.peer.as_bytes()), index, zone };
            if member.status == Status::Active { &mut self.active } else { &mut self.moving }.push(candidate);
            self.all.push(candidate);
        }

        let table = mem::take(&mut self.table);
        if view.members().len() > MAX_MEMBERS {
            self.table = self.rescore(&old, if old.owners() == view.owners() { &table } else { &[] });
        }
    }

    /// Returns the table for the current view, given that for the `old` one.
    fn rescore(&self, old: &View, table: &[[u16; MAX_OWNERS]]) -> Vec<[u16; MAX_OWNERS]> {
        let stays =
            |old: &Member, new: &Member| [old.status, new.status] == [Status::Active; 2] && old.zone == new.zone;
        let moved = Vec::from_iter(old.members().iter().map(|member| {
            self.view
                .index_of(&member.peer)
                .filter(|at| self.view.members().get(*at).is_some_and(|it| stays(member, it)))
        }));
        let staying = MemberSet::of(moved.iter().flatten().copied());
        let added = Vec::from_iter(self.active.iter().filter(|it| !staying.contains(it.index.into())));
        let kept = |segment: Segment| {
            let mut row = *table.get(segment.index())?;
            for owner in row.iter_mut().take_while(|owner| **owner != NO_OWNER) {
                *owner = (*moved.get(usize::from(*owner))?)? as u16;
            }
            Some(row)
        };
        let row = |segment| match kept(segment) {
            Some(row) if added.is_empty() => row,
            Some(row) => self.best(segment, self.candidates(&row).chain(added.iter().copied())).row(),
            None => self.best(segment, &self.active).row(),
        };
        Segment::all().map(row).collect()
    }

    /// Returns the segment of a key.
    #[inline]
    pub fn segment(&self, key: &[u8]) -> Segment {
        Segment((self.hasher.hash(key) as usize % SEGMENTS) as u16)
    }

    /// Returns the owners. Each is the active member with the best score in the zones that have the fewest so far.
    #[inline]
    pub fn owners(&self, segment: Segment) -> MemberSet {
        self.best_active(segment).members()
    }

    /// Returns the owners, and each joining or leaving member that would be an owner if it alone became active.
    ///
    /// This includes every member that can become an owner as joiners turn active, in any order.
    #[doc(alias = "replicas")]
    pub fn holders(&self, segment: Segment) -> MemberSet {
        let owners = self.best_active(segment);
        let mut holders = owners.members();
        for candidate in self.moving.iter().filter(|it| owners.admits(it.rank(segment))) {
            holders.insert(candidate.index.into());
        }
        holders
    }

    /// Whether a member is among the [holders](Self::holders), without a look at the others.
    pub(crate) fn is_holder(&self, segment: Segment, member: usize) -> bool {
        match (self.view.members().get(member).map(|it| it.status), self.table.get(segment.index())) {
            (Some(Status::Active), Some(row)) => row.contains(&(member as u16)),
            (Some(Status::Active), None) => self.owners(segment).contains(member),
            _ => self.all.get(member).is_some_and(|it| self.best_active(segment).admits(it.rank(segment))),
        }
    }

    #[inline]
    fn best_active(&self, segment: Segment) -> Best {
        match self.table.get(segment.index()) {
            Some(row) => self.best(segment, self.candidates(row)),
            None => self.best(segment, &self.active),
        }
    }

    fn candidates(&self, row: &[u16]) -> impl Iterator<Item = &Candidate> {
        row.iter().map_while(|owner| self.all.get(usize::from(*owner)))
    }

    #[inline]
    fn best<'c>(&self, segment: Segment, candidates: impl IntoIterator<Item = &'c Candidate>) -> Best {
        let mut best = Best { wanted: self.view.owners(), ..Best::default() };
        for candidate in candidates {
            best.offer(candidate.rank(segment));
        }
        best
    }
}

impl fmt::Debug for Placement {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        // The hasher's key must stay unknown to outsiders.
        f.debug_struct("Placement").field("active", &self.active.len()).finish_non_exhaustive()
    }
}

/// Returns the `index`th output of SplitMix64.
#[inline]
pub(crate) fn split_mix(seed: u64, index: u64) -> u64 {
    let bits = seed.wrapping_add(index.wrapping_mul(0x9e37_79b9_7f4a_7c15));
    let bits = (bits ^ bits >> 30).wrapping_mul(0xbf58_476d_1ce4_e5b9);
    let bits = (bits ^ bits >> 27).wrapping_mul(0x94d0_49bb_1331_11eb);
    bits ^ bits >> 31
}

#[derive(Clone, Copy)]
struct Candidate {
    /// The keyed hash of the member's id.
    seed: u64,
    index: u16,
    /// The position of the first member in the same zone. A member without a zone is a zone of its own.
    zone: u16,
}

impl Candidate {
    #[inline]
    fn rank(self, segment: Segment) -> Rank {
        Rank { level: Reverse(0), score: split_mix(self.seed, segment.0.into()), index: self.index, zone: self.zone }
    }
}

/// A member's claim to a segment. A view is sorted, so `index` breaks ties by peer id.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Default)]
struct Rank {
    /// The number of members in its zone that have a better score.
    level: Reverse<u8>,
    score: u64,
    index: u16,
    zone: u16,
}

impl Rank {
    /// Moves down a level if `other` is a better member of the same zone.
    #[inline]
    fn below(mut self, other: &Self) -> Self {
        let is_beaten = other.zone == self.zone && (other.score, other.index) > (self.score, self.index);
        self.level.0 = self.level.0.saturating_add(is_beaten.into());
        self
    }
}

/// The owners among the members scored so far, in any order. A member that is left out can never become one.
#[derive(Default)]
struct Best {
    ranks: [Rank; MAX_OWNERS],
    len: usize,
    wanted: usize,
}

impl Best {
    #[inline]
    fn ranks(&self) -> impl Iterator<Item = &Rank> {
        self.ranks.iter().take(self.len)
    }

    #[inline]
    fn admits(&self, new: Rank) -> bool {
        let new = self.ranks().fold(new, Rank::below);
        self.len < self.wanted || self.ranks().any(|owner| *owner < new)
    }

    #[inline]
    fn offer(&mut self, new: Rank) {
        if !self.admits(new) {
            return;
        }

        let new = self.ranks().fold(new, Rank::below);
        let Some((owners, free)) = self.ranks.split_at_mut_checked(self.len) else { return };
        for owner in owners.iter_mut() {
            *owner = owner.below(&new);
        }
        if let Some(place) = if self.len < self.wanted { free.first_mut() } else { owners.iter_mut().min() } {
            *place = new;
            self.len = self.len.saturating_add(1).min(self.wanted);
        }
    }

    #[inline]
    fn members(&self) -> MemberSet {
        MemberSet::of(self.ranks().map(|rank| rank.index.into()))
    }

    fn row(&self) -> [u16; MAX_OWNERS] {
        let mut row = [NO_OWNER; MAX_OWNERS];
        for (owner, rank) in row.iter_mut().zip(self.ranks()) {
            *owner = rank.index;
        }
        row
    }
}
