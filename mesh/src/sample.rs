//! Random choices for discovery.

use alloc::vec::Vec;

use septa_core::SeedStream;

/// Yields `items` in random order. Only those that are taken cost a random number.
pub(crate) fn shuffled<T>(mut items: Vec<T>, rng: &mut SeedStream) -> impl Iterator<Item = T> {
    core::iter::from_fn(move || {
        let index = rng.next_u64().checked_rem(items.len() as u64)?;
        Some(items.swap_remove(index as usize))
    })
}
