//! Collects the events of each query for the caller that waits for it.

use std::{
    collections::BTreeMap,
    ops::ControlFlow,
    sync::{Arc, Mutex, MutexGuard, PoisonError},
};

use septa_core::{Instant, machine::Carrier};
use septa_mesh::kad::{Kademlia, Outcome, QueryId};

use crate::{machine::Observer, node::Node, waiters::Woken};

/// One entry for each waiting caller. Locked after the machine.
#[derive(Clone, Default, Debug)]
pub(super) struct Results(Arc<Mutex<BTreeMap<QueryId, Outcome>>>);

impl Results {
    pub(super) fn lock(&self) -> MutexGuard<'_, BTreeMap<QueryId, Outcome>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

pub(super) struct Collector {
    pub(super) node: Node,
    pub(super) results: Results,
}

impl Observer<Kademlia> for Collector {
    fn before_turn(&mut self, machine: &mut Kademlia, now: Instant) {
        machine.set_addrs(now, &self.node.announced_addrs());
    }

    fn after_turn(&mut self, carrier: &mut Carrier<Kademlia>, _: Instant, _: &mut Woken) -> ControlFlow<()> {
        while let Some(event) = carrier.poll_event() {
            self.results.lock().entry(event.query()).and_modify(|outcome| outcome.handle(event));
        }
        ControlFlow::Continue(())
    }
}
