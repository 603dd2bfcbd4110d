//! Takes the machine's output in its own task, and wakes only the callers that it concerns.

use std::{
    collections::BTreeMap,
    ops::ControlFlow,
    sync::{Arc, Mutex, MutexGuard, PoisonError},
    task::Waker,
    time::Duration,
};

use septa_cluster::{
    Cluster, Event, SubscriptionId,
    cache::{Outcome, RequestId},
    snapshots::StoreCall,
};
use septa_core::{Instant, machine::Carrier};

use super::events::EventLog;
use crate::{machine::Observer, runtime::Runtime, waiters::Woken};

/// Minimum time between two readings of the wall clock. Keeps them off the path of a request.
const CLOCK_INTERVAL: Duration = Duration::from_millis(100);

/// Can be locked while the machine is, never the other way round.
#[derive(Clone, Default)]
pub(super) struct SharedOutput(Arc<Mutex<Output>>);

/// The output that waits for the application.
#[derive(Default)]
pub(super) struct Output {
    /// One for each future that waits for the cache.
    pub(super) slots: BTreeMap<RequestId, Slot>,
    pub(super) events: EventLog,
    pub(super) subscribers: BTreeMap<SubscriptionId, Waker>,
    pub(super) store_call: Option<StoreCall>,
    pub(super) saver: Option<Waker>,
    pub(super) is_closed: bool,
}

#[derive(Default)]
pub(super) struct Slot {
    pub(super) outcome: Option<Outcome>,
    pub(super) waker: Option<Waker>,
}

impl SharedOutput {
    pub(super) fn lock(&self) -> MutexGuard<'_, Output> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl Output {
    /// Moves the outcome of a request to its slot.
    pub(super) fn deliver(&mut self, id: RequestId, outcome: Outcome, woken: &mut Woken) {
        if let Some(slot) = self.slots.get_mut(&id) {
            slot.outcome = Some(outcome);
            woken.extend(slot.waker.take());
        }
    }
}

pub(super) struct Dispatcher {
    output: SharedOutput,
    runtime: Arc<dyn Runtime>,
    next_reading: Instant,
}

impl Dispatcher {
    pub(super) fn new(output: SharedOutput, runtime: Arc<dyn Runtime>) -> Self {
        Self { output, next_reading: runtime.now(), runtime }
    }
}

impl Observer<Cluster> for Dispatcher {
    fn before_turn(&mut self, cluster: &mut Cluster, now: Instant) {
        if self.next_reading <= now {
            self.next_reading = now.saturating_add(CLOCK_INTERVAL);
            cluster.instance_mut().set_wall_clock(now, self.runtime.unix_time());
        }
    }

    fn after_turn(&mut self, carrier: &mut Carrier<Cluster>, _: Instant, woken: &mut Woken) -> ControlFlow<()> {
        let mut output = self.output.lock();
        let mut has_left = false;
        while let Some(next) = carrier.poll_event() {
            match next {
                septa_cluster::Output::Event(event) => {
                    has_left |= event == Event::Left;
                    output.events.push(event, woken);
                }
                septa_cluster::Output::Outcome(id, outcome) => output.deliver(id, outcome, woken),
                septa_cluster::Output::Topic(id) => woken.extend(output.subscribers.remove(&id)),
                septa_cluster::Output::Store(call) => {
                    output.store_call = Some(call);
                    woken.extend(output.saver.take());
                }
                // Callers that wait for a result ask the machine.
                _ => {}
            }
        }
        if has_left { ControlFlow::Break(()) } else { ControlFlow::Continue(()) }
    }
}

/// Also runs if the machine panics or the runtime ends, so that no caller waits forever.
impl Drop for Dispatcher {
    fn drop(&mut self) {
        let mut output = self.output.lock();
        let mut woken = Woken::default();
        output.is_closed = true;
        output.events.close(&mut woken);
        woken.extend(output.slots.values_mut().filter_map(|slot| slot.waker.take()));
        woken.extend(std::mem::take(&mut output.subscribers).into_values().chain(output.saver.take()));
        drop(output);
        woken.wake();
    }
}
