//! Clusters under faults, at the level of whole messages and in virtual time.
//!
//! `SEPTA_SWARM=full` runs the full sizes and many more seeds. `SEPTA_SEED=N` runs one seed and prints its events.
#![allow(
    clippy::arithmetic_side_effects,
    clippy::expect_used,
    clippy::float_arithmetic,
    clippy::indexing_slicing,
    clippy::panic,
    clippy::unwrap_used,
    reason = "tests report by panicking"
)]

mod client;
mod docs;
mod history;
mod network;
mod scenarios;
mod seeds;
