//! The ordered maps and sets of this crate's private state, and its sorting.
//!
//! Each pair of key and value types gets a B-tree of its own, at 2 to 4 kB of code, and each sort takes about as much.
//! That is a third of a firmware. So small targets, which are 32-bit microcontrollers and web pages, get sorted arrays
//! instead. Both forms give the same results in the same order. The arrays have only the methods that this crate calls,
//! so build for a small target after using another one: `.ci/platforms rp2040`.

#[cfg(any(test, all(target_pointer_width = "32", any(target_os = "none", target_os = "unknown"))))]
mod compact;
mod rare;

#[cfg(not(all(target_pointer_width = "32", any(target_os = "none", target_os = "unknown"))))]
use standard as chosen;

#[cfg(all(target_pointer_width = "32", any(target_os = "none", target_os = "unknown")))]
use compact as chosen;

pub(crate) use chosen::{Entry, OrdMap, OrdSet, sort_by_key};
pub(crate) use rare::RareList;

/// Whether this is a small target.
pub(crate) const ARE_ARRAYS: bool =
    cfg!(all(target_pointer_width = "32", any(target_os = "none", target_os = "unknown")));

#[cfg(not(all(target_pointer_width = "32", any(target_os = "none", target_os = "unknown"))))]
mod standard {
    pub(crate) use alloc::collections::{BTreeMap as OrdMap, BTreeSet as OrdSet, btree_map::Entry};

    /// Sorts `items`, and keeps the order of those with equal keys.
    #[inline]
    pub(crate) fn sort_by_key<T, K: Ord>(items: &mut [T], key: impl Fn(&T) -> K) {
        items.sort_by_key(key);
    }
}
