//! Collects the events of each query for the caller that waits for it.

use std::{
    collections::BTreeMap,
    future::poll_fn,
    ops::ControlFlow,
    sync::{Arc, Mutex, MutexGuard, PoisonError},
    task::{Poll, Waker},
};

use septa_core::{Instant, machine::Carrier};
use septa_mesh::kad::{Kademlia, Outcome, QueryError, QueryId, Record};

use crate::{
    machine::Observer,
    node::Node,
    waiters::{Woken, set_waker},
};

/// The output of one query.
#[derive(Default, Debug)]
pub(super) struct Collected {
    pub(super) outcome: Outcome,
    pub(super) put: Option<Result<usize, QueryError>>,
    pub(super) get: Option<Result<Option<Record>, QueryError>>,
    caller: Option<Waker>,
}

/// Locked after the machine.
#[derive(Clone, Default, Debug)]
pub(super) struct Results(Arc<Mutex<Table>>);

#[derive(Default, Debug)]
pub(super) struct Table {
    /// One entry for each waiting caller.
    pub(super) queries: BTreeMap<QueryId, Collected>,
    has_stopped: bool,
}

impl Results {
    pub(super) fn lock(&self) -> MutexGuard<'_, Table> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Waits until a query has finished or the machine has stopped, and returns the query's output.
    pub(super) fn take(&self, id: QueryId) -> impl Future<Output = Collected> {
        poll_fn(move |cx| {
            let Table { queries, has_stopped } = &mut *self.lock();
            match queries.get_mut(&id) {
                Some(query) if !query.outcome.is_finished() && !*has_stopped => {
                    set_waker(&mut query.caller, cx.waker());
                    Poll::Pending
                }
                _ => Poll::Ready(queries.remove(&id).unwrap_or_default()),
            }
        })
    }
}

pub(super) struct Collector {
    node: Node,
    results: Results,
}

impl Collector {
    /// The node looks up peers in the DHT for as long as the result lives.
    pub(super) fn new(node: Node, results: Results) -> Self {
        // After a shutdown, the DHT does not start either.
        let _ = node.command_core(|core, _| core.add_finder());
        Self { node, results }
    }
}

impl Drop for Collector {
    fn drop(&mut self) {
        let _ = self.node.command_core(|core, now| core.remove_finder(now));
    }
}

impl Observer<Kademlia> for Collector {
    fn counts_calls(&self) -> bool {
        true
    }

    fn before_turn(&mut self, machine: &mut Kademlia, now: Instant) {
        // A shutdown closes the listeners. The keys that it waits for keep those addresses, where the next process listens.
        let addrs = self.node.announced_addrs();
        if !self.node.has_shutdown_begun() {
            machine.set_addrs(now, &addrs);
        }
    }

    fn after_turn(&mut self, carrier: &mut Carrier<Kademlia>, _: Instant, woken: &mut Woken) -> ControlFlow<()> {
        while let Some(event) = carrier.poll_event() {
            if let Some(collected) = self.results.lock().queries.get_mut(&event.query()) {
                // At once, so that a future that is not polled keeps no place among the queries.
                collected.put = carrier.machine_mut().take_put(event.query());
                collected.get = carrier.machine_mut().take_get(event.query());
                collected.outcome.handle(event);
                woken.extend(collected.caller.take_if(|_| collected.outcome.is_finished()));
            }
        }
        ControlFlow::Continue(())
    }

    fn after_end(&mut self, _: &mut Carrier<Kademlia>, woken: &mut Woken) {
        let mut results = self.results.lock();
        results.has_stopped = true;
        woken.extend(results.queries.values_mut().filter_map(|query| query.caller.take()));
    }
}
