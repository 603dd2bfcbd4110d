//! Measures the server's heap from above: all of the process counts, except for the clients' unread data.

use peak_alloc::PeakAlloc;
use septa_core::yamux::MemoryPool;

#[global_allocator]
static ALLOCATOR: PeakAlloc = PeakAlloc;

#[derive(Clone)]
pub(crate) struct Heap {
    client_memory: MemoryPool,
    before: usize,
}

impl Heap {
    pub(crate) fn new(client_memory: MemoryPool) -> Self {
        Self { client_memory, before: ALLOCATOR.current_usage() }
    }

    /// Returns the growth since [`new`](Self::new), in bytes.
    pub(crate) fn growth(&self) -> usize {
        ALLOCATOR.current_usage().saturating_sub(self.before + self.client_memory.used())
    }
}
