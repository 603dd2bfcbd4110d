//! Code shared by the fuzz targets. Their bodies are in `testing::fuzz` of the pure crates.

#[path = "../capi/testing/counting_allocator.rs"]
mod counting_allocator;

pub use counting_allocator::CountingAllocator;
pub use libfuzzer_sys::fuzz_target;

#[global_allocator]
static ALLOCATOR: CountingAllocator = CountingAllocator;

/// Runs the target `name` on `data` and measures its heap usage.
pub fn check(name: &str, data: &[u8]) {
    let mut targets = septa_core::testing::fuzz::TARGETS
        .iter()
        .chain(septa_mesh::testing::fuzz::TARGETS)
        .chain(septa_cluster::testing::fuzz::TARGETS)
        .chain(septa_nat::testing::fuzz::TARGETS)
        .chain(septa_tls::testing::fuzz::TARGETS);
    targets.find(|target| target.name == name).expect("a listed target").check(data, &ALLOCATOR);
}

/// Defines the fuzzer's entry point for the named target.
#[macro_export]
macro_rules! target {
    ($name:ident) => {
        $crate::fuzz_target!(|data: &[u8]| $crate::check(stringify!($name), data));
    };
}
