//! Helpers for tests and fuzzers. Requires the feature `testing`.
#![allow(
    clippy::arithmetic_side_effects,
    clippy::expect_used,
    clippy::indexing_slicing,
    clippy::panic,
    clippy::unwrap_used,
    reason = "a test helper reports a broken expectation by panicking"
)]

pub mod fuzz;
pub(crate) mod harness;
pub(crate) mod home;
pub(crate) mod remote;
