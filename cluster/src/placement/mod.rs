//! Maps keys to segments, and segments to members by rendezvous hashing.
//!
//! All members must compute the same result, so the hashes in this file are part of the wire protocol.

#[cfg(test)]
mod tests;

use alloc::vec::Vec;
use core::{fmt, iter};

use sha2::{Digest, Sha256};
use siphasher::sip::SipHasher13;

use crate::view::{MAX_MEMBERS, Status, View};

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

/// A set of positions in [`View::members`].
#[derive(Clone, Copy, PartialEq, Eq, Default, Debug)]
pub struct MemberSet(u64);

const _: () = assert!(MAX_MEMBERS <= u64::BITS as usize);

impl MemberSet {
    /// Returns the positions in ascending order.
    pub fn iter(self) -> impl Iterator<Item = usize> + Clone {
        iter::successors(Some(self.0), |bits| Some(bits & bits.wrapping_sub(1)))
            .take_while(|bits| *bits != 0)
            .map(|bits| bits.trailing_zeros() as usize)
    }

    /// Returns whether the member at `index` is in the set.
    pub fn contains(self, index: usize) -> bool {
        index < MAX_MEMBERS && self.0 >> index & 1 == 1
    }

    /// Returns the number of members.
    pub fn len(self) -> usize {
        self.0.count_ones() as usize
    }

    /// Returns whether the set has no members.
    pub fn is_empty(self) -> bool {
        self.0 == 0
    }
}

/// Computes the segment of a key and the owners of a segment.
///
/// Each lookup scores every member with a few multiplications, so a new view has no table to rebuild.
#[derive(Clone)]
pub struct Placement {
    hasher: SipHasher13,
    active: Vec<Candidate>,
    /// Members that are joining or leaving.
    moving: Vec<Candidate>,
}

impl Placement {
    /// Creates the placement of the cluster `name`, without members.
    ///
    /// The cluster's key is no input, because rotating it would then move every entry. The name never crosses the
    /// wire, so an unguessable one stops outsiders who choose cache keys from aiming them all at one member.
    pub fn new(name: &[u8]) -> Self {
        let digest = Sha256::new_with_prefix("septa placement").chain_update(name);
        let mut key = [0; 16];
        key.iter_mut().zip(digest.finalize()).for_each(|(to, from)| *to = from);
        Self { hasher: SipHasher13::new_with_key(&key), active: Vec::new(), moving: Vec::new() }
    }

    /// Replaces the members. Any after the first [`MAX_MEMBERS`] own nothing.
    pub fn set_view(&mut self, view: &View) {
        self.active.clear();
        self.moving.clear();
        for (index, member) in view.members().iter().enumerate().take(MAX_MEMBERS) {
            let zone = view.members().iter().position(|other| !other.zone.is_empty() && other.zone == member.zone);
            let list = if member.status == Status::Active { &mut self.active } else { &mut self.moving };
            let seed = self.hasher.hash(member.peer.as_bytes());
            list.push(Candidate { seed, index: index as u8, zone: zone.unwrap_or(index) as u8 });
        }
    }

    /// Returns the segment of a key.
    #[inline]
    pub fn segment(&self, key: &[u8]) -> Segment {
        Segment((self.hasher.hash(key) as usize % SEGMENTS) as u16)
    }

    /// Returns the active member with the best score, and the best in another zone or else the second best.
    pub fn owners(&self, segment: Segment) -> MemberSet {
        MemberSet(self.best_active(segment).bits())
    }

    /// Returns the owners, and each joining or leaving member that would be an owner if it alone became active.
    ///
    /// This includes every member that can become an owner as joiners turn active, in any order.
    #[doc(alias = "replicas")]
    pub fn holders(&self, segment: Segment) -> MemberSet {
        let owners = self.best_active(segment);
        MemberSet(self.moving.iter().fold(owners.bits(), |bits, other| bits | owners.with(other.rank(segment)).bits()))
    }

    fn best_active(&self, segment: Segment) -> Best {
        self.active.iter().fold(Best::None, |best, member| best.with(member.rank(segment)))
    }
}

impl fmt::Debug for Placement {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        // The hasher's key must stay unknown to outsiders.
        f.debug_struct("Placement").field("active", &self.active.len()).finish_non_exhaustive()
    }
}

#[derive(Clone, Copy)]
struct Candidate {
    seed: u64,
    index: u8,
    /// The position of the first member in the same zone. A member without a zone is a zone of its own.
    zone: u8,
}

impl Candidate {
    /// Scores the member with the `segment`th output of SplitMix64, seeded by the keyed hash of its id.
    fn rank(self, segment: Segment) -> Rank {
        let bits = self.seed.wrapping_add(u64::from(segment.0).wrapping_mul(0x9e37_79b9_7f4a_7c15));
        let bits = (bits ^ bits >> 30).wrapping_mul(0xbf58_476d_1ce4_e5b9);
        let bits = (bits ^ bits >> 27).wrapping_mul(0x94d0_49bb_1331_11eb);
        Rank { score: bits ^ bits >> 31, index: self.index, zone: self.zone }
    }
}

/// A member's claim to a segment. A view is sorted, so `index` breaks ties by peer id.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
struct Rank {
    score: u64,
    index: u8,
    zone: u8,
}

/// The owners among the members scored so far, the best first.
#[derive(Clone, Copy)]
enum Best {
    None,
    One(Rank),
    Two(Rank, Rank),
}

impl Best {
    #[inline]
    fn with(self, new: Rank) -> Self {
        match self {
            Self::None => Self::One(new),
            Self::One(first) => Self::Two(first.max(new), first.min(new)),
            Self::Two(first, second) if new.score < second.score && first.zone != second.zone => self,
            Self::Two(first, second) => {
                let (first, rival) = (first.max(new), first.min(new));
                let claim = |rank: Rank| (rank.zone != first.zone, rank);
                Self::Two(first, if claim(rival) > claim(second) { rival } else { second })
            }
        }
    }

    fn bits(self) -> u64 {
        match self {
            Self::None => 0,
            Self::One(first) => 1 << first.index,
            Self::Two(first, second) => 1 << first.index | 1 << second.index,
        }
    }
}
