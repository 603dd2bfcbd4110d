//! State shared by a node's handles, its task and its connections.

use std::{
    collections::{BTreeMap, VecDeque},
    sync::{Arc, Mutex, MutexGuard, PoisonError, Weak, atomic::AtomicBool},
    task::Waker,
};

use septa_core::{
    ConnectionId, Instant, Link, PeerId,
    link::{Mailbox, ToConnection, ToNode},
    node::{AttemptId, Circuit, DialFailure, Endpoints, Event, Losses, Node as Core, Path, PeerState},
};

use super::{
    attempt::Abort,
    component::Failing,
    connecting::Connecting,
    error::ShutDown,
    incoming::Incoming,
    interfaces::leaves_machine,
    lag::Lag,
    persister::{Flushes, Persister, StorageHealth},
    shutdown::Shutdown,
    subscription::Subscribers,
};
use crate::{
    connection::{Fetched, Handle, Shared, Wire},
    endpoint::{Endpoint, Listener, Origin},
    sleep_watch::Lead,
    waiters::{Waiters, Woken},
};

/// One node, shared by its task, its handles and its connections.
///
/// The lock of `state` is held only for calls into the core, never across an await, a system call or the lock of a
/// connection. Only the task of the node carries out the core's actions, so they happen in the order in which the core
/// requests them. The lock of `mail` can be taken at any time.
pub(crate) struct NodeShared {
    pub(super) endpoint: Arc<Endpoint>,
    pub(super) incoming: Incoming,
    /// Held while a shutdown changes its stage, which calls the hooks. It is taken before any other lock.
    pub(super) advancing: Mutex<()>,
    pub(super) built_at: Instant,
    pub(super) lead: Lead,
    /// False once the last [`Lease`](crate::lease::Lease) is dropped.
    pub(super) has_handles: AtomicBool,
    state: Mutex<State>,
    mail: Mutex<Mail>,
}

/// The state that the node's lock guards.
pub(super) struct State {
    pub(super) core: Core,
    /// The connections that the core knows. Their handles keep them open until the core is told that they ended.
    pub(super) connections: BTreeMap<ConnectionId, Handle>,
    /// Messages for connections that the core knows but whose sockets are still being set up.
    pub(super) early: BTreeMap<ConnectionId, Mailbox<ToConnection>>,
    pub(super) attempts: BTreeMap<AttemptId, Arc<Abort>>,
    /// Connections whose peers are to be asked to identify themselves.
    pub(super) opened: Vec<ConnectionId>,
    pub(super) listeners: Vec<Listener>,
    pub(super) subscribers: Subscribers,
    pub(super) losses: Losses,
    pub(super) connecting: Connecting,
    /// Connections that wait for the application's handshake.
    pub(super) handshakes: VecDeque<(Handle, PeerId)>,
    max_handshakes: usize,
    pub(super) handshaking: Waiters,
    pub(super) storage: StorageHealth,
    pub(super) flushes: Flushes,
    pub(super) failing: Failing,
    pub(super) lag: Lag,
    /// Whether a connection or a dial has ever left the machine.
    pub(super) uses_network: bool,
    /// The application's calls fail.
    pub(super) shut_down: bool,
    pub(super) shutdown: Shutdown,
    /// Called before a shutdown closes the connections.
    pub(super) before_closing: Vec<Weak<ClosingHook>>,
    /// At most one value of each type; see `Node::extension`.
    pub(super) extensions: Vec<Arc<dyn std::any::Any + Send + Sync>>,
    /// Whether a ban has begun or ended since the task last looked. The core also bans peers by itself.
    pub(super) have_bans_changed: bool,
    /// The core panicked.
    pub(super) broken: bool,
    /// The deadline of the shutdown has passed: the node waits for nothing more.
    pub(super) is_cut: bool,
}

/// Reasons to wake the task of the node.
#[derive(Default)]
struct Mail {
    task: Option<Waker>,
    /// When the task was woken, until it runs.
    woken: Option<Instant>,
    /// Connections with messages to fetch. Each is listed once, since it calls again only after it was answered.
    calls: Vec<ConnectionId>,
}

impl NodeShared {
    pub(super) fn new(endpoint: Arc<Endpoint>, core: Core, persister: &Persister, limits: super::NodeLimits) -> Self {
        let state = State {
            core,
            connections: BTreeMap::new(),
            early: BTreeMap::new(),
            attempts: BTreeMap::new(),
            opened: Vec::new(),
            listeners: Vec::new(),
            subscribers: Subscribers::default(),
            losses: Losses::default(),
            connecting: Connecting::default(),
            handshakes: VecDeque::new(),
            max_handshakes: limits.max_waiting_handshakes,
            handshaking: Waiters::default(),
            storage: persister.health(),
            flushes: Flushes::default(),
            failing: Failing::new(),
            lag: Lag::default(),
            uses_network: false,
            shut_down: false,
            shutdown: Shutdown::default(),
            before_closing: Vec::new(),
            extensions: Vec::new(),
            have_bans_changed: false,
            broken: false,
            is_cut: false,
        };
        let state = Mutex::new(state);
        let built_at = endpoint.runtime.now();
        Self {
            lead: Lead::new(&*endpoint.runtime),
            endpoint,
            built_at,
            incoming: Incoming::new(limits),
            advancing: Mutex::default(),
            has_handles: AtomicBool::new(true),
            state,
            mail: Mutex::default(),
        }
    }

    pub(super) fn now(&self) -> Instant {
        self.endpoint.runtime.now()
    }

    /// Works like [`update_and_wake`](Self::update_and_wake), unless the node was shut down.
    ///
    /// # Errors
    /// The node was shut down. `f` was not called.
    pub(super) fn try_update_and_wake<T>(&self, f: impl FnOnce(&mut State, Instant) -> T) -> Result<T, ShutDown> {
        self.update_and_wake(|state, now| if state.shut_down { Err(ShutDown) } else { Ok(f(state, now)) })
    }

    /// Runs `f` on the state, publishes the core's events and wakes the task. Also works after a shutdown.
    pub(super) fn update_and_wake<T>(&self, f: impl FnOnce(&mut State, Instant) -> T) -> T {
        let result = self.update(f);
        self.call_task();
        result
    }

    /// Runs `f` on the state and publishes the core's events. For the task itself, which need not be woken.
    pub(super) fn update<T>(&self, f: impl FnOnce(&mut State, Instant) -> T) -> T {
        let now = self.now();
        let mut woken = Woken::default();
        let _on_panic = CallOnPanic(self);
        let mut state = self.lock();
        let result = f(&mut state, now);
        state.publish(&mut woken);
        drop(state);
        woken.wake();
        result
    }

    /// Runs `f` on the state, without publishing events or waking the task.
    pub(super) fn with_lock<T>(&self, f: impl FnOnce(&mut State) -> T) -> T {
        f(&mut self.lock())
    }

    /// Sets up a connection on a dialed socket, if it is still wanted.
    pub(super) fn dialed(self: &Arc<Self>, id: AttemptId, socket: Wire) {
        self.adopt(socket, None, |core, now, endpoints| core.handle_dialed(now, id, endpoints));
    }

    pub(super) fn dial_failed(&self, id: AttemptId, why: DialFailure) {
        self.update_and_wake(|state, now| state.core.handle_dial_failed(now, id, why));
    }

    /// Sets up a connection on a socket with the link that `link` returns. Drops the socket if it returns none.
    pub(super) fn adopt(
        self: &Arc<Self>,
        socket: Wire,
        circuit: Option<Circuit>,
        link: impl FnOnce(&mut Core, Instant, Endpoints) -> Option<Link>,
    ) {
        let Some(slot) = self.endpoint.reserve() else { return };
        let endpoints = socket.ends().endpoints(circuit.map_or(Path::Direct, Path::Relayed));
        let link = self.update_and_wake(|state, now| link(&mut state.core, now, endpoints));
        if let Some((id, link)) = link.and_then(|link| link.id().map(|id| (id, link))) {
            // The core can have narrowed its scope.
            let known = || self.with_lock(|state| state.core.path(id)?.circuit().copied());
            let origin = match circuit.map(|circuit| known().unwrap_or(circuit)) {
                Some(circuit) => Origin::Circuit(Box::new((self.clone(), id, circuit))),
                None => Origin::Node(self.clone(), id),
            };
            self.endpoint.start(slot, socket, link, origin, |shared| self.register(id, shared));
        }
    }

    /// Adds a connection whose task has not started yet, and passes it the messages that are already queued.
    fn register(&self, id: ConnectionId, shared: &Arc<Shared>) {
        self.incoming.hold(id);
        // Inserted first, so that the task of the node finds the connection when it calls.
        let early = self.with_lock(|state| {
            state.connections.insert(id, Handle::new(shared));
            state.early.remove(&id)
        });
        let now = self.now();
        let early = early.into_iter().flat_map(|mut early| std::iter::from_fn(move || early.take()));
        for message in early {
            shared.update_and_wake(|inner| inner.handle_node(now, message));
        }
    }

    /// Publishes an event that does not come from the core.
    pub(super) fn announce(&self, event: &Event) {
        let mut woken = Woken::default();
        self.with_lock(|state| state.announce(event, &mut woken));
        woken.wake();
    }

    pub(super) fn begin_handshake(&self, id: ConnectionId) {
        let Some(connection) = &self.connection(id) else { return };
        let Some(peer) = connection.with_lock(|inner| inner.opened()) else { return };
        let mut woken = Woken::default();
        let oldest = self.with_lock(|state| {
            let is_full = state.handshakes.len() >= state.max_handshakes;
            let oldest = if is_full { state.handshakes.pop_front() } else { None };
            state.handshakes.push_back((Handle::new(connection), peer));
            state.handshaking.wake_into(&mut woken);
            oldest
        });
        drop(oldest);
        woken.wake();
    }

    pub(super) fn called_by(&self, id: ConnectionId) {
        self.lock_mail().calls.push(id);
        self.call_task();
    }

    /// Wakes the task of the node.
    pub(super) fn call_task(&self) {
        let now = self.now();
        let task = {
            let mut mail = self.lock_mail();
            // It is already woken and has not run yet.
            if mail.woken.is_some() {
                return;
            }
            mail.woken = Some(now);
            mail.task.clone()
        };
        if let Some(waker) = task {
            waker.wake();
        }
    }

    /// When the task was woken, if it has not run yet.
    pub(super) fn late_since(&self) -> Option<Instant> {
        self.lock_mail().woken
    }

    /// Called when the task runs: returns the connections that called it, and when it was woken.
    pub(super) fn take_calls(&self, task: &Waker) -> (Vec<ConnectionId>, Option<Instant>) {
        let mut mail = self.lock_mail();
        match &mut mail.task {
            Some(known) => known.clone_from(task),
            None => mail.task = Some(task.clone()),
        }
        (std::mem::take(&mut mail.calls), mail.woken.take())
    }

    /// Fetches a connection's messages for the core.
    pub(super) fn fetch(&self, id: ConnectionId, messages: &mut Vec<ToNode>) -> Fetched {
        self.connection(id).map(|connection| connection.update(|inner| inner.fetch(messages))).unwrap_or_default()
    }

    pub(super) fn connection(&self, id: ConnectionId) -> Option<Arc<Shared>> {
        self.with_lock(|state| state.connections.get(&id).map(|handle| handle.shared().clone()))
    }

    pub(super) fn all_connections(&self) -> Vec<(ConnectionId, Arc<Shared>)> {
        self.with_lock(|state| state.connections.iter().map(|(id, handle)| (*id, handle.shared().clone())).collect())
    }

    fn lock(&self) -> MutexGuard<'_, State> {
        self.state.lock().unwrap_or_else(|poisoned| {
            // The core panicked, so its state cannot be trusted.
            let mut state = PoisonError::into_inner(poisoned);
            state.shut_down = true;
            state.broken = true;
            state
        })
    }

    fn lock_mail(&self) -> MutexGuard<'_, Mail> {
        self.mail.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// Wakes the task if the core panics, so that it can wake every waiting caller.
struct CallOnPanic<'a>(&'a NodeShared);

impl Drop for CallOnPanic<'_> {
    fn drop(&mut self) {
        if std::thread::panicking() {
            self.0.call_task();
        }
    }
}

impl State {
    /// Publishes the core's events to subscribers and waiting callers.
    pub(super) fn publish(&mut self, woken: &mut Woken) {
        while let Some(event) = self.core.poll_event() {
            self.connecting.note(&event, woken);
            self.uses_network = self.uses_network || leaves_machine(&event);
            self.have_bans_changed |= matches!(event, Event::Banned { .. } | Event::Unbanned { .. });
            self.announce(&event, woken);
            if let Event::Opened { connection, .. } = &event {
                self.opened.push(*connection);
            }
        }
    }

    fn announce(&mut self, event: &Event, woken: &mut Woken) {
        self.losses.record(event);
        let core = &self.core;
        let is_known = |peer: &PeerId| core.book().contains(peer) || core.state(peer) != PeerState::Disconnected;
        self.subscribers.publish(event, &is_known, woken);
    }

    /// Whether a shutdown has begun, or the node has ended without one.
    pub(super) fn is_shutting_down(&self) -> bool {
        self.shut_down || self.shutdown.has_begun()
    }

    pub(super) fn extension<T: Send + Sync + 'static>(&self) -> Option<Arc<T>> {
        self.extensions.iter().filter(|value| value.is::<T>()).find_map(|value| value.clone().downcast().ok())
    }

    /// Marks the node as shut down and wakes every waiting caller.
    pub(super) fn close(&mut self, woken: &mut Woken) {
        self.shut_down = true;
        self.shutdown.watchers.wake_into(woken);
        self.subscribers.close(woken);
        self.connecting.wake_all(woken);
        self.handshaking.wake_into(woken);
        self.flushes.close(woken);
    }
}

/// What is about to end.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Closing {
    /// The connections of one peer.
    Peer,
    /// The input of peers that have just been banned.
    Banned,
    /// The intake of new work, because a shutdown begins.
    Work,
    /// All connections, for a shutdown.
    Node,
    /// The tasks, because the runtime ends. Each machine takes a round, as its task would.
    LastRound,
    /// The tasks, after those rounds. Each machine stops, and reports what it has not delivered.
    Runtime,
}

/// Lets a machine write its queued messages before connections close.
pub(crate) type ClosingHook = dyn Fn(Closing) + Send + Sync;

impl NodeShared {
    /// Calls the hooks, outside the lock.
    pub(super) fn announce_closing(&self, closing: Closing) {
        let hooks = self.with_lock(|state| state.before_closing.clone());
        for hook in hooks.iter().filter_map(Weak::upgrade) {
            hook(closing);
        }
    }
}
