//! The part that the handles of channels and of requests share: commands to their machine, and futures that wait for it.

use std::{
    collections::BTreeMap,
    future::poll_fn,
    ops::{ControlFlow, Deref},
    sync::{Arc, Mutex, MutexGuard, Once, PoisonError},
    task::{Context, Poll},
};

use septa_core::{
    Instant,
    host::StreamId,
    machine::{AcceptError, AsUnmanaged, Carrier, Runnable},
};

use super::{
    observer::Observer,
    task::{Shared, State, Task},
    wakeups::Source,
};
use crate::{
    budget::Budget,
    connection::{Cork, Stream},
    node::{Closing, Node},
    runtime::Runtime,
    turns::{Turn, Turns},
    waiters::Woken,
};

/// A machine whose events wake the futures of its handles.
pub(crate) trait Handled: Runnable<AsUnmanaged, Event: Send> + Send + 'static {
    /// What a future waits for.
    type Interest: Copy + Ord + Send + 'static;

    fn sort(event: &Self::Event) -> Effect<Self::Interest>;
    fn close(&mut self);
    fn is_closed(&self) -> bool;

    /// Whether more commands are likely to follow soon.
    fn is_busy(&self) -> bool {
        false
    }

    /// Closes a machine that will get no more rounds, so that no future has to wait.
    fn abandon(&mut self) {
        self.close();
    }
}

/// What an event means to the futures.
pub(crate) enum Effect<I> {
    None,
    /// Wakes the futures with this interest in turn.
    Wakes(I),
    /// Wakes, and is kept for [`Handle::take_event`].
    Completes(I),
    /// The machine is done.
    Ends,
}

/// Closes the machine when it is dropped, or when the node shuts down.
pub(crate) struct Owner<M: Handled> {
    handle: Handle<M>,
    announced: Once,
}

/// Access to a machine that runs in a task of its own.
pub(crate) struct Handle<M: Handled> {
    shared: Arc<Shared<M>>,
    futures: Futures<M>,
}

struct Futures<M: Handled>(Arc<Callers<M>>);

struct Callers<M: Handled> {
    /// Locked only while the machine is, or alone. Bounded by the futures that exist: each removes its entries.
    waiting: Mutex<Waiting<M>>,
    turns: Turns<M::Interest>,
    /// The calls since the last turn of the machine's task.
    budget: Budget,
}

struct Waiting<M: Handled> {
    events: BTreeMap<M::Interest, M::Event>,
    /// Every future was woken because the machine is closed.
    knows_close: bool,
    has_ended: bool,
}

impl<M: Handled> Owner<M> {
    /// Serves the protocol of the machine, and runs it in a task called `name`.
    pub(crate) fn run(node: &Node, name: &str, machine: M) -> Result<Self, AcceptError> {
        let waiting = Mutex::new(Waiting { events: BTreeMap::new(), knows_close: false, has_ended: false });
        let turns = Turns::new(node.runtime());
        let futures = Futures(Arc::new(Callers { waiting, turns, budget: Budget::default() }));
        let shared = Task::spawn(node, name, Carrier::new(machine), Some(Box::new(Futures(futures.0.clone()))))?;
        let handle = Handle { shared, futures };
        let hooked = handle.clone();
        let hook = node.before_closing(move |closing| match closing {
            Closing::Peer => hooked.with_round(|_, _| {}),
            // The machine's task has a hook of its own for these.
            Closing::Banned | Closing::LastRound | Closing::Runtime => {}
            Closing::Work => hooked.drain(),
            Closing::Node => hooked.close(),
        });
        let mut state = handle.shared.lock();
        if state.transport.is_some() {
            state.closing_hook = Some(hook);
        }
        drop(state);

        // A handler can make its first call while a shutdown waits for it.
        if node.has_shutdown_begun() {
            handle.drain();
        }
        Ok(Self { handle, announced: Once::new() })
    }

    /// At the first call, runs a command that makes the machine serve, and announces its protocols.
    #[inline]
    pub(crate) fn begin_serving(&self, command: impl FnOnce(&mut M)) {
        self.announced.call_once(|| {
            let mut state = self.handle.shared.lock();
            command(state.carrier.machine_mut());
            state.announce();
        });
    }
}

impl<M: Handled> Deref for Owner<M> {
    type Target = Handle<M>;

    fn deref(&self) -> &Handle<M> {
        &self.handle
    }
}

impl<M: Handled> Drop for Owner<M> {
    fn drop(&mut self) {
        // A shutdown closes the machine after its requests, whose handlers can outlive the handle.
        let is_draining = self.handle.shared.lock().work.is_some();
        if !is_draining {
            self.handle.close();
        }
    }
}

impl<M: Handled> Clone for Handle<M> {
    fn clone(&self) -> Self {
        Self { shared: self.shared.clone(), futures: Futures(self.futures.0.clone()) }
    }
}

impl<M: Handled> Handle<M> {
    /// Keeps `guard` until the machine's task ends. No lock is held when it is dropped.
    pub(crate) fn keep_while_running(&self, guard: Arc<dyn Send + Sync>) {
        let mut state = self.shared.lock();
        if state.transport.is_some() {
            state.guard = Some(guard);
        }
    }

    pub(crate) fn runtime(&self) -> &dyn Runtime {
        &*self.shared.runtime
    }

    /// Gives the machine a command, and leaves what results to its task. Many commands then share one round.
    #[inline]
    pub(crate) fn with<T>(&self, command: impl FnOnce(&mut M) -> T) -> T {
        let mut state = self.shared.lock();
        let result = command(state.carrier.machine_mut());
        let deadline = state.carrier.machine().poll_timeout();
        self.settle(state, deadline);
        result
    }

    /// Works like [`with`](Self::with), for a command that causes no event. It is the path of a single message.
    #[inline(always)]
    pub(crate) fn without_events<T>(&self, command: impl FnOnce(&mut M) -> T) -> T {
        let mut state = self.shared.lock();
        let result = command(state.carrier.machine_mut());
        if state.wakes_at != Instant::EPOCH && state.carrier.machine().poll_timeout() == Some(Instant::EPOCH) {
            self.settle(state, Some(Instant::EPOCH));
        }
        result
    }

    /// Runs a command that gives the task nothing to do. No waker runs, so the caller can hold other locks.
    pub(crate) fn without_waking<T>(&self, command: impl FnOnce(&mut M) -> T) -> T {
        command(self.shared.lock().carrier.machine_mut())
    }

    /// Gives the machine a command and then a round, which saves waking its task.
    pub(crate) fn with_round<T>(&self, command: impl FnOnce(&mut M, Instant) -> T) -> T {
        let mut state = self.shared.lock();
        let State { carrier, transport, .. } = &mut *state;
        let now = self.shared.runtime.now();
        let result = command(carrier.machine_mut(), now);
        if let Some(transport) = transport {
            // The deadline tells whether another round is needed.
            let _ = carrier.drive(now, transport);
        }

        let deadline = carrier.poll_timeout();
        self.settle(state, deadline);
        result
    }

    /// Works like [`with_round`](Self::with_round), and also sends the output, which saves waking the connection's task.
    ///
    /// The commands of a [busy](Handled::is_busy) machine share a later round and its system call instead.
    pub(crate) fn with_round_if_idle<T>(&self, command: impl FnOnce(&mut M, Instant) -> T) -> T {
        let mut state = self.shared.lock();
        let State { carrier, transport, wakes_at, .. } = &mut *state;
        let now = self.shared.runtime.now();
        let result = command(carrier.machine_mut(), now);

        let mut cork = Cork::default();
        if let Some(transport) = transport
            && !carrier.machine().is_busy()
        {
            cork = transport.corked(|transport| _ = carrier.drive(now, transport));
        } else if *wakes_at != Instant::EPOCH {
            self.shared.wakeups.gather();
        }

        let deadline = carrier.poll_timeout();
        self.settle(state, deadline);
        cork.flush();
        result
    }

    /// Counts a call. Yields if calls have kept the machine's task from running for too long.
    #[inline]
    pub(crate) fn poll_proceed(&self, cx: &Context<'_>) -> Poll<()> {
        self.futures.0.budget.poll_proceed(self.runtime(), cx)
    }

    /// Waits until `check` succeeds. Its error is what to wait for before the next call. A machine that has
    /// ended must let it succeed. The task may [yield](Self::poll_proceed) first.
    #[inline]
    pub(crate) async fn wait<T>(&self, check: impl FnMut(&mut M) -> Result<T, M::Interest>) -> T {
        poll_fn(|cx| self.poll_proceed(cx)).await;
        self.wait_unconstrained(check).await
    }

    /// Works like [`wait`](Self::wait), but the first poll always calls `check`.
    #[inline]
    pub(crate) async fn wait_unconstrained<T>(&self, check: impl FnMut(&mut M) -> Result<T, M::Interest>) -> T {
        self.wait_in_turn(self.futures.0.turns.turn(), check).await
    }

    /// Returns a place for [`wait_in_turn`](Self::wait_in_turn) that ranks before all later ones.
    pub(crate) fn reserve_turn(&self) -> Turn<'_, M::Interest> {
        self.futures.0.turns.reserve()
    }

    /// Works like [`wait_unconstrained`](Self::wait_unconstrained), at a given place in the line.
    #[inline]
    pub(crate) fn wait_in_turn<'a, T>(
        &'a self,
        mut turn: Turn<'a, M::Interest>,
        mut check: impl FnMut(&mut M) -> Result<T, M::Interest>,
    ) -> impl Future<Output = T> {
        poll_fn(move |cx| {
            self.with(|machine| match check(machine) {
                Ok(result) => Poll::Ready(result),
                Err(interest) => {
                    turn.wait(interest, cx.waker());
                    Poll::Pending
                }
            })
        })
    }

    /// Waits for the event that [completes](Effect::Completes) an interest, without taking the machine's lock.
    ///
    /// The machine must complete every interest, also when it closes.
    pub(crate) async fn completion(&self, interest: M::Interest) -> M::Event {
        poll_fn(|cx| self.poll_proceed(cx)).await;

        let mut turn = self.futures.0.turns.turn();
        poll_fn(|cx| {
            let mut waiting = self.futures.lock();
            let Some(event) = waiting.events.remove(&interest) else {
                turn.wait(interest, cx.waker());
                return Poll::Pending;
            };
            Poll::Ready(event)
        })
        .await
    }

    /// Takes the event that [completes](Effect::Completes) an interest.
    pub(crate) fn take_event(&self, interest: M::Interest) -> Option<M::Event> {
        self.futures.lock().events.remove(&interest)
    }

    /// Takes a stream that the machine has handed over. `None` once the task has ended.
    pub(crate) fn take_stream(&self, id: StreamId) -> Option<Stream> {
        self.shared.lock().transport.as_mut()?.remove(id)
    }

    /// Refuses new requests, and makes the shutdown wait for the application's work.
    fn drain(&self) {
        let mut state = self.shared.lock();
        state.carrier.drain();
        state.are_calls_awaited = true;
        state.update_work();
        let deadline = state.carrier.poll_timeout();
        self.settle(state, deadline);
    }

    /// Closes the machine, and writes what its streams take at once. Its protocol is free when this returns.
    pub(crate) fn close(&self) {
        self.with_round(|machine, _| machine.close());
        self.shared.lock().incoming.clear();
    }

    /// Wakes the futures that can go on, and the task if it would sleep past `deadline` or has to end.
    #[inline(never)]
    fn settle(&self, mut state: MutexGuard<'_, State<M>>, deadline: Option<Instant>) {
        let mut woken = Woken::default();
        let has_ended = self.futures.dispatch(&mut state.carrier, &mut woken);
        if state.work.is_some() || state.are_calls_awaited {
            state.update_work();
        }
        let is_due = has_ended || deadline.is_some_and(|deadline| deadline < state.wakes_at);
        if is_due {
            state.wakes_at = Instant::EPOCH;
        }
        drop(state);
        woken.wake();
        if is_due {
            self.shared.wakeups.wake(Source::Application);
        }
    }
}

impl<M: Handled> Futures<M> {
    /// Takes all events. True if the machine is done.
    #[inline]
    fn dispatch(&self, carrier: &mut Carrier<M>, woken: &mut Woken) -> bool {
        let first = next_event(carrier);
        (first.is_some() || carrier.machine().is_closed()) && self.lock().dispatch(first, carrier, &self.0.turns, woken)
    }

    fn lock(&self) -> MutexGuard<'_, Waiting<M>> {
        self.0.waiting.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

#[inline]
fn next_event<M: Handled>(carrier: &mut Carrier<M>) -> Option<M::Event> {
    carrier.poll_event().or_else(|| carrier.machine_mut().poll_event())
}

impl<M: Handled> Waiting<M> {
    #[inline(never)]
    fn dispatch(
        &mut self,
        first: Option<M::Event>,
        carrier: &mut Carrier<M>,
        turns: &Turns<M::Interest>,
        woken: &mut Woken,
    ) -> bool {
        for event in std::iter::successors(first, |_| next_event(carrier)) {
            let effect = M::sort(&event);
            if let Effect::Wakes(interest) | Effect::Completes(interest) = effect {
                turns.wake_line(&interest, woken);
            }
            match effect {
                Effect::Completes(interest) => _ = self.events.insert(interest, event),
                Effect::Ends => self.has_ended = true,
                Effect::None | Effect::Wakes(_) => {}
            }
        }

        if carrier.machine().is_closed() && (!self.knows_close || self.has_ended) {
            self.knows_close = true;
            turns.wake_all(woken);
        }
        self.has_ended
    }
}

impl<M: Handled> Observer<M> for Futures<M> {
    fn before_turn(&mut self, _: &mut M, _: Instant) {
        self.0.budget.reset();
    }

    fn after_turn(&mut self, carrier: &mut Carrier<M>, _: Instant, woken: &mut Woken) -> ControlFlow<()> {
        if self.dispatch(carrier, woken) { ControlFlow::Break(()) } else { ControlFlow::Continue(()) }
    }

    fn after_end(&mut self, carrier: &mut Carrier<M>, woken: &mut Woken) {
        carrier.machine_mut().abandon();
        self.lock().has_ended = true;
        self.dispatch(carrier, woken);
    }
}
