//! The settings of a cluster and of its caches.

use alloc::{borrow::ToOwned, string::String, sync::Arc, vec::Vec};
use core::time::Duration;

use septa_core::{
    Multiaddr,
    group::{Group, Key},
};

use super::error::Error;
use crate::{
    Config,
    cache::{self, Bucket, MAX_BUCKET_LEN, WriteLevel},
    config::Sizing,
    snapshots::SnapshotStore,
};

/// Configures an instance of a [`Cluster`](super::Cluster).
#[derive(Clone, Debug)]
#[must_use]
pub struct ClusterOptions {
    name: String,
    key: Key,
    second_key: Option<Key>,
    pub(super) leave_timeout: Duration,
    pub(super) start_alone: bool,
    pub(super) own_addrs: Vec<Multiaddr>,
    pub(super) config: Config,
    pub(super) sizing: Sizing,
    pub(super) snapshots: Option<Store>,
    pub(super) require_snapshot: bool,
}

/// The machine only holds it for its carrier, so a panic there cannot leave it half changed.
#[derive(Clone, Debug)]
pub(super) struct Store(pub(super) Arc<dyn SnapshotStore>);

impl ClusterOptions {
    /// Describes the cluster of all instances that have this name and key.
    ///
    /// The owners of cache keys follow from the name. If outsiders choose those keys, add a random suffix to the name,
    /// so that they cannot aim all keys at one member.
    pub fn new(name: &str, key: Key) -> Self {
        let leave_timeout = Duration::from_secs(25);
        let name = name.to_owned();
        Self {
            name,
            key,
            second_key: None,
            leave_timeout,
            start_alone: false,
            own_addrs: Vec::new(),
            config: Config::default(),
            sizing: Sizing::default(),
            snapshots: None,
            require_snapshot: false,
        }
    }

    /// Sets a key that is as valid as the first, for the time in which the key is changed. Default: none.
    pub fn second_key(mut self, key: Key) -> Self {
        self.second_key = Some(key);
        self
    }

    /// Adds addresses at which other members may be; see [`Config::seeds`].
    ///
    /// Members keep asking their seeds, so the halves of a cut network find each other. An instance that starts a
    /// cluster relies on running members to find it, so they need its address among their seeds.
    ///
    /// A seed can be a load balancer that does not pin a client to one member. It counts as this instance after ten
    /// dials in a row have led here. New instances that find only each other at a name search for 10 s before they
    /// start a cluster.
    ///
    /// Default: none.
    pub fn seeds(mut self, addrs: impl IntoIterator<Item = Multiaddr>) -> Self {
        self.config.seeds.extend(addrs);
        self
    }

    /// Sets whether the instance starts a cluster of its own if no seed answers within [`Config::join_timeout`], even
    /// though it is not one of its seeds. A rolling update with wrong seeds then loses all data. Default: false.
    pub fn start_alone(mut self, is_allowed: bool) -> Self {
        self.start_alone = is_allowed;
        self
    }

    /// Adds addresses at which others reach this instance through a port mapping. A seed among them counts as this
    /// instance unless another node answers there.
    ///
    /// Let the node announce these addresses too.
    ///
    /// Default: none.
    pub fn own_addrs(mut self, addrs: impl IntoIterator<Item = Multiaddr>) -> Self {
        self.own_addrs.extend(addrs);
        self
    }

    /// Sets the failure domain. A key's owners are in different zones where possible.
    ///
    /// Keep zones equal in size: with two zones and two owners, each zone holds every key.
    ///
    /// Default: empty.
    pub fn zone(mut self, zone: impl Into<String>) -> Self {
        self.config.zone = zone.into();
        self
    }

    /// Sets the version of the application, for the other members to read. Default: empty.
    pub fn version(mut self, version: impl Into<String>) -> Self {
        self.config.version = version.into();
        self
    }

    /// Adds a label for the other members to read. Default: none.
    pub fn meta(mut self, key: impl Into<String>, value: impl Into<String>) -> Self {
        self.config.meta.insert(key.into(), value.into());
        self
    }

    /// Sets the memory that all caches together can use on this instance.
    ///
    /// Keys, values and overhead count, and eviction is S3-FIFO. The cluster holds at most the sum of its members'
    /// memory, divided by the number of owners.
    ///
    /// Default: 64 MiB.
    pub fn max_bytes(mut self, bytes: usize) -> Self {
        self.config.cache.max_bytes = bytes;
        self
    }

    /// Sets how many members hold each key of a cache, from 1 to 5. With one, a crash loses keys.
    ///
    /// The greatest value among the members applies. Default: 2.
    #[doc(alias("replicas", "replication factor"))]
    pub fn owners(mut self, owners: usize) -> Self {
        self.sizing.owners = owners;
        self
    }

    /// Sets how many members the cluster admits, up to 1,024. The least value among them applies.
    ///
    /// Above 64 members, each keeps links to only a few others. A busy one still connects to all, so its node's limits
    /// must [allow that](septa_core::node::Config::for_cluster).
    ///
    /// The lasting links go to about eight neighbours, and to the members that hold the same keys. A link to another
    /// owner closes about 70 s after the last request, unless another protocol has a stream on the connection or the
    /// application keeps the peer. Above 64 members, [`Config::loss_timeout`] must be at least 10 heartbeats.
    ///
    /// Default: 64.
    pub fn max_members(mut self, members: usize) -> Self {
        self.sizing.max_members = members;
        self
    }

    /// Keeps the state in a store, so that it survives a stop of all members. The caches do not.
    ///
    /// An instance merges the store's snapshots before it is ready. It refuses those of a cluster with another name or
    /// key. The instance saves the state:
    ///
    /// * 1 s after a write of its own;
    /// * after a write of another member, within 2 s plus 1 s for each member;
    /// * for a flush, and when it leaves;
    /// * every 60 to 75 s, if the store lacks its state.
    ///
    /// A call to the store that fails or takes 10 s is reported as a problem, and a failed save is repeated every 2 s.
    /// A call is given up after 60 s, and after twice as long the next time. Both times count once more for each 4 MiB.
    /// A running member saves beside an unusable snapshot, and reports it until the first save after its removal.
    ///
    /// Default: none.
    #[doc(alias("persistence", "backup"))]
    pub fn snapshots(mut self, store: impl SnapshotStore + 'static) -> Self {
        self.snapshots = Some(Store(Arc::new(store)));
        self
    }

    /// Sets whether the instance starts only from a [store](Self::snapshots) that has state.
    ///
    /// Set it once the cluster has saved a write. An empty store, such as the wrong volume of a container,
    /// then keeps the instance from becoming ready, where it would otherwise give a warning.
    ///
    /// Default: false.
    pub fn require_snapshot(mut self, is_required: bool) -> Self {
        self.require_snapshot = is_required;
        self
    }

    /// Sets the time after which [`leave`](super::Cluster::leave) gives up the hand-off. Default: 25 s.
    pub fn leave_timeout(mut self, timeout: Duration) -> Self {
        self.leave_timeout = timeout;
        self
    }

    /// Sets all timeouts and limits. Call it first: it replaces the seeds, zone, version, labels and memory.
    ///
    /// Default: [`Config::default`].
    pub fn config(mut self, config: Config) -> Self {
        self.config = config;
        self
    }

    pub(super) fn group(&self) -> Group {
        self.second_key.iter().cloned().fold(Group::new(&self.name, self.key.clone()), Group::with_second_key)
    }
}

/// Configures the use of a cache. The default time to live is 1 h.
#[derive(Clone, Debug)]
#[must_use]
pub struct CacheOptions {
    bucket: Bucket,
}

impl CacheOptions {
    /// Creates options with this time to live, which begins when a value is written.
    pub fn ttl(ttl: Duration) -> Self {
        let mut options = Self::default();
        options.bucket.ttl = ttl;
        options
    }

    /// Sets how long after its expiry a value can stand in for a load that fails. Default: 0 s.
    pub fn stale_if_error(mut self, time: Duration) -> Self {
        self.bucket.stale_if_error = time;
        self
    }

    /// Sets how long each caller of `get_or_load` waits for a load. Default: 30 s.
    pub fn load_timeout(mut self, timeout: Duration) -> Self {
        self.bucket.load_timeout = timeout;
        self
    }

    /// Sets how many owners must store a put or a removal.
    ///
    /// The level counts against the configured number of owners, so `All` of three always fails in a cluster of two. A
    /// write that fails with `TooFewReplicas` stays on the owners that have it. Reads, loads and clears ignore the
    /// level.
    ///
    /// Default: [`WriteLevel::Available`].
    pub fn writes(mut self, level: WriteLevel) -> Self {
        self.bucket.writes = level;
        self
    }

    /// Describes the cache of this name, for [requests](super::Cluster::request).
    ///
    /// # Errors
    /// The name is too long, or the time to live or the load timeout is zero.
    pub fn into_bucket(self, name: &str) -> Result<Bucket, Error> {
        let mut bucket = self.bucket;
        if name.len() > MAX_BUCKET_LEN {
            return Err(cache::Error::TooLong { what: "cache name", len: name.len(), max: MAX_BUCKET_LEN }.into());
        }
        // Other caches read zero as "no limit". Here it would silently store or load nothing.
        for (option, time) in [("ttl", bucket.ttl), ("load_timeout", bucket.load_timeout)] {
            if time.is_zero() {
                return Err(Error::ZeroOption(option));
            }
        }
        bucket.name = name.to_owned();
        Ok(bucket)
    }
}

impl Default for CacheOptions {
    fn default() -> Self {
        Self { bucket: Bucket::new("") }
    }
}
