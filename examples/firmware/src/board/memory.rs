//! The heap, and the peak use of the heap and the stack.

use core::{
    alloc::{GlobalAlloc, Layout},
    mem::MaybeUninit,
    sync::atomic::{AtomicUsize, Ordering},
};

use embedded_alloc::LlffHeap;
use static_cell::ConstStaticCell;

pub const MAX_HEAP: usize = 128 * 1024;

static HEAP_MEMORY: ConstStaticCell<[MaybeUninit<u8>; MAX_HEAP]> = ConstStaticCell::new([MaybeUninit::uninit(); _]);

#[global_allocator]
static ALLOCATOR: Measured = Measured { heap: LlffHeap::empty(), peak: AtomicUsize::new(0) };

/// The most bytes that were in use at once since the start.
#[derive(Clone, Copy, Default, PartialEq)]
pub struct Peaks {
    pub heap: usize,
    pub stack: usize,
}

/// A first-fit allocator that records its peak.
struct Measured {
    heap: LlffHeap,
    peak: AtomicUsize,
}

// SAFETY: both calls are passed on unchanged.
unsafe impl GlobalAlloc for Measured {
    unsafe fn alloc(&self, layout: Layout) -> *mut u8 {
        let block = unsafe { self.heap.alloc(layout) };
        self.peak.fetch_max(self.heap.used(), Ordering::Relaxed);
        block
    }

    unsafe fn dealloc(&self, block: *mut u8, layout: Layout) {
        unsafe { self.heap.dealloc(block, layout) }
    }
}

/// Gives the allocator `size` bytes, at most [`MAX_HEAP`].
pub fn start_heap(size: usize) {
    let memory = &mut HEAP_MEMORY.take()[..size];
    // SAFETY: the memory is static, and can be taken only once.
    unsafe { ALLOCATOR.heap.init(memory.as_mut_ptr() as usize, memory.len()) }
}

pub fn peaks() -> Peaks {
    Peaks { heap: ALLOCATOR.peak.load(Ordering::Relaxed), stack: stack_peak() }
}

/// Finds the lowest word of the stack that no longer has the pattern that `cortex-m-rt` wrote at the start.
fn stack_peak() -> usize {
    // From memory.x.
    unsafe extern "C" {
        static _stack_start: u32;
        static _stack_end: u32;
    }
    let top = &raw const _stack_start as usize;
    let mut address = &raw const _stack_end as usize;

    // SAFETY: the search stays within the stack, because the frames of the callers have overwritten the pattern.
    while unsafe { (address as *const u32).read_volatile() } == cortex_m_rt::STACK_PAINT_VALUE {
        address += 4;
    }
    top - address
}
