//! A global allocator that counts allocations per thread. The benchmarks and the fuzz targets include this file.
//!
//! Parallel tests and the fuzz harness read the live and peak bytes of one thread at any moment. The established crates
//! count the whole process (`peak_alloc`, which is used where that suffices) or only a closure (`allocation-counter`).

#![allow(unsafe_code, reason = "a global allocator cannot be written without it")]

use std::{
    alloc::{GlobalAlloc, Layout, System},
    cell::Cell,
};

use septa_core::testing::fuzz::Heap;

thread_local! {
    static LIVE_BYTES: Cell<isize> = const { Cell::new(0) };
    static PEAK_BYTES: Cell<isize> = const { Cell::new(0) };
    static COPYING_PEAK_BYTES: Cell<isize> = const { Cell::new(0) };
    static ALLOCATIONS: Cell<usize> = const { Cell::new(0) };
}

/// Forwards to the system allocator and counts per thread, so that parallel tests do not interfere.
pub struct CountingAllocator;

impl CountingAllocator {
    /// Returns the bytes that this thread has allocated, minus those that it has freed.
    pub fn live_bytes() -> isize {
        LIVE_BYTES.get()
    }

    /// Returns how many times this thread has allocated or grown a block.
    pub fn allocations() -> usize {
        ALLOCATIONS.get()
    }

    /// Resets the peak to the current [`live_bytes`](Self::live_bytes).
    pub fn restart_peak() {
        PEAK_BYTES.set(LIVE_BYTES.get());
    }

    /// Returns the peak of [`live_bytes`](Self::live_bytes) since [`restart_peak`](Self::restart_peak).
    pub fn peak_bytes() -> isize {
        PEAK_BYTES.get()
    }

    /// Counts a call that takes a block of `taken` bytes and frees one of `freed`.
    fn count(allocations: usize, taken: usize, freed: usize) {
        // An exiting thread may allocate after its counters are destroyed. No measurement includes that.
        let _ = LIVE_BYTES.try_with(|live| {
            let both = live.get() + signed(taken);
            let _ = COPYING_PEAK_BYTES.try_with(|peak| peak.set(peak.get().max(both)));
            live.set(both - signed(freed));
            let _ = PEAK_BYTES.try_with(|peak| peak.set(peak.get().max(live.get())));
        });
        let _ = ALLOCATIONS.try_with(|count| count.set(count.get() + allocations));
    }
}

impl Heap for CountingAllocator {
    fn live(&self) -> isize {
        Self::live_bytes()
    }

    fn restart_peak(&self) {
        Self::restart_peak();
    }

    fn peak(&self) -> isize {
        Self::peak_bytes()
    }

    fn restart_copying_peak(&self) {
        COPYING_PEAK_BYTES.set(LIVE_BYTES.get());
    }

    fn copying_peak(&self) -> isize {
        COPYING_PEAK_BYTES.get()
    }
}

fn signed(bytes: usize) -> isize {
    isize::try_from(bytes).unwrap_or(isize::MAX)
}

// SAFETY: every call is passed on unchanged to the system allocator, which upholds the contract;
// counting neither allocates nor unwinds.
unsafe impl GlobalAlloc for CountingAllocator {
    unsafe fn alloc(&self, layout: Layout) -> *mut u8 {
        Self::count(1, layout.size(), 0);
        // SAFETY: the caller's contract is passed on.
        unsafe { System.alloc(layout) }
    }

    unsafe fn dealloc(&self, block: *mut u8, layout: Layout) {
        Self::count(0, 0, layout.size());
        // SAFETY: the caller's contract is passed on.
        unsafe { System.dealloc(block, layout) }
    }

    unsafe fn realloc(&self, block: *mut u8, layout: Layout, new_size: usize) -> *mut u8 {
        Self::count(1, new_size, layout.size());
        // SAFETY: the caller's contract is passed on.
        unsafe { System.realloc(block, layout, new_size) }
    }
}
