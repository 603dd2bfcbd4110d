//! The state of a connection that its lock guards.

use std::{
    collections::{BTreeMap, VecDeque},
    task::Waker,
};

use septa_core::{
    Connection as Core, Instant, PeerId, ProtocolSet,
    connection::{CloseReason, RefuseReason, StreamId},
    link::{ToConnection, ToNode},
    services::Services,
};

use super::{
    bulk_writers::{BulkWriters, Progress},
    schedule::{Demand, Schedule},
    services::Served,
};
use crate::{
    turns::Turns,
    waiters::{Waiters, Woken, set_waker},
};

/// The state that the connection's lock guards: the core, the tasks that wait for it, and pending work.
pub(crate) struct Inner {
    pub(super) core: Core,
    /// The core panicked, so its state cannot be trusted.
    pub(super) broken: bool,
    pub(super) schedule: Schedule,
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
    /// The node has forgotten the connection, and waits to hear that no stream is open.
    pub(crate) is_outlived: bool,
    killed: bool,
    pub(super) streams: BTreeMap<StreamId, StreamState>,
    /// Created by the first large write.
    pub(super) bulk_writers: Option<Box<BulkWriters<StreamId>>>,
    pub(super) inbound: VecDeque<StreamId>,
    /// Created on first use.
    pub(super) served: Option<Box<Served>>,
    /// The services were used since the last dispatch.
    pub(super) has_served: bool,
    /// Tasks that wait for a stream. Created on first use.
    pub(super) turns: Option<Turns<Line>>,
    /// Tasks that watch the stream limit.
    pub(crate) opening: Waiters,
    /// Tasks that wait for the connection to open, to be ready or to end, for a handshake message, or for a result of
    /// the services. These events are rare, so they share one list to keep idle connections small.
    pub(crate) phase: Waiters,
}

/// What the tasks of the application compete for.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Line {
    Accept,
    Open,
}

/// Notifications of a connection to its node, which fetches the messages.
#[derive(Default)]
pub(super) struct NodeCall {
    /// The node was called and has not fetched yet.
    pub(super) called: bool,
    /// The task of the connection has ended: the current messages are the last.
    pub(super) is_last: bool,
    /// The connection has opened since the last fetch.
    pub(super) has_opened: bool,
}

/// The state of a connection at the moment when its messages were fetched.
#[derive(Default)]
pub(crate) struct Fetched {
    /// The messages are the last, because the task has ended.
    pub(crate) is_last: bool,
    /// The connection is ready or closing, so no later message makes its peer more reachable.
    pub(crate) is_settled: bool,
    /// The messages tell that it has opened, and the application must begin its handshake.
    pub(crate) needs_handshake: bool,
}

/// The core as the schedule sees it.
pub(super) struct CoreView<'a> {
    /// `None` if it panicked.
    core: Option<&'a Core>,
    killed: bool,
    bulk_writers: Option<&'a BulkWriters<StreamId>>,
    served: Option<&'a Served>,
}

/// The futures that wait for one stream, and the result of its negotiation.
#[derive(Default)]
pub(crate) struct StreamState {
    pub(super) reader: Option<Waker>,
    pub(super) writer: Option<Waker>,
    negotiator: Option<Waker>,
    /// Waits for the start of a graceful close.
    pub(super) closer: Option<Waker>,
    /// The futures that wait for a reset. Boxed, because few streams have any.
    pub(super) watchers: Option<Box<Waiters>>,
    pub(super) refused: Option<RefuseReason>,
}

impl Inner {
    pub(super) fn new(core: Core, has_node: bool) -> Self {
        Self {
            core,
            broken: false,
            schedule: Schedule::new(),
            node: has_node.then(NodeCall::default),
            prepared: false,
            opened: false,
            giving_way: false,
            ending: false,
            over: false,
            is_outlived: false,
            killed: false,
            streams: BTreeMap::new(),
            bulk_writers: None,
            inbound: VecDeque::new(),
            served: None,
            has_served: false,
            turns: None,
            opening: Waiters::default(),
            phase: Waiters::default(),
        }
    }

    /// Handles a message from the node that the connection belongs to.
    pub(crate) fn handle_node(&mut self, now: Instant, message: ToConnection) {
        if let Ok(core) = self.core() {
            core.handle_node(now, message);
        }
    }

    /// Moves the messages for the node to `messages`. The node is called again when there are more.
    pub(crate) fn fetch(&mut self, messages: &mut Vec<ToNode>) -> Fetched {
        if let Ok(core) = self.core() {
            messages.extend(std::iter::from_fn(|| core.poll_node()));
        }
        let call = self.node.take();
        let is_last = call.as_ref().is_none_or(|call| call.is_last);
        self.node = (!is_last).then(NodeCall::default);
        let is_closing = is_last || self.reason().is_some() || (self.opened && !self.core.is_open());
        let is_settled = is_closing || self.core.is_ready();
        Fetched { is_last, is_settled, needs_handshake: !is_settled && call.is_some_and(|call| call.has_opened) }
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

    /// Reports an event to the schedule.
    pub(super) fn with_schedule<T>(&mut self, event: impl FnOnce(&mut Schedule, &CoreView<'_>) -> T) -> T {
        let core = (!self.broken).then_some(&self.core);
        let bulk_writers = self.bulk_writers.as_deref();
        let served = self.served.as_deref();
        event(&mut self.schedule, &CoreView { core, killed: self.killed, bulk_writers, served })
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

    /// Forgets a stream that is released, and ends the waits for its reset.
    pub(crate) fn forget_stream(&mut self, id: StreamId, woken: &mut Woken) {
        if let Some(mut watchers) = self.streams.remove(&id).and_then(|state| state.watchers) {
            watchers.wake_into(woken);
        }
        self.leave_bulk_writers(id);
    }

    /// Forgets who has read and written a stream that stays open.
    pub(crate) fn forget_wakers(&mut self, id: StreamId) {
        if let Some(watchers) = self.streams.remove(&id).and_then(|state| state.watchers) {
            self.stream_state(id).watchers = Some(watchers);
        }
        self.leave_bulk_writers(id);
    }

    pub(super) fn leave_bulk_writers(&mut self, id: StreamId) {
        if let Some(bulk_writers) = &mut self.bulk_writers {
            bulk_writers.leave(id);
        }
    }

    pub(super) fn progress(&self) -> Progress {
        Progress { framed: self.core.stats().bytes_sent, has_output: self.core.wants_transmit() }
    }

    /// Passes the time to the core, the services and the turns, if one of their timers is due.
    pub(crate) fn expire(&mut self, now: Instant) {
        if let Some(bulk_writers) = &mut self.bulk_writers {
            bulk_writers.handle_timeout(now);
        }
        if let Ok(core) = self.core()
            && core.poll_timeout().is_some_and(|deadline| deadline <= now)
        {
            core.handle_timeout(now);
        }
        if self.services().and_then(Services::poll_timeout).is_some_and(|deadline| deadline <= now)
            && let Ok((served, core)) = self.served()
        {
            served.core.handle_timeout(core, now);
        }
    }
}

impl Demand for CoreView<'_> {
    fn has_output(&self) -> bool {
        self.core.is_some_and(Core::wants_transmit)
    }

    fn wants_shutdown(&self) -> bool {
        self.core.is_some_and(Core::wants_shutdown)
    }

    fn is_done(&self) -> bool {
        self.killed || self.core.is_none_or(Core::is_closed)
    }

    fn deadline(&self) -> Option<Instant> {
        let others =
            [self.bulk_writers.and_then(BulkWriters::deadline), self.served.and_then(|it| it.core.poll_timeout())];
        others.into_iter().flatten().chain(self.core?.poll_timeout()).min()
    }
}

impl StreamState {
    /// Whether a task waits for the peer's first answer.
    pub(super) fn is_awaited(&self) -> bool {
        self.reader.is_some() || self.negotiator.is_some()
    }

    pub(crate) fn wait_to_read(&mut self, waker: &Waker) {
        set_waker(&mut self.reader, waker);
    }

    pub(crate) fn wait_to_write(&mut self, waker: &Waker) {
        set_waker(&mut self.writer, waker);
    }

    pub(crate) fn wait_for_protocol(&mut self, waker: &Waker) {
        set_waker(&mut self.negotiator, waker);
    }

    pub(crate) fn wait_for_close(&mut self, waker: &Waker) {
        set_waker(&mut self.closer, waker);
    }

    pub(crate) fn refused(&self) -> Option<RefuseReason> {
        self.refused.clone()
    }

    /// Wakes the writer, and those who wait for a reset.
    pub(super) fn wake_writers(&mut self, woken: &mut Woken) {
        woken.extend(self.writer.take());
        if let Some(watchers) = &mut self.watchers {
            watchers.wake_into(woken);
        }
    }

    pub(super) fn wake_all(&mut self, woken: &mut Woken) {
        woken.extend(self.reader.take());
        self.wake_writers(woken);
        woken.extend(self.negotiator.take());
    }
}
