//! Reuse of the buffers of long messages.

use alloc::vec::Vec;

use bytes::Bytes;

/// Shorter buffers are left to the allocator.
const MIN_LEN: usize = 64 * 1024;
/// Capacities are rounded up to this, so that a slightly longer message still fits.
const GRANULE: usize = 4096;

/// Hands out buffers for long messages, and takes each back once all of its [`Bytes`] are dropped.
///
/// Allocators return large blocks to the system, so each new one costs a page fault for every 4 KiB.
#[derive(Debug)]
pub struct Buffers {
    max: usize,
    /// The latest last.
    shared: Vec<Bytes>,
}

impl Buffers {
    /// Creates a pool that keeps at most `max` buffers.
    pub const fn new(max: usize) -> Self {
        Self { max, shared: Vec::new() }
    }

    /// Returns a buffer of `len` bytes. It can hold an earlier message, so overwrite all of it.
    pub fn take(&mut self, len: usize) -> Vec<u8> {
        if len < MIN_LEN {
            return alloc::vec![0; len];
        }
        // The latest is the most likely to be in a cache.
        let free = self.shared.iter().rposition(Bytes::is_unique);
        let mut buffer = free.map_or_else(Vec::new, |index| self.shared.remove(index).into());
        buffer.reserve_exact(len.next_multiple_of(GRANULE).saturating_sub(buffer.len()));
        buffer.resize(len, 0);
        buffer
    }

    /// Remembers a message, to reuse its buffer later.
    pub fn keep(&mut self, message: &Bytes) {
        if message.len() >= MIN_LEN && self.shared.len() < self.max {
            self.shared.push(message.clone());
        }
    }

    /// Gives up all buffers.
    pub fn clear(&mut self) {
        self.shared.clear();
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_free_buffers_within_the_limit_are_reused() {
        let pool = &mut Buffers::new(2);
        let [first, second, third] = [1, 2, 3].map(|byte| Bytes::from(alloc::vec![byte; MIN_LEN]));
        [&first, &second, &third].into_iter().for_each(|message| pool.keep(message));
        drop((first, third));
        assert_eq!([1, MIN_LEN, MIN_LEN].map(|len| pool.take(len)[0]), [0, 1, 0]);
    }
}
