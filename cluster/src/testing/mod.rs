//! Helpers for tests, simulations and fuzzers. Requires the feature `testing`.
#![allow(clippy::panic, reason = "a test helper reports a broken expectation by panicking")]

pub mod fuzz;
mod store;

pub use store::MemoryStore;
