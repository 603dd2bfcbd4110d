//! Bodies of the fuzz targets, under the rules of [`septa_core::testing::fuzz`].
#![allow(
    clippy::arithmetic_side_effects,
    clippy::expect_used,
    clippy::indexing_slicing,
    clippy::unwrap_used,
    reason = "a fuzz target reports by panicking"
)]

mod cluster_faults;
mod cluster_handoff;
mod cluster_snapshot;
mod cluster_state;
mod instances;
pub(crate) mod replicas;

pub use cluster_faults::{cluster_bytes, cluster_faults};
pub use cluster_handoff::cluster_handoff;
pub use cluster_snapshot::cluster_snapshot;
pub use cluster_state::cluster_state;
use septa_core::testing::fuzz::Target;

/// All targets of this crate.
pub const TARGETS: &[Target] = &[
    Target { name: "cluster_bytes", run: cluster_bytes, max_heap: 8192 * KIB },
    Target { name: "cluster_faults", run: cluster_faults, max_heap: 16384 * KIB },
    Target { name: "cluster_handoff", run: cluster_handoff, max_heap: 2048 * KIB },
    Target { name: "cluster_snapshot", run: cluster_snapshot, max_heap: 2048 * KIB },
    Target { name: "cluster_sparse", run: cluster_faults::cluster_sparse, max_heap: 16384 * KIB },
    Target { name: "cluster_state", run: cluster_state, max_heap: 1024 * KIB },
];

const KIB: usize = 1024;
