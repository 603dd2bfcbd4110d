//! Code shared by the fuzz targets. Their bodies are in `septa_core::testing::fuzz`.

#[path = "../capi/testing/counting_allocator.rs"]
mod counting_allocator;

pub use counting_allocator::CountingAllocator;
pub use libfuzzer_sys::fuzz_target;
use septa_core::testing::fuzz;

#[global_allocator]
static ALLOCATOR: CountingAllocator = CountingAllocator;

/// Runs the target `name` on `data` and measures its heap usage.
pub fn check(name: &str, data: &[u8]) {
    fuzz::check(name, data, &ALLOCATOR);
}

/// Defines the fuzzer's entry point for the named target.
#[macro_export]
macro_rules! target {
    ($name:ident) => {
        $crate::fuzz_target!(|data: &[u8]| $crate::check(stringify!($name), data));
    };
}
