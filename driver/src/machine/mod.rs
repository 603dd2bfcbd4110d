//! Runs your own protocols, written as pure state machines, on a [`Node`].
//!
//! Implement [`Protocol`] and one of [`Machine`], [`Exchange`] and [`Dialogue`], and pass the machine to [`Node::run`].
//! [`septa_core::machine`] describes the contract and makes every decision; this module only supplies a task.

mod handle;
mod observer;
mod task;
mod transport;
mod wakeups;

use std::{fmt, future::poll_fn, sync::Arc, task::Poll};

pub use septa_core::machine::{
    Arrival, Dialogue, DialogueId, Exchange, Failure, Handover, InboundLimits, Inquiry, Limits, Machine, Opening, Out,
    Peer, Protocol, Question, Reply, Runnable, Step, Violation, Wish,
};
use septa_core::{Instant, machine::Carrier};

use crate::{
    budget::Budget,
    connection::Stream,
    node::{AcceptError, Node},
};
pub(crate) use handle::{Effect, Handle, Handled, Owner as HandleOwner};
pub(crate) use observer::Observer;
use task::{Line, Shared, State, Task};
use wakeups::Source;

/// # Protocols as state machines
impl Node {
    /// Serves the protocols of a [`Machine`], [`Exchange`] or [`Dialogue`], and runs it in a task of its own.
    ///
    /// Peers that are already connected arrive, too. The machine runs until it is [stopped](Running::stop), its last
    /// handle is dropped, or the node has shut down. If it panics, only its own task and streams end.
    ///
    /// A shutdown waits for its [calls](Protocol::pending_calls) and its [accepted work](Protocol::pending_work).
    ///
    /// # Errors
    /// One of its protocols is already served, or the node was shut down. The machine is dropped.
    #[doc(alias = "with_behaviour")]
    pub fn run<F, M>(&self, machine: M) -> Result<Running<M>, AcceptError>
    where
        M: Runnable<F, Event: Send> + Send + 'static,
    {
        self.run_observed(machine, None)
    }

    /// Works like [`run`](Self::run), with an observer in the machine's task.
    pub(crate) fn run_observed<F, M>(
        &self,
        machine: M,
        observer: Option<Box<dyn Observer<M>>>,
    ) -> Result<Running<M>, AcceptError>
    where
        M: Runnable<F, Event: Send> + Send + 'static,
    {
        let mut carrier = Carrier::new(machine);
        if observer.as_ref().is_some_and(|observer| observer.counts_calls()) {
            carrier.ignore_calls();
        }
        let shared = Task::spawn(self, "machine", carrier, observer)?;

        // From the start, because the application can begin a shutdown while it holds the machine's lock.
        let mut state = shared.lock();
        state.are_calls_awaited = true;
        state.update_work();
        drop(state);

        Ok(Running { owner: Arc::new(Owner(shared)), budget: Arc::default() })
    }
}

/// A handle to a running machine. Cheap to clone; dropping the last clone stops the machine.
///
/// Every method is cancel safe. Closures run under the machine's lock, so they must not block or use this handle.
#[must_use = "dropping the handle stops the machine"]
pub struct Running<M: Protocol> {
    owner: Arc<Owner<M>>,
    budget: Arc<Budget>,
}

impl<M: Protocol> Running<M> {
    /// Calls `command` with the machine and the current time. The machine's task then sends what has resulted.
    ///
    /// Still works after the machine has stopped, but nothing is sent.
    pub fn with<T>(&self, command: impl FnOnce(&mut M, Instant) -> T) -> T {
        let shared = &self.owner.0;
        let mut state = shared.lock();
        let result = command(state.carrier.machine_mut(), shared.runtime.now());
        state.update_work();
        drop(state);

        self.wake();
        result
    }

    /// Works like [`with`](Self::with), for a command that may leave the task nothing to do.
    pub(crate) fn without_waking<T>(&self, command: impl FnOnce(&mut M, Instant) -> T) -> T {
        let shared = &self.owner.0;
        command(shared.lock().carrier.machine_mut(), shared.runtime.now())
    }

    /// Gives the machine's task a turn.
    pub(crate) fn wake(&self) {
        self.owner.0.wakeups.wake(Source::Application);
    }

    /// Waits until `condition` holds. False if the machine has stopped first.
    ///
    /// It is checked after each batch of input, so it can miss a state that does not last.
    pub async fn until(&self, mut condition: impl FnMut(&M) -> bool) -> bool {
        self.wait(None, |state| condition(state.carrier.machine()).then_some(())).await.is_some()
    }

    /// Works like [`until`](Self::until), for callers that compete for room in a `queue`. They are woken in turn.
    #[cfg(any(feature = "cluster", feature = "dht", feature = "gossip"))]
    pub(crate) async fn until_room(&self, queue: &str, mut has_room: impl FnMut(&M) -> bool) -> bool {
        self.wait(Some(Line::Room(queue.into())), |state| has_room(state.carrier.machine()).then_some(()))
            .await
            .is_some()
    }

    /// Works like [`until`](Self::until), and also waits until the carrier [is flushed](Carrier::is_flushed).
    pub async fn until_flushed(&self, mut condition: impl FnMut(&M) -> bool) -> bool {
        let is_done =
            |state: &mut State<M>| (condition(state.carrier.machine()) && state.carrier.is_flushed()).then_some(());
        self.wait(None, is_done).await.is_some()
    }

    /// Writes what the streams take at once, without waiting for the machine's task.
    #[cfg(feature = "gossip")]
    pub(crate) fn send_now(&self) {
        /// Enough batches to fill a stream.
        const ROUNDS: usize = 32;
        let shared = &self.owner.0;
        if let State { carrier, transport: Some(transport), should_stop: false, .. } = &mut *shared.lock() {
            for _ in 0..ROUNDS {
                if !carrier.drive(shared.runtime.now(), transport) {
                    break;
                }
            }
        }
        shared.wakeups.wake(Source::Application);
    }

    /// Waits for the machine's next event. `None` once it has stopped and all events were taken.
    ///
    /// Each event goes to one caller. While [`Limits::max_events`] wait, the machine receives no messages.
    pub async fn next(&self) -> Option<M::Event> {
        let event = self.wait(Some(Line::Event), |State { carrier, transport, .. }| {
            // Without a task, nothing else takes the events for which the carrier had no room.
            carrier.poll_event().or_else(|| transport.is_none().then(|| carrier.machine_mut().poll_event())?)
        });
        self.budget.run(&*self.owner.0.runtime, event).await
    }

    /// Stops the machine for all handles, and waits until its protocols can be served again.
    ///
    /// See [`Carrier::stop`]. Dropping the future does not undo it.
    pub async fn stop(&self) {
        self.owner.stop();
        self.wait(None, |_| None::<()>).await;
    }

    /// Stops the machine for all handles without waiting.
    #[cfg(any(feature = "content", feature = "discovery"))]
    pub(crate) fn begin_stop(&self) {
        self.owner.stop();
    }

    /// Waits until `take` returns something. `None` if the task has ended first.
    ///
    /// Without a `line`, the future is woken after each turn of the task.
    async fn wait<T>(&self, line: Option<Line>, mut take: impl FnMut(&mut State<M>) -> Option<T>) -> Option<T> {
        let shared = &*self.owner.0;
        let mut waiting = Waiting { shared, key: None };
        let mut turn = shared.turns.turn();
        poll_fn(|cx| {
            let mut state = shared.lock();
            let was_full = state.carrier.is_full();
            let taken = take(&mut state);
            if taken.is_none() && state.transport.is_some() {
                match &line {
                    Some(line) => turn.wait(line.clone(), cx.waker()),
                    None => state.waiters.wait(&mut waiting.key, cx.waker()),
                }
                return Poll::Pending;
            }
            state.waiters.forget(waiting.key.take());
            drop(state);
            if was_full {
                shared.wakeups.wake(Source::Application);
            }
            Poll::Ready(taken)
        })
        .await
    }
}

#[cfg(all(feature = "metrics", any(feature = "cluster", feature = "dht", feature = "gossip")))]
impl<M: Protocol<Event: Send> + Send + 'static> Running<M> {
    /// Returns the machine as a source of metrics that does not keep it running.
    pub(crate) fn source(&self) -> crate::metrics::Sources {
        let sources = crate::metrics::Sources::default();
        sources.add(&self.owner.0);
        sources
    }
}

impl<M: Dialogue> Running<M> {
    /// Waits for the next stream that a dialogue [hands over](Step::HandOver).
    ///
    /// `None` once the machine has stopped, which resets the streams that were not taken.
    pub async fn next_stream(&self) -> Option<Handover<Stream>> {
        self.wait(Some(Line::Stream), State::take_stream).await
    }

    /// Returns a stream that has been handed over, if one waits.
    pub(crate) fn try_next_stream(&self) -> Option<Handover<Stream>> {
        self.owner.0.lock().take_stream()
    }
}

impl<M: Dialogue> State<M> {
    fn take_stream(&mut self) -> Option<Handover<Stream>> {
        let Handover { dialogue, peer, stream } = self.carrier.poll_handover()?;
        Some(Handover { dialogue, peer, stream: self.transport.as_mut()?.remove(stream)? })
    }
}

impl<M: Protocol> Clone for Running<M> {
    fn clone(&self) -> Self {
        Self { owner: self.owner.clone(), budget: self.budget.clone() }
    }
}

impl<M: Protocol> fmt::Debug for Running<M> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Running").finish_non_exhaustive()
    }
}

/// Stops the machine when the last handle is dropped.
struct Owner<M: Protocol>(Arc<Shared<M>>);

impl<M: Protocol> Owner<M> {
    fn stop(&self) {
        self.0.lock().should_stop = true;
        self.0.wakeups.wake(Source::Application);
    }
}

impl<M: Protocol> Drop for Owner<M> {
    fn drop(&mut self) {
        self.stop();
    }
}

/// A future's entry among the waiters.
struct Waiting<'a, M: Protocol> {
    shared: &'a Shared<M>,
    key: Option<u64>,
}

impl<M: Protocol> Drop for Waiting<'_, M> {
    fn drop(&mut self) {
        if self.key.is_some() {
            self.shared.lock().waiters.forget(self.key);
        }
    }
}
