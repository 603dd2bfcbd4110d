//! Members, shared state and a cache for the instances of a service (feature `cluster`).
//!
//! Start with `Cluster::join`. Members trust each other: any process with the [`Key`] can read and write everything.
//! The machine for a [`Host`](crate::host::Host) is in [`septa_cluster`].

pub use septa_cluster::{
    CacheOptions, ClusterOptions, Event, Tag, TopicEvent,
    cache::WriteLevel,
    snapshots::{SnapshotStore, StoreFuture},
};
pub use septa_core::group::Key;
#[cfg(feature = "async")]
pub use septa_driver::cluster::{Cache, Cluster, SnapshotDir, State, Value};
#[cfg(feature = "s3")]
pub use septa_tokio::SnapshotBucket;

/// Further types that the methods of this module take or return.
pub mod types {
    pub use septa_cluster::{
        Closed, Cluster as HostCluster, Config, Error, Instance, LeaveError, LoadError, Member, MetaTooLarge, Output,
        Problem, StartError, Stats, Status, SubscriptionId, TopicError, View,
        cache::{Bucket, Command, Error as CacheError, Outcome, RequestId},
        snapshots::{Flush, NotSaved, StoreCall, StoreReply},
        state::{Error as StateError, State as LocalState, Stats as StateStats},
    };
    #[cfg(feature = "async")]
    pub use septa_driver::cluster::{Events, JoinError, Subscription, Topic};
}
