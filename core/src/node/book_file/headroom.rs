//! Stops reading a book before an allocation fails, which would abort the process.
//!
//! No fixed limit can do that: a node with raised limits writes books whose entries take gigabytes.

use alloc::vec::Vec;
use core::hint::black_box;

use super::damage::Error;

/// Maximum memory that a byte of text takes, as entries or quoted in errors.
pub(super) const PER_BYTE: usize = 48;
/// Memory that an entry takes later, while the snapshot is built and a node sorts it.
const PER_ENTRY: usize = 320;
/// Bytes of text that are read between two checks. A shorter book needs none.
pub(super) const STEP: usize = 256 * 1024;

/// Checks that memory is left.
pub(super) struct Headroom {
    /// Bytes of text that the last check still covers.
    covered: usize,
    can_allocate: fn(usize) -> bool,
}

impl Headroom {
    /// Asks the allocator. The memory is never touched, so a check costs little.
    pub(super) fn of_process() -> Self {
        Self::new(|len| {
            let mut block = Vec::<u8>::new();
            let is_reserved = block.try_reserve_exact(len).is_ok();
            // The compiler would remove an unused allocation.
            black_box(block);
            is_reserved
        })
    }

    pub(super) fn new(can_allocate: fn(usize) -> bool) -> Self {
        Self { covered: STEP, can_allocate }
    }

    /// Fails unless `len` bytes of text can be parsed, with `entries` in memory already.
    pub(super) fn take(&mut self, len: usize, entries: usize) -> Result<(), Error> {
        if len > self.covered {
            let needed = len.max(STEP).saturating_mul(PER_BYTE).saturating_add(entries.saturating_mul(PER_ENTRY));
            self.covered = (self.can_allocate)(needed).then_some(len.max(STEP)).ok_or(Error::OutOfMemory)?;
        }
        self.covered = self.covered.saturating_sub(len);
        Ok(())
    }
}
