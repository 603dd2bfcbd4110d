//! The task of a node: carries messages between the core and the connections, and executes the core's actions.

use std::{
    future::Future,
    pin::Pin,
    sync::Arc,
    task::{Context, Poll},
};

use septa_core::{
    ConnectionId, Instant, Multiaddr, PeerId,
    link::{ToConnection, ToNode},
    node::{Action, AttemptId},
};

use super::{
    attempt::{self, Abort, AttemptStep},
    interfaces,
    persister::Persister,
    shared::{NodeShared, State},
};
use crate::{
    connection::{Fetched, Handle, Shared},
    interface_watch::InterfaceWatch,
    runtime::Timer,
    sleep_watch::Ticker,
    waiters::Woken,
};

/// Rounds before other tasks get their turn.
const ROUNDS: usize = 16;
/// Maximum number of actions fetched at once.
const BATCH: usize = 64;

/// Drives a node until it was shut down and no work is left.
///
/// If the task is dropped or panics before that, it cuts off everything, so that no caller waits for a dead node.
pub(super) struct NodeTask {
    node: Arc<NodeShared>,
    timer: Box<dyn Timer>,
    /// The deadline that the timer is set to.
    deadline: Option<Instant>,
    persister: Persister,
    /// Watches the addresses of the machine, once the node uses the network.
    interfaces: Option<InterfaceWatch>,
    ticker: Ticker,
    /// Kept for its capacity.
    messages: Vec<ToNode>,
}

/// An action of the core, with the objects that it needs.
enum Todo {
    Send(Arc<Shared>, ToConnection),
    /// The core has removed the connection.
    Forget(Handle),
    Attempt(AttemptId, Multiaddr, AttemptStep, Arc<Abort>),
    Abort(Arc<Abort>),
    PunchUdp(std::net::SocketAddr),
    /// Asks the peer to identify itself.
    Identify(Arc<Shared>),
}

/// Drops the node's handle of a closed connection, which calls once more when none of its streams is open.
fn forget(connection: Handle) {
    connection.shared().update(|inner| inner.is_outlived = true);
}

impl NodeTask {
    pub(super) fn new(node: Arc<NodeShared>, persister: Persister) -> Self {
        let timer = node.endpoint.runtime.timer();
        Self {
            node,
            timer,
            deadline: None,
            persister,
            interfaces: None,
            ticker: Ticker::default(),
            messages: Vec::new(),
        }
    }

    fn drive(&mut self, cx: &mut Context<'_>) -> Poll<()> {
        for _ in 0..ROUNDS {
            let now = self.node.now();
            let (calls, since) = self.node.take_calls(cx.waker());
            self.note_lag(now, since);
            let mut is_busy = !calls.is_empty();
            for id in calls {
                self.handle_messages(id);
            }
            is_busy |= self.expire();
            if self.node.with_lock(|state| std::mem::take(&mut state.have_bans_changed)) {
                self.node.drop_banned();
            }

            self.node.shut_down_if_unused();
            let has_stopped = self.node.advance_shutdown();
            self.watch_interfaces(cx);
            self.watch_sleep(cx, now);
            is_busy |= self.act();

            let (ends, is_broken) = self.node.with_lock(|state| (has_stopped && state.core.is_idle(), state.broken));
            is_busy |= self.persister.poll(cx, &self.node, now, ends);
            if is_broken || (ends && !is_busy && self.is_done()) {
                return Poll::Ready(());
            }
            if !is_busy && self.sleep(cx).is_pending() {
                return Poll::Pending;
            }
        }

        cx.waker().wake_by_ref();
        Poll::Pending
    }

    /// Passes a connection's messages to the core.
    fn handle_messages(&mut self, id: ConnectionId) {
        let Fetched { is_last, is_settled, needs_handshake } = self.node.fetch(id, &mut self.messages);
        let messages = &mut self.messages;
        self.node.update(|state, now| {
            for message in messages.drain(..) {
                state.core.handle_connection(now, id, message);
            }
            if is_last {
                state.core.handle_connection_lost(now, id);
            }
        });

        // Only now, because the application looks the peer up in the core when it gets a handshake or a stream.
        if needs_handshake {
            self.node.begin_handshake(id);
        }
        if is_settled {
            self.node.incoming.release(id);
        }

        // Removed only after the events were published, because they need the connection's address.
        if is_last {
            let forgotten = self.node.with_lock(|state| [state.take_handshake(id), state.take_connection(id)]);
            forgotten.into_iter().flatten().for_each(forget);
        }
    }

    fn expire(&self) -> bool {
        self.node.update(|state, now| {
            let is_due = state.core.poll_timeout().is_some_and(|deadline| deadline <= now);
            if is_due {
                state.core.handle_timeout(now);
            }
            is_due
        })
    }

    fn watch_interfaces(&mut self, cx: &mut Context<'_>) {
        if self.interfaces.is_some() || self.node.with_lock(|state| state.uses_network) {
            let runtime = &*self.node.endpoint.runtime;
            let watch = self.interfaces.get_or_insert_with(|| InterfaceWatch::new(runtime));
            while let Poll::Ready(ips) = watch.poll(cx, runtime) {
                interfaces::handle_list(&self.node, &ips);
            }
        }
    }

    fn watch_sleep(&mut self, cx: &mut Context<'_>, now: Instant) {
        let runtime = &*self.node.endpoint.runtime;
        self.node.lead.check(runtime, now, || {
            self.node.update(|state, now| state.core.handle_wake(now));
            // Calls are held until the check returns, so each connection must know by then.
            while self.act() {}
        });

        let is_woken = self.interfaces.as_ref().is_some_and(InterfaceWatch::is_running);
        let is_needed = !is_woken && self.node.with_lock(|state| state.core.tracked().next().is_some());
        self.ticker.poll(cx, runtime, is_needed);
    }

    /// Executes the core's actions. True if there were any.
    fn act(&self) -> bool {
        let todo = self.node.update(|state, _| state.next_todo());
        let is_busy = !todo.is_empty();
        for todo in todo {
            match todo {
                Todo::Send(connection, message) => {
                    let now = self.node.now();
                    connection.update_and_wake(|inner| inner.handle_node(now, message));
                    // This message may be all that the connection's task waits for.
                    connection.wake_task();
                }
                Todo::Forget(connection) => forget(connection),
                Todo::Attempt(id, addr, step, abort) => attempt::start(&self.node, id, addr, step, abort),
                Todo::Abort(attempt) => attempt.abort(),
                Todo::PunchUdp(addr) => self.node.endpoint.punch_udp(addr),
                Todo::Identify(connection) => {
                    let now = self.node.now();
                    connection.with_services(|services, core| services.identify(core, now));
                }
            }
        }
        is_busy
    }

    /// Ready if the timer has expired.
    fn sleep(&mut self, cx: &mut Context<'_>) -> Poll<()> {
        let deadlines = self.node.with_lock(|state| [state.core.poll_timeout(), state.shutdown.poll_timeout()]);
        let deadline = deadlines.into_iter().flatten().chain(self.persister.poll_timeout()).min();
        if deadline != self.deadline {
            self.timer.reset(deadline);
            self.deadline = deadline;
        }
        self.timer.poll_expired(cx)
    }

    fn note_lag(&mut self, now: Instant, since: Option<Instant>) {
        let late = self.deadline.filter(|deadline| *deadline <= now);
        if let Some(due) = since.into_iter().chain(late).min() {
            self.node.with_lock(|state| state.lag.note(now, now.saturating_duration_since(due)));
        }
        if late.is_some() {
            // The deadline is being handled now, however long it takes until the timer is set again.
            self.timer.reset(None);
            self.deadline = None;
        }
    }

    fn is_done(&self) -> bool {
        let (revision, attempts, is_cut) =
            self.node.with_lock(|state| (state.core.revision(), state.attempts.len(), state.is_cut));
        // A storage that hangs must not delay the end.
        attempts == 0 && (is_cut || self.persister.is_clean(revision))
    }
}

impl State {
    fn next_todo(&mut self) -> Vec<Todo> {
        let opened = std::mem::take(&mut self.opened);
        let connection = |id| Some(self.connections.get(&id)?.shared().clone());
        let mut todo: Vec<Todo> = opened.into_iter().filter_map(connection).map(Todo::Identify).collect();
        while todo.len() < BATCH {
            let Some(action) = self.core.poll_action() else { break };
            let next = match action {
                Action::Send { to, message } if message.is_last() => {
                    todo.extend(self.take_handshake(to).map(Todo::Forget));
                    self.take_connection(to).map(Todo::Forget)
                }
                Action::Send { to, message } => match self.connections.get(&to) {
                    Some(handle) => Some(Todo::Send(handle.shared().clone(), message)),
                    None => {
                        self.early.entry(to).or_default().put(message);
                        None
                    }
                },
                Action::Resolve { id, addr } => Some(self.attempt(id, addr, AttemptStep::Resolve)),
                Action::StartDial { id, addr } => Some(self.attempt(id, addr, AttemptStep::Dial)),
                Action::PunchUdp { addr } => Some(Todo::PunchUdp(addr)),
                Action::AbortDial { id } => self.attempts.remove(&id).map(Todo::Abort),
                _ => None,
            };
            todo.extend(next);
        }
        todo
    }

    /// Removes a closed connection. The application can still hold its streams.
    fn take_connection(&mut self, id: ConnectionId) -> Option<Handle> {
        let handle = self.connections.remove(&id)?;
        handle.shared().set_forgotten();
        if let Some((peer, messages)) = handle.shared().tally.close() {
            self.core.count_messages(&peer, id, messages);
        }
        self.shutdown.outlived.insert(id, Arc::downgrade(handle.shared()));
        Some(handle)
    }

    /// Removes a closed connection from the queue for handshakes.
    fn take_handshake(&mut self, id: ConnectionId) -> Option<Handle> {
        let handle = self.connections.get(&id)?;
        let is_same = |(other, _): &(Handle, PeerId)| Arc::ptr_eq(other.shared(), handle.shared());
        let index = self.handshakes.iter().position(is_same)?;
        self.handshakes.remove(index).map(|(handle, _)| handle)
    }

    /// Registers an attempt, so that it can be aborted even before it has started.
    fn attempt(&mut self, id: AttemptId, addr: Multiaddr, step: AttemptStep) -> Todo {
        let abort = Arc::new(Abort::default());
        self.attempts.insert(id, abort.clone());
        Todo::Attempt(id, addr, step, abort)
    }
}

impl Future for NodeTask {
    type Output = ();

    fn poll(self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<()> {
        self.get_mut().drive(cx)
    }
}

impl Drop for NodeTask {
    fn drop(&mut self) {
        let listeners = self.node.endpoint.begin_shutdown();
        for listener in listeners.iter() {
            listener.close();
        }

        let mut woken = Woken::default();
        let (connections, attempts, handshakes, listeners) = self.node.with_lock(|state| {
            state.close(&mut woken);
            let handshakes = std::mem::take(&mut state.handshakes);
            let listeners = std::mem::take(&mut state.listeners);
            (std::mem::take(&mut state.connections), std::mem::take(&mut state.attempts), handshakes, listeners)
        });
        for handle in connections.values() {
            handle.shared().kill();
        }

        for attempt in attempts.values() {
            attempt.abort();
        }
        drop((connections, handshakes, listeners));
        self.node.incoming.close();
        woken.wake();
    }
}
