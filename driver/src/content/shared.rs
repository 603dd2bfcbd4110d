//! Joins the machine, the table and the blocking threads.

use std::{
    ops::ControlFlow,
    path::PathBuf,
    sync::{Arc, Mutex, MutexGuard, PoisonError},
};

use septa_core::{
    Instant, ProtocolId,
    group::{self, ExchangeGate},
    machine::{Buffers, Carrier, Protocol},
};
use septa_mesh::{content::Transfers, hash::Layout};

use super::{
    error::{ContentError, Result},
    files::{Files, Store, Volume},
    table::{Line, State, Table},
};
use crate::{
    blocking::Blocking,
    calls::Call,
    machine::{Observer, Running},
    node::Node,
    tasks::yield_now,
    waiters::Woken,
};

/// Pieces that are read between two reports of progress, and after a call is cancelled: 8 MiB.
pub(super) const PIECES_PER_STEP: u32 = 32;
/// The buffers for pieces that are read. They keep about 4 MiB.
pub(super) const READ_BUFFERS: Buffers = Buffers::new(16);

type Machine = ExchangeGate<Transfers>;

pub(super) struct Shared {
    pub(super) node: Node,
    pub(super) protocol: ProtocolId,
    pub(super) machine: Running<Machine>,
    pub(super) table: Table,
    pub(super) volume: Volume,
    pub(super) store_path: Option<PathBuf>,
    pub(super) keep: u64,
    pub(super) buffers: Mutex<Buffers>,
}

impl Shared {
    /// Makes the node's shutdown wait until the result is dropped.
    pub(super) fn begin_call(&self) -> Result<Call> {
        self.node.begin_call(self.protocol.clone()).map_err(|_| ContentError::Closed)
    }

    /// Changes the machine and the table together, and gives the machine's task a turn.
    pub(super) fn with<T>(&self, change: impl FnOnce(&mut State, &mut Transfers, Instant) -> T) -> T {
        let result = self.without_turn(change);
        self.machine.wake();
        result
    }

    /// Events are handled under the same lock, so that none of a cancelled fetch reaches the next one.
    pub(super) fn without_turn<T>(&self, change: impl FnOnce(&mut State, &mut Transfers, Instant) -> T) -> T {
        let (result, woken) = self.machine.without_waking(|gate, now| {
            self.table.without_waking(|state| {
                let machine = gate.inner_mut();
                let result = change(state, machine, now);
                while let Some(event) = machine.poll_event() {
                    state.handle(machine, event);
                }
                result
            })
        });
        woken.wake();
        result
    }

    pub(super) fn buffers(&self) -> MutexGuard<'_, Buffers> {
        self.buffers.lock().unwrap_or_else(PoisonError::into_inner)
    }

    pub(super) fn files(&self) -> &Files {
        &self.volume.files
    }

    pub(super) fn store(&self) -> Option<Arc<Store>> {
        self.table.with(|state| state.store.clone())
    }

    /// Runs `work` on a blocking thread. The store stays locked until it has ended.
    pub(super) async fn blocking<T: Send + 'static>(
        self: &Arc<Self>,
        work: impl FnOnce(&Self) -> Result<T> + Send + 'static,
    ) -> Result<T> {
        self.start(work)?.done().await.ok_or(ContentError::Closed)?
    }

    /// Like [`blocking`](Self::blocking), but the work begins at once.
    pub(super) fn start<T: Send + 'static>(
        self: &Arc<Self>,
        work: impl FnOnce(&Self) -> T + Send + 'static,
    ) -> Result<Blocking<T>> {
        self.table.with(|state| {
            if state.is_closed {
                return Err(ContentError::Closed);
            }
            state.blocking += 1;
            Ok(())
        })?;
        let busy = Busy(self.clone());
        Ok(self.files().blocking(&**self.node.runtime(), move || work(&busy.0)))
    }

    /// Calls `each` with the number of every piece on blocking threads, and reports the bytes that are done.
    pub(super) async fn for_each_piece<S: Send + 'static>(
        self: &Arc<Self>,
        layout: Layout,
        mut state: S,
        each: fn(&Self, &mut S, u32) -> Result<()>,
        mut report: impl FnMut(u64),
    ) -> Result<S> {
        for start in (0..layout.pieces()).step_by(PIECES_PER_STEP as usize) {
            let end = layout.pieces().min(start + PIECES_PER_STEP);
            let step = move |shared: &Self| (start..end).try_for_each(|n| each(shared, &mut state, n)).map(|()| state);
            state = self.blocking(step).await?;
            report(layout.offset(end));
            // In the simulator, blocking work can end at once.
            yield_now().await;
        }
        Ok(state)
    }
}

/// Lets peers fetch pieces during the node's shutdown, until it is dropped.
pub(crate) struct Delivery(Arc<Shared>);

impl Delivery {
    pub(super) fn new(shared: Arc<Shared>) -> Self {
        shared.without_turn(|_, machine, _| machine.begin_delivery());
        Self(shared)
    }
}

impl Drop for Delivery {
    fn drop(&mut self) {
        self.0.without_turn(|_, machine, _| machine.end_delivery());
    }
}

/// Counts as blocking work until it is dropped.
struct Busy(Arc<Shared>);

impl Drop for Busy {
    fn drop(&mut self) {
        let table = &self.0.table;
        // The last one unlocks the store before a shutdown sees it end.
        while let Some(store) = table.with(|state| {
            state.blocking -= 1;
            if state.is_closed {
                state.notify(Line::Idle);
            }
            let store = state.take_idle_store()?;
            state.blocking += 1;
            Some(store)
        }) {
            drop(store);
        }
    }
}

/// Passes the machine's events to the table, and closes it when the machine's task ends.
pub(super) struct Dispatcher(pub(super) Table);

impl Observer<Machine> for Dispatcher {
    fn counts_calls(&self) -> bool {
        true
    }

    fn before_turn(&mut self, _: &mut Machine, _: Instant) {}

    fn after_turn(&mut self, carrier: &mut Carrier<Machine>, _: Instant, woken: &mut Woken) -> ControlFlow<()> {
        ((), *woken) = self.0.without_waking(|state| {
            state.woken = std::mem::take(woken);
            while let Some(event) = carrier.poll_event().or_else(|| carrier.machine_mut().poll_event()) {
                if let group::Event::Inner(event) = event {
                    state.handle(carrier.machine_mut().inner_mut(), event);
                }
            }
        });
        ControlFlow::Continue(())
    }
}

impl Drop for Dispatcher {
    fn drop(&mut self) {
        self.0.close();
    }
}
