//! Machines for testing carriers: a realistic [`Courier`], and a [`Probe`] of each form.
#![allow(clippy::arithmetic_side_effects, clippy::expect_used, reason = "a test helper reports by panicking")]

mod courier;
mod probe;

pub use courier::{COURIER, Courier, Receipt};
pub use probe::{Messages, PROBE, Probe, Questions, Seen, Steps};
