//! Fuzzes your protocol with hostile peers (feature `fuzz`).

pub use septa_core::testing::fuzz::Fuzzer;
