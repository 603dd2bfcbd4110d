//! The measured process where memory is measured. It is separate because counting slows every allocation.

use peak_alloc::PeakAlloc;

#[global_allocator]
static ALLOCATOR: PeakAlloc = PeakAlloc;

fn main() -> std::process::ExitCode {
    septa_race_gossip::main(Some(|| ALLOCATOR.current_usage()))
}
