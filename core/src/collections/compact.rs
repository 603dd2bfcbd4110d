//! Stand-ins for the B-trees and the sort of `alloc` that need little code. Their methods behave like the originals.

mod entry;
mod map;
mod set;
#[cfg(test)]
mod tests;

pub(crate) use entry::Entry;
pub(crate) use map::OrdMap;
pub(crate) use set::OrdSet;

/// Sorts `items` by insertion, and keeps the order of those with equal keys.
///
/// The time is quadratic, so this is for lists of connections or addresses, of which a small target has few.
pub(crate) fn sort_by_key<T, K: Ord>(items: &mut [T], key: impl Fn(&T) -> K) {
    for next in 1..items.len() {
        for at in (0..next).rev() {
            match items.get_mut(at..) {
                Some([left, right, ..]) if key(left) > key(right) => core::mem::swap(left, right),
                _ => break,
            }
        }
    }
}
