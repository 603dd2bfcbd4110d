//! Helpers for tests and fuzzers. Requires the feature `testing`.
#![allow(
    clippy::arithmetic_side_effects,
    clippy::expect_used,
    clippy::indexing_slicing,
    clippy::panic,
    clippy::unwrap_used,
    reason = "a test helper reports a broken expectation by panicking"
)]

#[cfg(test)]
pub(crate) mod harness;
#[cfg(test)]
pub(crate) mod remote;
