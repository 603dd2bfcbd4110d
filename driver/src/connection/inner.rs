//! The state of a connection that its lock guards.

use std::{
    collections::{BTreeMap, VecDeque},
    task::Waker,
};

use septa_core::{
    Connection as Core, Instant, PeerId, ProtocolSet,
    buf::SpareBlocks,
    connection::{CloseReason, RefuseReason, StreamId},
    link::{ToConnection, ToNode},
};

use super::output::Filled;
use super::owner::Extension;
use crate::waiters::{Waiters, Woken};

/// The state that the connection's lock guards: the core, the tasks that wait for it, and pending work.
pub(crate) struct Inner {
    pub(super) core: Core,
    /// The core panicked, so its state cannot be trusted.
    pub(super) broken: bool,
    /// The task will check the core for output before it sleeps, or waits until the socket is writable.
    active: bool,
    /// The deadline that the task's timer is set to.
    armed: Option<Instant>,
    pub(super) task: Option<Waker>,
    /// The socket did not accept all of the last buffer, or failed while a handle was flushing.
    unsent: bool,
    /// Pending notifications to the node, if the connection belongs to one.
    pub(super) node: Option<NodeCall>,
    /// The application has set this peer's protocols, so changes of the general list do not apply to it.
    prepared: bool,
    pub(super) opened: bool,
    /// No more streams are opened on this connection.
    pub(super) giving_way: bool,
    pub(super) ending: bool,
    /// The connection has ended.
    pub(super) over: bool,
    killed: bool,
    pub(super) streams: BTreeMap<StreamId, StreamState>,
    pub(super) inbound: VecDeque<StreamId>,
    pub(crate) extension: Extension,
    /// Tasks that wait for a change of the extension. The end of the connection also wakes them.
    pub(crate) extension_changed: Waiters,
    /// Tasks that wait for an inbound stream.
    pub(crate) accepting: Waiters,
    /// Tasks that wait until a stream can be opened.
    pub(crate) opening: Waiters,
    /// Tasks that wait for the connection to open, to be ready or to end.
    pub(crate) phase: Waiters,
    /// Tasks that wait for a message of the application handshake.
    pub(crate) handshaking: Waiters,
}

/// Notifications of a connection to its node, which fetches the messages.
#[derive(Default)]
pub(super) struct NodeCall {
    /// The node was called and has not fetched yet.
    pub(super) called: bool,
    /// The task of the connection has ended: the current messages are the last.
    pub(super) is_last: bool,
}

/// What the task does before it sleeps.
pub(crate) struct Settled {
    /// The deadline to set its timer to.
    pub(crate) deadline: Option<Instant>,
    /// The connection is idle and can release memory.
    pub(crate) is_idle: bool,
}

/// The futures that wait for one stream, and the result of its negotiation.
#[derive(Default)]
pub(crate) struct StreamState {
    pub(super) reader: Option<Waker>,
    pub(super) writer: Option<Waker>,
    negotiator: Option<Waker>,
    pub(super) refused: Option<RefuseReason>,
}

impl Inner {
    pub(super) fn new(core: Core, has_node: bool) -> Self {
        Self {
            core,
            broken: false,
            active: true,
            armed: None,
            task: None,
            unsent: false,
            node: has_node.then(NodeCall::default),
            prepared: false,
            opened: false,
            giving_way: false,
            ending: false,
            over: false,
            killed: false,
            streams: BTreeMap::new(),
            inbound: VecDeque::new(),
            extension: Extension::default(),
            extension_changed: Waiters::default(),
            accepting: Waiters::default(),
            opening: Waiters::default(),
            phase: Waiters::default(),
            handshaking: Waiters::default(),
        }
    }

    /// Handles a message from the node that the connection belongs to.
    pub(crate) fn handle_node(&mut self, now: Instant, message: ToConnection) {
        if let Ok(core) = self.core() {
            core.handle_node(now, message);
        }
    }

    /// Moves the messages for the node to `messages`. The node is called again when there are more.
    ///
    /// True if these are the last, because the task has ended.
    pub(crate) fn fetch(&mut self, messages: &mut Vec<ToNode>) -> bool {
        if let Ok(core) = self.core() {
            messages.extend(std::iter::from_fn(|| core.poll_node()));
        }
        let is_last = self.node.as_ref().is_none_or(|call| call.is_last);
        self.node = (!is_last).then(NodeCall::default);
        is_last
    }

    /// Notes that the task has ended.
    pub(crate) fn set_last(&mut self) {
        if let Some(call) = &mut self.node {
            call.is_last = true;
        }
    }

    /// Notes that the core panicked under the lock.
    #[cold]
    pub(crate) fn panicked(&mut self) {
        self.broken = true;
    }

    pub(crate) fn kill(&mut self) {
        self.killed = true;
    }

    pub(crate) fn task(&mut self) -> Option<Waker> {
        self.task.clone()
    }

    pub(crate) fn take_task(&mut self) -> Option<Waker> {
        self.task.take()
    }

    /// The core, unless it panicked.
    pub(crate) fn core(&mut self) -> Result<&mut Core, CloseReason> {
        if self.broken { Err(CloseReason::Io) } else { Ok(&mut self.core) }
    }

    /// The authenticated peer, once the connection has opened.
    pub(crate) fn opened(&self) -> Option<PeerId> {
        if self.opened && !self.broken { self.core.peer() } else { None }
    }

    /// The reason why the connection is closing or has ended.
    pub(crate) fn reason(&self) -> Option<CloseReason> {
        if self.broken { Some(CloseReason::Io) } else { self.core.close_reason().cloned() }
    }

    /// The reason why the connection ended, once it has.
    pub(crate) fn over(&self) -> Option<CloseReason> {
        self.over.then(|| self.reason().unwrap_or(CloseReason::Io))
    }

    /// Whether the task should end.
    pub(crate) fn is_done(&self) -> bool {
        self.broken || self.killed || self.core.is_closed()
    }

    /// Notes that the application has set this peer's protocols.
    pub(crate) fn set_prepared(&mut self) {
        self.prepared = true;
    }

    /// Applies the general list of served protocols, unless the application has set this peer's.
    pub(crate) fn serve(&mut self, protocols: impl FnOnce() -> ProtocolSet) {
        if !self.prepared
            && let Ok(core) = self.core()
        {
            core.serve(protocols());
        }
    }

    /// The next inbound stream for the application.
    pub(crate) fn next_inbound(&mut self) -> Option<StreamId> {
        self.inbound.pop_front()
    }

    pub(crate) fn stream_state(&mut self, id: StreamId) -> &mut StreamState {
        self.streams.entry(id).or_default()
    }

    pub(crate) fn forget_stream(&mut self, id: StreamId) {
        self.streams.remove(&id);
    }

    /// Sets the waker of the task, which is woken when there is work for it.
    pub(crate) fn set_task(&mut self, waker: &Waker) {
        set_waker(&mut self.task, waker);
    }

    /// Passes the time to the core if one of its timers is due.
    pub(crate) fn expire(&mut self, now: Instant) {
        if let Ok(core) = self.core()
            && core.poll_timeout().is_some_and(|deadline| deadline <= now)
        {
            core.handle_timeout(now);
        }
    }

    /// Records how much output the core had, and whether the sender will check again.
    pub(crate) fn filled(&mut self, length: usize) -> Filled {
        let (rest, shut_down) =
            self.core().map_or((false, false), |core| (core.wants_transmit(), core.wants_shutdown()));
        // The first ping may be in this output, and its answer has a deadline.
        let filled = Filled::new(length, rest, shut_down, self.concerns_task());
        self.active = !filled.is_last();
        filled
    }

    pub(crate) fn set_unsent(&mut self, unsent: bool) {
        self.unsent = unsent;
    }

    /// Whether the task has output to send. If not, handles wake it when there is some.
    pub(crate) fn has_output(&mut self) -> bool {
        let unsent = self.unsent;
        self.active = unsent || self.core().is_ok_and(|core| core.wants_transmit() || core.wants_shutdown());
        self.active
    }

    /// Prepares the task to sleep until there is input or `task` is woken. Moves unneeded buffers of the core to
    /// `spares`.
    pub(crate) fn settle(&mut self, now: Instant, task: &Waker, spares: Option<&mut SpareBlocks>) -> Settled {
        self.set_task(task);
        if let (Some(spares), Ok(core)) = (spares, self.core()) {
            core.reclaim_spare_blocks(spares);
        }
        // A running timer is never postponed. Each short stream has a deadline that ends with it, and moving the timer
        // back and forth for each costs more than one early wake-up: in tokio, a system call and a thread switch.
        let running = self.armed.filter(|armed| now < *armed);
        let needed = if self.broken { None } else { self.core.poll_timeout() };
        self.armed = running.into_iter().chain(needed).min();
        Settled { deadline: self.armed, is_idle: self.core().is_ok_and(|core| core.is_idle()) }
    }

    pub(crate) fn wake_to_transmit(&mut self, woken: &mut Woken) {
        if !self.active && !self.broken && self.core.wants_transmit() {
            self.active = true;
            woken.extend(self.task.clone());
        }
    }

    /// Called after a handle has transmitted. The task takes over what the handle could not do, and any new work.
    pub(crate) fn flushed(&mut self, needs_task: bool, woken: &mut Woken) {
        self.active = needs_task;
        #[cfg(not(septa_mutant = "wake-up-lost"))]
        if needs_task {
            woken.extend(self.task.clone());
        }
        self.wake_to_transmit(woken);
    }

    pub(crate) fn wake_for_command(&mut self, woken: &mut Woken) {
        if self.concerns_task() {
            woken.extend(self.task.clone());
        }
    }

    /// Whether the task must end, or set its timer to an earlier time.
    fn concerns_task(&self) -> bool {
        let earlier = |deadline: Instant| self.armed.is_none_or(|armed| deadline < armed);
        self.is_done() || self.core.wants_shutdown() || self.core.poll_timeout().is_some_and(earlier)
    }
}

impl StreamState {
    pub(crate) fn wait_to_read(&mut self, waker: &Waker) {
        set_waker(&mut self.reader, waker);
    }

    pub(crate) fn wait_to_write(&mut self, waker: &Waker) {
        set_waker(&mut self.writer, waker);
    }

    pub(crate) fn wait_for_protocol(&mut self, waker: &Waker) {
        set_waker(&mut self.negotiator, waker);
    }

    pub(crate) fn refused(&self) -> Option<RefuseReason> {
        self.refused.clone()
    }

    pub(super) fn wake_all(&mut self, woken: &mut Woken) {
        woken.extend([self.reader.take(), self.writer.take(), self.negotiator.take()].into_iter().flatten());
    }
}

fn set_waker(slot: &mut Option<Waker>, waker: &Waker) {
    match slot {
        Some(present) => present.clone_from(waker),
        None => *slot = Some(waker.clone()),
    }
}
