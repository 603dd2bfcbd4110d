//! Bodies of the fuzz targets, under the rules of [`septa_core::testing::fuzz`].
#![allow(
    clippy::arithmetic_side_effects,
    clippy::expect_used,
    clippy::indexing_slicing,
    clippy::unwrap_used,
    reason = "a fuzz target reports by panicking"
)]

mod cluster_state;
pub(crate) mod replicas;

pub use cluster_state::cluster_state;
use septa_core::testing::fuzz::Target;

/// All targets of this crate.
pub const TARGETS: &[Target] = &[Target { name: "cluster_state", run: cluster_state, max_heap: 1024 * KIB }];

const KIB: usize = 1024;
