//! Members, shared state and a cache for the instances of a service (feature `cluster`).

#[cfg(feature = "async")]
pub use septa_driver::cluster::{Cluster, ClusterOptions};
