//! The running instance, which all handles of a cluster share.

use std::{sync::atomic::AtomicUsize, time::Duration};

use septa_cluster::Instance;
use septa_core::{Instant, group::Gate};

use super::{
    dispatcher::{Dispatcher, SharedOutput},
    error::{Error, JoinError},
    options::ClusterOptions,
};
use crate::{machine::Running, node::Node};

/// Dropping it stops the machine.
pub(super) struct Shared {
    pub(super) node: Node,
    pub(super) machine: Running<Gate<Instance>>,
    pub(super) output: SharedOutput,
    pub(super) leave_timeout: Duration,
    /// The number of cache requests that have ended without waiting.
    pub(super) immediate_calls: AtomicUsize,
}

impl Shared {
    pub(super) fn start(node: &Node, options: ClusterOptions) -> Result<Self, JoinError> {
        let (runtime, group, output) = (node.runtime(), options.group(), SharedOutput::default());
        let ClusterOptions { config, leave_timeout, start_alone, own_addrs, .. } = options;
        let mut instance =
            Instance::new(group.name(), node.peer_id(), config, runtime.seed(), runtime.now(), runtime.unix_time())?;
        if start_alone {
            instance.start_alone();
        }
        own_addrs.iter().for_each(|addr| instance.add_own_addr(addr));
        let gate = Gate::new(instance, Some(group)).expect("the protocol's name is a short constant");
        let machine = node.run_observed(gate, Some(Box::new(Dispatcher::new(output.clone(), runtime.clone()))))?;
        Ok(Self { node: node.clone(), machine, output, leave_timeout, immediate_calls: AtomicUsize::new(0) })
    }

    pub(super) fn read<T>(&self, read: impl FnOnce(&Instance) -> T) -> T {
        self.machine.without_waking(|gate, _| read(gate.inner()))
    }

    /// Gives the instance a command, unless it has stopped.
    pub(super) fn write<T>(&self, command: impl FnOnce(&mut Instance, Instant) -> T) -> Result<T, Error> {
        self.machine
            .with(|gate, now| if self.is_closed() { Err(Error::Closed) } else { Ok(command(gate.inner_mut(), now)) })
    }

    pub(super) fn is_closed(&self) -> bool {
        self.output.lock().is_closed
    }
}
