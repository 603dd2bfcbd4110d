//! The task of a machine, and the state that it shares with the application's handles.

use std::{
    future::poll_fn,
    pin::pin,
    sync::{Arc, Mutex, MutexGuard, PoisonError},
    task::{Context, Poll, ready},
};

use septa_core::{
    Instant,
    machine::{AcceptError, Carrier, Protocol},
    node::EventKind,
};

use super::{
    observer::Observer,
    transport::NodeTransport,
    wakeups::{Source, Wakeups},
};
use crate::{
    metrics::{self, Metrics, Sources},
    node::{Closing, ClosingHook, EventFilter, IncomingStreams, Node, Participant, Stage, Subscription, Work},
    runtime::{Runtime, Timer},
    turns::Turns,
    waiters::{Waiters, Woken},
};

/// Rounds of the carrier before the task yields. The second usually finds nothing, which saves a wake-up.
const ROUNDS_PER_POLL: usize = 2;
/// Node events, or streams of one protocol, taken before the task yields. Stops a flood from keeping it here.
const ITEMS_PER_POLL: usize = 256;

/// The locks of the node and its connections can be taken while `state` is held, never the other way round.
pub(super) struct Shared<M: Protocol> {
    state: Mutex<State<M>>,
    pub(super) wakeups: Wakeups,
    pub(super) runtime: Arc<dyn Runtime>,
    /// The futures that compete with each other. Each turn of the task lets their lines move.
    pub(super) turns: Turns<Line>,
}

/// What the futures of a machine compete for.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Line {
    Event,
    Stream,
    /// Room for a call, in the queue with this name.
    #[cfg(any(feature = "cluster", feature = "dht", feature = "gossip"))]
    Room(Arc<str>),
}

pub(super) struct State<M: Protocol> {
    pub(super) carrier: Carrier<M>,
    /// `None` once the task has ended.
    pub(super) transport: Option<NodeTransport>,
    /// Futures of the application that wait for any change.
    pub(super) waiters: Waiters,
    pub(super) should_stop: bool,
    /// The protocols that are served. Dropping them under the lock frees them for every thread that takes it later.
    pub(super) incoming: Vec<IncomingStreams>,
    /// The task has a turn by then, without being woken.
    pub(super) wakes_at: Instant,
    /// Kept until the task ends, which can be after the last handle is dropped.
    pub(super) closing_hook: Option<Arc<ClosingHook>>,
    /// Whether each turn counts the machine's calls. Those of requests and the opener count only during a shutdown.
    pub(super) are_calls_awaited: bool,
    /// Set while the machine has work that a shutdown waits for.
    pub(super) work: Option<Work>,
    /// A value of the handles that must not be dropped before the task ends.
    pub(super) guard: Option<Arc<dyn Send + Sync>>,
}

impl<M: Protocol> State<M> {
    /// Makes identify list the protocols, once the machine [wants that](Protocol::is_announced).
    pub(super) fn announce(&self) {
        for streams in &self.incoming {
            streams.announce();
        }
    }

    /// Makes a shutdown wait as long as the machine has work of the application.
    pub(super) fn update_work(&mut self) {
        let calls = if self.are_calls_awaited { self.carrier.calls() } else { 0 };
        if calls == 0 && self.carrier.work().unwrap_or(0) == 0 {
            self.work = None;
        } else if self.work.is_none() {
            self.work = self.transport.as_ref().map(|transport| transport.node.begin_work());
        }
    }
}

impl<M: Protocol> Shared<M> {
    #[inline]
    pub(super) fn lock(&self) -> MutexGuard<'_, State<M>> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Writes what the streams take at once, in place of a task that will get no more turns.
    fn write_last(&self) {
        let State { carrier, transport: Some(transport), .. } = &mut *self.lock() else { return };
        for stream in self.wakeups.ready_streams() {
            carrier.handle_ready(stream);
        }
        for _ in 0..ROUNDS_PER_POLL {
            if !carrier.drive(self.runtime.now(), transport) {
                break;
            }
        }
    }

    /// Stops the machine, which reports what it has not delivered.
    fn stop_now(&self) {
        if let State { carrier, transport: Some(transport), .. } = &mut *self.lock() {
            carrier.stop(self.runtime.now(), transport);
        }
    }
}

impl<M: Protocol<Event: Send> + Send> metrics::Source for Shared<M> {
    fn collect(&self, metrics: &mut Metrics) {
        let state = self.lock();
        if state.transport.is_some() {
            state.carrier.collect_metrics(self.runtime.now(), metrics);
        }
    }
}

pub(super) struct Task<M: Protocol> {
    shared: Arc<Shared<M>>,
    events: Subscription,
    observer: Option<Box<dyn Observer<M>>>,
    timer: Box<dyn Timer>,
    /// The deadline of `timer`. Never later than the carrier's.
    armed: Option<Instant>,
    participant: Participant,
    _hook: Arc<ClosingHook>,
}

impl<M: Protocol<Event: Send> + Send + 'static> Task<M> {
    /// Serves the protocols of a machine, and runs it in a task called `name`.
    pub(super) fn spawn(
        node: &Node,
        name: &str,
        carrier: Carrier<M>,
        observer: Option<Box<dyn Observer<M>>>,
    ) -> Result<Arc<Shared<M>>, AcceptError> {
        let wakeups = Wakeups::default();
        let participant = node.join_shutdown(wakeups.waker(Source::Shutdown)).map_err(|_| AcceptError::ShutDown)?;
        let mut incoming = Vec::new();
        for protocol in carrier.machine().served() {
            incoming.push(node.accept_streams(
                protocol.clone(),
                carrier.work().is_some(),
                carrier.machine().is_announced(),
            )?);
        }

        let kinds = [
            EventKind::State,
            EventKind::Opened,
            EventKind::Closed,
            EventKind::DialFailed,
            EventKind::AddrDialed,
            EventKind::PathChanged,
            EventKind::StaysRelayed,
            EventKind::Woke,
            EventKind::Searching,
        ];
        let events = node.subscribe(kinds.into_iter().fold(EventFilter::new(), EventFilter::kind));
        wakeups.wake(Source::Bans);
        wakeups.wake(Source::NodeEvents);
        wakeups.wake(Source::Incoming);
        if participant.stage() != Stage::Running {
            wakeups.wake(Source::Shutdown);
        }

        let transport = Some(NodeTransport::new(node.clone(), wakeups.clone()));
        let state = Mutex::new(State {
            carrier,
            transport,
            waiters: Waiters::default(),
            should_stop: false,
            incoming,
            wakes_at: Instant::EPOCH,
            closing_hook: None,
            are_calls_awaited: false,
            work: None,
            guard: None,
        });
        let shared =
            Arc::new(Shared { state, wakeups, runtime: node.runtime().clone(), turns: Turns::new(node.runtime()) });
        node.extension::<Sources>().add(&shared);

        let timer = node.runtime().timer();
        let _hook = node.before_closing(Self::hook(shared.clone(), observer.is_some()));
        let mut task = Self { shared: shared.clone(), events, observer, timer, armed: None, participant, _hook };
        node.spawn(name, poll_fn(move |cx| task.poll(cx)));
        Ok(shared)
    }

    /// Does what cannot wait for the task's turn.
    fn hook(shared: Arc<Shared<M>>, has_observer: bool) -> impl Fn(Closing) + Send + Sync + 'static {
        move |closing| match closing {
            // The input of a banned peer is dropped before the application's call returns, which an event would not do.
            Closing::Banned => {
                // The application can ban a peer while it holds the lock of a machine of its own, which has no observer.
                if has_observer && let State { carrier, transport: Some(transport), .. } = &mut *shared.lock() {
                    transport.node.with_core(|core| carrier.drop_banned(core));
                }
                shared.wakeups.wake(Source::Bans);
            }
            Closing::LastRound => shared.write_last(),
            Closing::Runtime => shared.stop_now(),
            Closing::Peer | Closing::Work | Closing::Node => {}
        }
    }

    fn poll(&mut self, cx: &mut Context<'_>) -> Poll<()> {
        let shared = self.shared.clone();
        let sources = ready!(shared.wakeups.poll_take(cx.waker()));
        let mut state = shared.lock();
        // The end of a connection can overtake the news of the deadline, and must not pass for the end of the work.
        let stage_check = state.work.is_some().then_some(Source::Shutdown);
        let State { carrier, transport: Some(transport), waiters, should_stop, incoming, wakes_at, .. } = &mut *state
        else {
            return Poll::Ready(());
        };

        for source in sources.into_iter().chain(stage_check) {
            match source {
                Source::Application => {}
                Source::Bans => transport.node.with_core(|core| carrier.drop_banned(core)),
                Source::NodeEvents => *should_stop |= self.poll_events(carrier, transport).is_ready(),
                Source::Incoming => self.accept(incoming, carrier, transport),
                Source::Shutdown => {
                    let stage = self.participant.stage();
                    // A machine with requests is drained by its handle, which also counts its work.
                    if stage >= Stage::Draining && carrier.work().is_none() {
                        carrier.drain();
                    }
                    transport.is_shutting_down = stage >= Stage::Delivering;
                    transport.deadline = self.participant.deadline();
                    *should_stop |= stage == Stage::Stopping;
                }
                Source::Connection(id) => {
                    carrier.handle_connection(id);
                    if let Some(peer) = transport.poll_identified(id) {
                        carrier.handle_identified(peer);
                    }
                }
                Source::Stream(id) => _ = carrier.handle_ready(id),
            }
        }

        // Read under the lock, so that the machine never sees time go back after a call of the application.
        let now = shared.runtime.now();
        if *should_stop {
            carrier.stop(now, transport);
            if let Some(observer) = &mut self.observer {
                observer.after_stop(carrier.machine_mut(), now, transport);
            }
            return Poll::Ready(());
        }

        if let Some(observer) = &mut self.observer {
            observer.before_turn(carrier.machine_mut(), now);
        }
        let mut is_busy = true;
        for _ in 0..ROUNDS_PER_POLL {
            if !carrier.drive(now, transport) {
                is_busy = false;
                break;
            }
        }

        let mut woken = Woken::default();
        if let Some(observer) = &mut self.observer {
            // A full carrier goes on once the observer has taken its events.
            is_busy |= carrier.is_full();
            *should_stop = observer.after_turn(carrier, now, &mut woken).is_break();
            is_busy |= *should_stop;
        }
        if transport.is_shutting_down && carrier.is_delivered() {
            self.participant.set_delivered();
        }

        let deadline = carrier.poll_timeout();
        let deadline = deadline.into_iter().chain(self.armed).min();
        *wakes_at = if is_busy { Instant::EPOCH } else { deadline.unwrap_or(Instant::NEVER) };

        waiters.wake_into(&mut woken);
        shared.turns.wake_lines(&mut woken);
        if state.are_calls_awaited {
            state.update_work();
        }
        drop(state);
        woken.wake();

        if is_busy || self.poll_timer(cx, deadline).is_ready() {
            cx.waker().wake_by_ref();
        }
        Poll::Pending
    }

    fn poll_timer(&mut self, cx: &mut Context<'_>, deadline: Option<Instant>) -> Poll<()> {
        let Some(deadline) = deadline else { return Poll::Pending };
        if self.armed.is_none_or(|armed| deadline < armed) {
            self.armed = Some(deadline);
            self.timer.reset(self.armed);
        }

        let expired = self.timer.poll_expired(cx);
        if expired.is_ready() {
            self.armed = None;
        }
        expired
    }

    /// Ready once the node has ended.
    fn poll_events(&mut self, carrier: &mut Carrier<M>, transport: &mut NodeTransport) -> Poll<()> {
        let next = |cx: &mut Context<'_>| pin!(self.events.next()).poll(cx);
        let end = drain(&self.shared.wakeups, Source::NodeEvents, next, |event| carrier.handle_node_event(&event));
        transport.lost_events = self.events.lost_events();
        end
    }

    fn accept(&self, incoming: &mut [IncomingStreams], carrier: &mut Carrier<M>, transport: &mut NodeTransport) {
        for streams in incoming {
            let next = |cx: &mut Context<'_>| pin!(streams.next()).poll(cx);
            // The streams end when a shutdown closes the connections. The machine runs until it is complete.
            let _ = drain(&self.shared.wakeups, Source::Incoming, next, |inbound| {
                carrier.handle_accepted(inbound.peer, transport.insert(inbound.connection, inbound.stream));
            });
        }
    }
}

/// Passes the items of a source to `handle`. Ready at its end.
fn drain<T>(
    wakeups: &Wakeups,
    source: Source,
    mut next: impl FnMut(&mut Context<'_>) -> Poll<Option<T>>,
    mut handle: impl FnMut(T),
) -> Poll<()> {
    let waker = wakeups.waker(source);
    for _ in 0..ITEMS_PER_POLL {
        match next(&mut Context::from_waker(&waker)) {
            Poll::Ready(Some(item)) => handle(item),
            other => return other.map(drop),
        }
    }

    waker.wake();
    Poll::Pending
}

/// Also runs if the machine panics or the runtime ends, so that no caller waits forever.
impl<M: Protocol> Drop for Task<M> {
    fn drop(&mut self) {
        let mut woken = Woken::default();
        let mut state = self.shared.lock();
        // First, so that the protocols are free when a caller learns of the end.
        state.incoming.clear();
        if let Some(observer) = &mut self.observer {
            observer.after_end(&mut state.carrier, &mut woken);
        }
        drop(state);

        self.observer = None;

        let mut state = self.shared.lock();
        let transport = state.transport.take();
        let guard = state.guard.take();
        state.closing_hook = None;
        state.work = None;
        state.waiters.wake_into(&mut woken);
        self.shared.turns.wake_all(&mut woken);
        drop(state);
        drop(transport);
        drop(guard);
        woken.wake();
    }
}
