//! The running instance, which all handles of a cluster share.

use std::sync::atomic::AtomicUsize;

use septa_cluster::{Cluster, ClusterOptions, Error, Instance};
use septa_core::Instant;

use super::{
    dispatcher::{Dispatcher, SharedOutput},
    error::JoinError,
};
use crate::{machine::Running, node::Node};

/// Dropping it stops the machine.
pub(super) struct Shared {
    pub(super) node: Node,
    pub(super) machine: Running<Cluster>,
    pub(super) output: SharedOutput,
    /// The number of cache requests that have ended without waiting.
    pub(super) immediate_calls: AtomicUsize,
}

impl Shared {
    pub(super) fn start(node: &Node, options: ClusterOptions) -> Result<Self, JoinError> {
        let (runtime, output) = (node.runtime(), SharedOutput::default());
        let mut cluster = Cluster::new(options, node.peer_id(), runtime.seed(), runtime.now(), runtime.unix_time())?;
        node.propagator().into_iter().for_each(|propagator| cluster.instance_mut().propagate_traces(propagator));
        let machine = node.run_observed(cluster, Some(Box::new(Dispatcher::new(output.clone(), runtime.clone()))))?;
        Ok(Self { node: node.clone(), machine, output, immediate_calls: AtomicUsize::new(0) })
    }

    pub(super) fn read<T>(&self, read: impl FnOnce(&Instance) -> T) -> T {
        self.machine.without_waking(|cluster, _| read(cluster.instance()))
    }

    /// Gives the instance a command, unless it has stopped.
    pub(super) fn write<T>(&self, command: impl FnOnce(&mut Cluster, Instant) -> T) -> Result<T, Error> {
        self.machine.with(|cluster, now| if self.is_closed() { Err(Error::Closed) } else { Ok(command(cluster, now)) })
    }

    pub(super) fn is_closed(&self) -> bool {
        self.output.lock().is_closed
    }
}
