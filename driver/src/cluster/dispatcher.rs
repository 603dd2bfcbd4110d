//! Takes the machine's output in its own task, and wakes only the callers that it concerns.

use std::{
    collections::BTreeMap,
    ops::ControlFlow,
    sync::{Arc, Mutex, MutexGuard, PoisonError},
    task::Waker,
    time::Duration,
};

use septa_cluster::{
    Instance,
    cache::{Outcome, RequestId},
};
use septa_core::{
    Instant,
    group::{self, Gate},
    machine::Carrier,
};

use super::{events::EventLog, refusals::Refusals};
use crate::{machine::Observer, runtime::Runtime, waiters::Woken};

/// Minimum time between two readings of the wall clock and of the refused peers. Keeps both off the path of a request.
const REVIEW_INTERVAL: Duration = Duration::from_millis(100);

/// Can be locked while the machine is, never the other way round.
#[derive(Clone, Default)]
pub(super) struct SharedOutput(Arc<Mutex<Output>>);

/// The output that waits for the application.
#[derive(Default)]
pub(super) struct Output {
    /// One for each future that waits for the cache.
    pub(super) slots: BTreeMap<RequestId, Slot>,
    pub(super) events: EventLog,
    pub(super) refusals: Refusals,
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
    /// Moves the outcomes of requests to their slots.
    pub(super) fn collect(&mut self, instance: &mut Instance, woken: &mut Woken) {
        while let Some((id, outcome)) = instance.poll_outcome() {
            if let Some(slot) = self.slots.get_mut(&id) {
                slot.outcome = Some(outcome);
                woken.extend(slot.waker.take());
            }
        }
    }
}

pub(super) struct Dispatcher {
    output: SharedOutput,
    runtime: Arc<dyn Runtime>,
    next_review: Instant,
}

impl Dispatcher {
    pub(super) fn new(output: SharedOutput, runtime: Arc<dyn Runtime>) -> Self {
        Self { output, next_review: runtime.now(), runtime }
    }
}

impl Observer<Gate<Instance>> for Dispatcher {
    fn before_turn(&mut self, gate: &mut Gate<Instance>, now: Instant) {
        if self.next_review <= now {
            if gate.refused().next().is_some() {
                gate.inner_mut().handle_refusal(now);
            }
            gate.inner_mut().set_wall_clock(now, self.runtime.unix_time());
        }
    }

    fn after_turn(
        &mut self,
        carrier: &mut Carrier<Gate<Instance>>,
        now: Instant,
        woken: &mut Woken,
    ) -> ControlFlow<()> {
        let mut output = self.output.lock();
        output.collect(carrier.machine_mut().inner_mut(), woken);
        let Output { events, refusals, .. } = &mut *output;
        let mut publish = |event| events.push(event, woken);
        let mut flow = ControlFlow::Continue(());
        while let Some(event) = carrier.poll_event() {
            match event {
                group::Event::Inner(event) => {
                    if event == septa_cluster::Event::Left {
                        flow = ControlFlow::Break(());
                    }
                    publish(event);
                }
                group::Event::Refused { peer, reason } => {
                    carrier.machine_mut().inner_mut().handle_refusal(now);
                    refusals.note(now, peer, reason).into_iter().for_each(&mut publish)
                }
                group::Event::Admitted { .. } => {}
            }
        }
        if self.next_review <= now {
            self.next_review = now.saturating_add(REVIEW_INTERVAL);
            let gate = carrier.machine();
            gate.refused().filter_map(|(peer, reason)| refusals.note(now, peer, reason)).for_each(&mut publish);
            refusals.resolve(now, |peer| gate.inner().is_linked(peer), publish);
        }
        flow
    }
}

/// Also runs if the machine panics or the runtime ends, so that no caller waits forever.
impl Drop for Dispatcher {
    fn drop(&mut self) {
        let (mut output, mut woken) = (self.output.lock(), Woken::default());
        output.is_closed = true;
        output.events.close(&mut woken);
        woken.extend(output.slots.values_mut().filter_map(|slot| slot.waker.take()));
        drop(output);
        woken.wake();
    }
}
