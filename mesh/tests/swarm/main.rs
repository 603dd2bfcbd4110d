//! The machines in large networks, with churn and adversaries, at the level of whole messages and in virtual time.
//!
//! Each test prints its figures. `SEPTA_SWARM=full` runs the full sizes, and `SEPTA_SEED=N` draws other networks.
#![allow(
    clippy::arithmetic_side_effects,
    clippy::float_arithmetic,
    clippy::indexing_slicing,
    clippy::panic,
    clippy::unwrap_used,
    reason = "tests report by panicking"
)]

mod churn;
mod content;
mod delays;
mod floods;
mod foreign_ids;
mod forgers;
mod fuzzed;
mod hosts;
mod hubs;
mod kad;
mod network;
mod node;
mod rates;
mod registry;
mod scale;
mod sybils;
