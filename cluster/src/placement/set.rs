//! Sets of members.

use core::{
    array, fmt, iter,
    ops::{BitAnd, BitOr, BitOrAssign, Not},
};

use crate::view::MAX_VIEW;

const WORDS: usize = MAX_VIEW / 64;

/// A set of positions in [`View::members`](crate::View::members).
#[derive(Clone, Copy, PartialEq, Eq, Default)]
pub struct MemberSet(pub(crate) [u64; WORDS]);

impl MemberSet {
    pub(crate) const NONE: Self = Self([0; WORDS]);
    pub(crate) const ALL: Self = Self([u64::MAX; WORDS]);

    #[inline]
    pub(crate) fn of(members: impl IntoIterator<Item = usize>) -> Self {
        let mut set = Self::NONE;
        for member in members {
            set.insert(member);
        }
        set
    }

    #[inline]
    pub(crate) fn insert(&mut self, member: usize) {
        if let Some(word) = self.0.get_mut(member / 64) {
            *word |= 1 << (member % 64);
        }
    }

    /// Returns the positions in ascending order.
    #[inline]
    pub fn iter(self) -> impl Iterator<Item = usize> + Clone {
        let Self([mut bits, rest @ ..]) = self;
        // Most clusters have only the first word.
        let mut at = 0;
        let end = if rest.iter().fold(0, BitOr::bitor) == 0 { 0 } else { rest.len() };

        iter::from_fn(move || {
            while bits == 0 {
                bits = *rest.get(at).filter(|_| at < end)?;
                at = at.saturating_add(1);
            }
            let lowest = bits.trailing_zeros() as usize;
            bits &= bits.wrapping_sub(1);
            Some(at << 6 | lowest)
        })
    }

    /// Returns whether the member at `index` is in the set.
    #[inline]
    pub fn contains(self, index: usize) -> bool {
        self.0.get(index / 64).is_some_and(|word| word >> (index % 64) & 1 == 1)
    }

    /// Returns the number of members.
    pub fn len(self) -> usize {
        self.iter().count()
    }

    /// Returns whether the set has no members.
    #[inline]
    pub fn is_empty(self) -> bool {
        self.0.iter().fold(0, BitOr::bitor) == 0
    }

    #[inline]
    fn combine(self, other: Self, operation: impl Fn(u64, u64) -> u64) -> Self {
        let word = |set: &Self, at: usize| set.0.get(at).copied().unwrap_or(0);
        Self(array::from_fn(|at| operation(word(&self, at), word(&other, at))))
    }
}

impl BitAnd for MemberSet {
    type Output = Self;

    #[inline]
    fn bitand(self, other: Self) -> Self {
        self.combine(other, BitAnd::bitand)
    }
}

impl BitOr for MemberSet {
    type Output = Self;

    #[inline]
    fn bitor(self, other: Self) -> Self {
        self.combine(other, BitOr::bitor)
    }
}

impl BitOrAssign for MemberSet {
    #[inline]
    fn bitor_assign(&mut self, other: Self) {
        *self = *self | other;
    }
}

impl Not for MemberSet {
    type Output = Self;

    #[inline]
    fn not(self) -> Self {
        Self(self.0.map(Not::not))
    }
}

impl fmt::Debug for MemberSet {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_set().entries(self.iter()).finish()
    }
}
