//! The scenarios. Nodes are numbered from 0 in the order in which they start.

mod cache;
mod clocks;
mod failures;
mod figures;
mod hand_off;
mod joining;
mod large;
mod loads;
mod mixes;
mod problems;
mod replicas;
mod rollouts;
mod snapshot_changes;
mod snapshot_keys;
mod snapshots;
mod state;
mod topics;
