//! Sets of connected peers, at one bit each.

use alloc::vec::Vec;
use core::iter;

/// The index of a connected peer. It is reused, so every set must forget a peer that is gone.
pub(crate) type Slot = usize;

const BITS: usize = u64::BITS as usize;

/// A set of peers. The first 64 need no allocation.
#[derive(Clone, Default)]
pub(crate) struct PeerSet {
    first: u64,
    rest: Vec<u64>,
}

impl PeerSet {
    pub(crate) fn contains(&self, slot: Slot) -> bool {
        let word = (slot / BITS).checked_sub(1).map_or(Some(&self.first), |index| self.rest.get(index));
        word.is_some_and(|word| word & bit(slot) != 0)
    }

    /// Returns whether the peer is new.
    pub(crate) fn insert(&mut self, slot: Slot) -> bool {
        if self.rest.len() < slot / BITS {
            self.rest.resize(slot / BITS, 0);
        }
        !self.contains(slot) && self.flip(slot)
    }

    /// Returns whether the peer was in the set.
    pub(crate) fn remove(&mut self, slot: Slot) -> bool {
        self.contains(slot) && self.flip(slot)
    }

    fn flip(&mut self, slot: Slot) -> bool {
        let word = (slot / BITS).checked_sub(1).map_or(Some(&mut self.first), |index| self.rest.get_mut(index));
        let Some(word) = word else { return false };
        *word ^= bit(slot);
        true
    }

    pub(crate) fn len(&self) -> usize {
        self.words().map(|word| word.count_ones() as usize).sum()
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.words().all(|word| word == 0)
    }

    /// Iterates over a copy in ascending order, so the set can change meanwhile.
    pub(crate) fn iter(&self) -> impl Iterator<Item = Slot> + use<> {
        let mut word = self.first;
        let mut rest = self.rest.clone().into_iter();
        let mut base = 0_usize;

        iter::from_fn(move || {
            while word == 0 {
                word = rest.next()?;
                base = base.saturating_add(BITS);
            }
            let slot = base | word.trailing_zeros() as usize;
            word ^= bit(slot);
            Some(slot)
        })
    }

    fn words(&self) -> impl Iterator<Item = u64> {
        iter::once(self.first).chain(self.rest.iter().copied())
    }
}

fn bit(slot: Slot) -> u64 {
    1 << (slot % BITS)
}

impl FromIterator<Slot> for PeerSet {
    fn from_iter<I: IntoIterator<Item = Slot>>(slots: I) -> Self {
        let mut set = Self::default();
        for slot in slots {
            set.insert(slot);
        }
        set
    }
}
