//! The application's handle to a cluster.

use std::{fmt, sync::Arc};

use septa_cluster::{CacheOptions, Closed, ClusterOptions, Error, Instance, LeaveError, Member, Problem, Stats};

use super::{cache::Cache, error::JoinError, events::Events, shared::Shared, state::State, topic::Topic};
use crate::node::{AcceptError, Node};

/// This process's membership in a cluster. Cheap to clone.
///
/// [`Node::shutdown_gracefully`] waits for the running calls, then [leaves](Self::leave) the cluster, and fails if that
/// does. The instance also leaves once all its clones, [`Cache`]s, [`State`]s, [`Topic`]s and subscriptions are dropped.
#[derive(Clone)]
#[must_use = "dropping the cluster leaves it"]
#[doc(alias("membership", "heartbeat", "failure detector"))]
pub struct Cluster(Arc<Shared>);

impl Cluster {
    /// Joins a cluster, and waits until this instance [is ready](Self::is_ready). Call [`Node::bind`] first.
    ///
    /// An instance starts a new cluster only if it has no seeds, is one of them, or may
    /// [start alone](ClusterOptions::start_alone). Dropping the future leaves the cluster.
    ///
    /// | situation | result |
    /// |---|---|
    /// | a seed is a member | returns once this instance holds the state and its share of the cache |
    /// | it has no seeds, or they all lead to itself | waits 2 s to be found, then returns as a cluster of one |
    /// | one seed is this instance, and the others are silent | returns alone after 10 s, and reports a problem |
    /// | no seed answers | fails after a minute |
    /// | it is alone, and peers with another name or key dial it | fails after a minute |
    /// | the store of snapshots is unreachable | fails after a minute or two |
    ///
    /// Two new instances with the same wrong name or key find each other, and start another cluster. A shared identity
    /// is noticed at once only if a seed leads to its other instance. Otherwise the newcomer can pass for a restart,
    /// and withdraws after about half a minute.
    ///
    /// # Errors
    /// See [`JoinError`].
    pub async fn join(node: &Node, options: ClusterOptions) -> Result<Self, JoinError> {
        let cluster = Self::start(node, options)?;
        let mut joined = None;
        let is_decided = |machine: &septa_cluster::Cluster| {
            joined = machine.joined();
            joined.is_some()
        };
        cluster.0.machine.until(is_decided).await;
        if let Err(problems) = joined.ok_or(AcceptError::ShutDown)? {
            cluster.0.machine.stop().await;
            return Err(JoinError::NotAdmitted(problems));
        }
        Ok(cluster)
    }

    /// Works like [`join`](Self::join), but returns at once. An instance that is not admitted keeps trying.
    ///
    /// # Errors
    /// The options are invalid, or the node is already in a cluster or was shut down.
    pub fn start(node: &Node, options: ClusterOptions) -> Result<Self, JoinError> {
        Shared::start(node, options).map(Self)
    }

    /// Whether this instance holds the state and its share of the cache, and is not leaving. Suits a readiness probe.
    pub fn is_ready(&self) -> bool {
        self.0.read(Instance::is_ready) && !self.0.is_closed()
    }

    /// Waits until this instance [is ready](Self::is_ready). Cancel safe.
    ///
    /// # Errors
    /// It has stopped first.
    pub async fn ready(&self) -> Result<(), Closed> {
        let is_ready = self.0.machine.until(|machine| machine.instance().is_ready()).await;
        if is_ready && !self.0.is_closed() { Ok(()) } else { Err(Closed) }
    }

    /// Returns the members, including this instance, sorted by peer id.
    pub fn members(&self) -> Vec<Member> {
        self.0.read(|instance| instance.members().to_vec())
    }

    /// Sets one of this instance's labels, and tells all members.
    ///
    /// # Errors
    /// The labels would be too large, or the instance has stopped. Nothing has changed.
    pub fn set_meta(&self, key: impl Into<String>, value: impl Into<String>) -> Result<(), Error> {
        let key = key.into();
        let value = value.into();
        self.0.write(|machine, now| machine.set_meta(now, key, value))?
    }

    /// Removes one of this instance's labels, and tells all members.
    ///
    /// # Errors
    /// The instance has stopped.
    pub fn remove_meta(&self, key: &str) -> Result<(), Error> {
        self.0.write(|machine, now| machine.remove_meta(now, key))
    }

    /// Returns a handle to the shared state.
    pub fn state(&self) -> State {
        State(self.0.clone())
    }

    /// Returns a handle to the cache of this name. Nothing is sent; the other members need not open it.
    ///
    /// Handles with one name share their entries, and each has its own options.
    ///
    /// # Errors
    /// The name is too long, or the time to live or the load timeout is zero.
    pub fn cache(&self, name: &str, options: CacheOptions) -> Result<Cache, Error> {
        Ok(Cache::new(self.0.clone(), options.into_bucket(name)?))
    }

    /// Returns a handle to the topic of this name. Nothing is sent; the other members need not open it.
    pub fn topic(&self, name: &str) -> Topic {
        Topic { shared: self.0.clone(), name: name.into() }
    }

    /// Returns a reader of the events since this instance started. The latest 1,024 are kept.
    pub fn events(&self) -> Events {
        self.0.output.lock().events.reader()
    }

    /// Returns the current problems. Each has an [event](Self::events) when it begins and when it ends.
    pub fn problems(&self) -> Vec<Problem> {
        self.0.machine.without_waking(|machine, _| machine.problems())
    }

    /// Returns this instance's sizes and counters.
    pub fn stats(&self) -> Stats {
        self.0.read(Instance::stats)
    }

    /// Adds the metrics of the cluster to a registry, which reads them at each scrape and does not keep it running.
    #[cfg(feature = "metrics")]
    pub fn register_metrics(&self, registry: &mut prometheus_client::registry::Registry) {
        crate::metrics::register(registry, crate::metrics::Part::Cluster, self.0.machine.source());
    }

    /// Reads the machine. `read` runs under its lock, so it must not block, or use the cluster or its node.
    pub fn inspect<T>(&self, read: impl FnOnce(&Instance) -> T) -> T {
        self.0.read(read)
    }

    /// Hands this instance's data to the other members, and stops it for all handles. The node runs on.
    ///
    /// A shutdown of the node does this itself. When it returns, the node can join again. If the future is dropped, the
    /// hand-off goes on without a timeout.
    ///
    /// The last member of a cluster can leave too, and the data ends with it. [`problems`](Self::problems) then has
    /// [`Problem::LastMember`]. With [snapshots](ClusterOptions::snapshots), the state is saved first.
    ///
    /// If no member takes the data, the instance asks its seeds once more, for up to 5 s.
    ///
    /// # Errors
    /// See [`LeaveError`].
    pub async fn leave(&self) -> Result<(), LeaveError> {
        let left = self.depart(septa_cluster::Cluster::leave).await;
        self.0.machine.stop().await;
        left
    }

    /// Works like [`leave`](Self::leave), but the instance keeps its data if that fails, and leaves once it can.
    ///
    /// It is no longer ready in either case. Call this again for the result, or `leave` to stop waiting.
    ///
    /// # Errors
    /// See [`LeaveError`].
    pub async fn hand_off(&self) -> Result<(), LeaveError> {
        self.depart(septa_cluster::Cluster::hand_off).await?;
        self.0.machine.stop().await;
        Ok(())
    }

    async fn depart(&self, begin: fn(&mut septa_cluster::Cluster, septa_core::Instant)) -> Result<(), LeaveError> {
        let has_begun = self.0.write(begin).is_ok();
        let mut left = None;
        let is_decided = |machine: &septa_cluster::Cluster| {
            // A timeout of an earlier call is not this one's.
            left = machine.left().filter(|left| has_begun || *left != Err(LeaveError::TimedOut));
            left.is_some()
        };
        self.0.machine.until(is_decided).await;
        left.unwrap_or(Err(LeaveError::Closed))
    }
}

impl fmt::Debug for Cluster {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Cluster").field("node", &self.0.node).finish_non_exhaustive()
    }
}
