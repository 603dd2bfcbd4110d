//! Members, shared state and a cache for the instances of a service.
//!
//! A [`Cluster`] runs on a [`Node`](crate::Node). The machine of [`septa_cluster`] decides what is sent; this module
//! supplies its task and the application's handles. Members trust each other: any process with the key can read and
//! write everything.
//!
//! Members send each other a [heartbeat](Config::beat_interval). Each runs its own failure detector, which reports a
//! member as lost once no member has heard it for the [loss timeout](Config::loss_timeout).
//!
//! ```
//! # use septa_driver::{Node, cluster::{self, CacheOptions, Cluster, ClusterOptions}};
//! # const HOUR: std::time::Duration = std::time::Duration::from_secs(3600);
//! # async fn fetch_price(_: &str) -> std::io::Result<u64> { Ok(1) }
//! # async fn shop(node: Node, key: cluster::Key, price: u64) -> Result<(), Box<dyn std::error::Error>> {
//! let options = ClusterOptions::new("shop", key).seeds(["/dns4/shop-headless/tcp/4001".parse()?]);
//! let cluster = Cluster::join(&node, options).await?;
//! let prices = cluster.cache("prices", CacheOptions::ttl(HOUR))?;
//! prices.put("sku-1", &price).await?;
//! let price = prices.get_or_load("sku-9", || fetch_price("sku-9")).await?;
//! cluster.state().set("feature/checkout", "on")?;
//! for member in cluster.members() {
//!     println!("{} {:?}", member.peer, member.meta)
//! }
//! cluster.leave().await?;
//! # Ok(()) }
//! ```

mod batch;
mod cache;
mod calls;
mod directory;
mod dispatcher;
mod error;
mod events;
mod handle;
mod mounts;
mod saving;
mod shared;
mod state;
mod topic;

pub use bytes::Bytes;
pub use cache::Cache;
pub use directory::SnapshotDir;
pub use error::JoinError;
pub use events::Events;
pub use handle::Cluster;
pub use septa_cluster::{
    self, CacheOptions, Closed, ClusterOptions, Config, Decode, Encode, Error, Event, LeaveError, LoadError, Member,
    MemberEvent, MemberStats, Problem, Stats, Status, Tag, TopicError, TopicEvent, TopicMessage, Value,
    cache::{Error as CacheError, Stats as CacheStats, WriteLevel},
    snapshots::{SnapshotStore, StoreFuture},
    state::{Error as StateError, Stats as StateStats},
};
pub use septa_core::group::{InvalidKey, Key, Refusal};
pub use state::State;
pub use topic::{Subscription, Topic};
