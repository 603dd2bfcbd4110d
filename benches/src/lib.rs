//! Measuring tools shared by the benchmarks and by the tests that count memory.

mod bulk;
mod churn;
mod cipher;
// All `unsafe` code of the workspace is in that folder.
#[path = "../../capi/testing/counting_allocator.rs"]
mod counting_allocator;
mod ends;
mod handshake;

pub use bulk::Bulk;
pub use churn::Churn;
pub use cipher::{Cipher, RECORD};
pub use counting_allocator::CountingAllocator;
pub use ends::Ends;
pub use handshake::Handshakes;

/// Whether a benchmark with its own `main` should measure, instead of only showing that it runs.
///
/// `cargo bench` passes `--bench`; `cargo test --benches` does not. The user can add `--test`.
pub fn measures() -> bool {
    let given = |name| std::env::args().any(|arg| arg == name);
    given("--bench") && !given("--test")
}
