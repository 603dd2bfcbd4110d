//! Fixes the seed of foldhash, the default hasher of hashbrown.
//!
//! With its feature `std`, it takes that seed once from the clock and from an address on the heap. Within a run, that
//! address would depend on whether the run is recorded, and so the timeline would show another run.

use std::{hint::black_box, io, thread};

use septa_sim_engine::Simulation;
use septa_sim_libc::set_kernel;

use super::{kernel::SimulatedKernel, wire};

/// More than the small blocks that a new thread can have taken over from its parent.
const INHERITED_BLOCKS: usize = 16;

/// Seeds the hashers for all later forks.
pub(super) fn seed() -> io::Result<()> {
    let kernel = &*Box::leak(Box::new(SimulatedKernel::new(&Simulation::new(0), 0, wire::file_in_memory()?)));
    // A new thread has a heap of its own, whatever the test function has allocated.
    let seeding = thread::Builder::new().spawn(|| {
        let _taken = black_box([0_u8; INHERITED_BLOCKS].map(Box::new));
        set_kernel(Some(kernel));
        black_box(foldhash::fast::RandomState::default());
        black_box(old_foldhash::fast::RandomState::default());
        set_kernel(None);
    })?;
    seeding.join().expect("seeding does not panic");
    Ok(())
}
