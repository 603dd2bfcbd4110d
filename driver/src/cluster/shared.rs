//! The running instance, which all handles of a cluster share.

use std::sync::{
    Arc,
    atomic::{AtomicUsize, Ordering::Relaxed},
};

use septa_cluster::{Cluster, ClusterOptions, Error, Instance, cache::RequestId};
use septa_core::Instant;

use super::{
    dispatcher::{Dispatcher, SharedOutput},
    error::JoinError,
};
use crate::{machine::Running, node::Node, tasks::yield_now};

/// Requests that end at once before a caller yields. A loop of them would keep the thread from sending heartbeats.
const CALLS_PER_TURN: usize = 64;

/// Dropping it leaves the cluster.
pub(super) struct Shared {
    pub(super) node: Node,
    pub(super) machine: Running<Cluster>,
    pub(super) output: SharedOutput,
    /// The number of requests that have ended without waiting.
    immediate_calls: AtomicUsize,
}

impl Shared {
    pub(super) fn start(node: &Node, options: ClusterOptions) -> Result<Arc<Self>, JoinError> {
        let runtime = node.runtime();
        let output = SharedOutput::default();
        let mut cluster = Cluster::new(options, node.peer_id(), runtime.seed(), runtime.now(), runtime.unix_time())?;
        if let Some(propagator) = node.propagator() {
            cluster.instance_mut().propagate_traces(propagator);
        }

        let store = cluster.store();
        let machine = node.run_observed(cluster, Some(Box::new(Dispatcher::new(output.clone(), runtime.clone()))))?;
        let shared = Arc::new(Self { node: node.clone(), machine, output, immediate_calls: AtomicUsize::new(0) });
        node.spawn("snapshots", super::saving::run(store, shared.output.clone(), shared.machine.clone()));
        Ok(shared)
    }

    /// Counts a request that has not waited, and yields now and then.
    pub(super) async fn take_turn(&self) {
        if self.immediate_calls.fetch_add(1, Relaxed) % CALLS_PER_TURN == CALLS_PER_TURN - 1 {
            yield_now().await;
        }
    }

    pub(super) fn read<T>(&self, read: impl FnOnce(&Instance) -> T) -> T {
        self.machine.without_waking(|cluster, _| read(cluster.instance()))
    }

    /// Gives the instance a command, unless it has stopped.
    pub(super) fn write<T>(&self, command: impl FnOnce(&mut Cluster, Instant) -> T) -> Result<T, Error> {
        self.machine.with(|cluster, now| if self.is_closed() { Err(Error::Closed) } else { Ok(command(cluster, now)) })
    }

    pub(super) fn cancel(&self, id: RequestId) {
        self.output.lock().slots.remove(&id);
        let _ = self.write(|cluster, _| cluster.instance_mut().cancel(id));
    }

    pub(super) fn is_closed(&self) -> bool {
        self.output.lock().is_closed
    }
}

impl Drop for Shared {
    fn drop(&mut self) {
        let _ = self.write(|cluster, now| cluster.instance_mut().leave_unattended(now));
    }
}
