//! The messages queued for one peer.

use std::{
    collections::BTreeMap,
    sync::{Arc, Mutex, MutexGuard, PoisonError},
    task::{Context, Waker},
    time::Duration,
};

use septa_core::{
    ConnectionId, Instant, PeerId,
    channel::{Config, DropReason, Outbox, OutboxStats, Payload, Pushed, Ticket},
};

use super::{ChannelShared, sending};
use crate::waiters::{Waiters, Woken};

/// How long after a reset another stream of the peer counts as opened at the same time.
///
/// Such a stream was on its way already, and is accepted as soon as the runtime polls the task.
const CROSSING: Duration = Duration::from_secs(1);

/// The queue for one peer, the senders that wait for room in it, and the task that sends its messages.
pub(super) struct Outgoing {
    pub(super) peer: PeerId,
    state: Mutex<State>,
}

pub(super) struct State {
    pub(super) outbox: Outbox,
    /// Senders that wait with a message.
    pub(super) senders: BTreeMap<Ticket, Waker>,
    /// Callers that wait until there is room.
    pub(super) ready: Waiters,
    task: Option<Waker>,
    /// Whether the task was spawned. It is spawned with the first message: without one it would end at once.
    started: bool,
    /// The task has sent every message, and is to be woken by the next.
    pub(super) is_idle: bool,
    pub(super) has_stream: bool,
    /// The peer has opened a stream of the channel since this end last tried to.
    pub(super) has_inbound: bool,
    /// A whole message was written to the stream.
    pub(super) is_used: bool,
    /// When and on which connection the peer last reset a stream unread.
    ///
    /// This end had sent messages on that stream and received none.
    unread: Option<(ConnectionId, Instant)>,
    /// The channel was closed.
    pub(super) closed: bool,
    /// The task has ended, and the queue was removed from the channel.
    pub(super) gone: Option<Gone>,
}

/// Why the task that sends to a peer ended.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) enum Gone {
    /// There was nothing left to send. A sender that still holds this queue must look up the current one.
    Done,
    /// The peer was not connected for too long. Its queued messages were dropped.
    GivenUp,
}

impl Outgoing {
    pub(super) fn new(peer: PeerId, config: &Config) -> Self {
        let state = State {
            outbox: Outbox::new(config),
            senders: BTreeMap::new(),
            ready: Waiters::default(),
            task: None,
            started: false,
            is_idle: false,
            has_stream: false,
            has_inbound: false,
            is_used: false,
            unread: None,
            closed: false,
            gone: None,
        };
        Self { peer, state: Mutex::new(state) }
    }

    /// Runs `f` on the state, then wakes the tasks concerned.
    pub(super) fn with<T>(&self, f: impl FnOnce(&mut State) -> T) -> T {
        let mut woken = Woken::default();
        let mut state = self.lock();
        let result = f(&mut state);
        state.settle(&mut woken);
        drop(state);
        woken.wake();
        result
    }

    /// Queues a message without waiting for the lock or for room. Returns the task if the caller must wake it.
    ///
    /// A push makes no room, so no sender needs waking. A queue that is [gone](State::gone) refuses the message.
    #[inline]
    pub(super) fn push_now(&self, message: Payload<'_>) -> Option<(Pushed, Option<Waker>)> {
        let mut state = self.state.try_lock().ok().filter(|state| state.started)?;
        let pushed = state.outbox.push(message).ok()?;
        Some((pushed, state.take_idle_task()))
    }

    /// Spawns the task that sends.
    pub(super) fn start(self: &Arc<Self>, channel: &Arc<ChannelShared>) {
        channel.node.spawn("channel to a peer", sending::run(channel.clone(), self.clone()));
    }

    pub(super) fn stats(&self) -> OutboxStats {
        self.lock().outbox.stats()
    }

    pub(super) fn close(&self, woken: &mut Woken) {
        let mut state = self.lock();
        if state.has_stream {
            state.outbox.finish();
            state.end(woken);
        } else {
            state.drop_all(DropReason::Closed, woken);
        }
    }

    /// Ends the task if there is nothing to send. False if there is.
    pub(super) fn retire(&self, woken: &mut Woken) -> bool {
        let mut state = self.lock();
        let is_over = state.is_over();
        if is_over && state.gone.is_none() {
            state.gone = Some(Gone::Done);
            state.drop_all(DropReason::Closed, woken);
        }
        is_over
    }

    /// Ends the task in any case, and drops the queued messages.
    pub(super) fn give_up(&self, why: DropReason, woken: &mut Woken) {
        let mut state = self.lock();
        if state.gone.is_none() {
            state.gone = Some(Gone::GivenUp);
            state.drop_all(why, woken);
        }
    }

    /// Wakes the task to check for changes.
    pub(super) fn wake_task(&self) {
        let waker = self.lock().task.take();
        waker.into_iter().for_each(Waker::wake);
    }

    /// Notes that the peer has opened a stream of the channel. This ends the pause before the next attempt.
    pub(super) fn note_inbound(&self) {
        let task = {
            let mut state = self.lock();
            state.has_inbound = true;
            state.task.take()
        };
        task.into_iter().for_each(Waker::wake);
    }

    /// Notes that the peer reset a stream on which this end had sent messages and received none.
    pub(super) fn note_unread(&self, connection: ConnectionId, now: Instant) {
        self.lock().unread = Some((connection, now));
    }

    /// Whether the peer reset such a stream just now, because both ends had opened one at once. Clears the note.
    pub(super) fn take_unread(&self, connection: ConnectionId, now: Instant) -> bool {
        let unread = self.lock().unread.take_if(|(on, _)| *on == connection);
        unread.is_some_and(|(_, at)| now.saturating_duration_since(at) <= CROSSING)
    }

    fn lock(&self) -> MutexGuard<'_, State> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl State {
    /// True on the first call: the caller must spawn the task.
    pub(super) fn must_start(&mut self) -> bool {
        !std::mem::replace(&mut self.started, true)
    }

    /// Stops accepting messages for this peer, and wakes every task that waits.
    fn end(&mut self, woken: &mut Woken) {
        self.closed = true;
        woken.extend(self.task.take());
        woken.extend(std::mem::take(&mut self.senders).into_values());
        self.ready.wake_into(woken);
    }

    fn drop_all(&mut self, why: DropReason, woken: &mut Woken) {
        self.outbox.close(why);
        self.end(woken);
    }

    /// Wakes the next sender in turn and the callers that wait for room. Wakes the task if it has something to send.
    fn settle(&mut self, woken: &mut Woken) {
        while let Some(ticket) = self.outbox.next_to_wake() {
            woken.extend(self.senders.remove(&ticket));
        }
        if self.outbox.is_ready() {
            self.ready.wake_into(woken);
        }
        woken.extend(self.take_idle_task());
    }

    /// Returns the task if it is idle and has something to send.
    #[inline]
    fn take_idle_task(&mut self) -> Option<Waker> {
        if !(self.is_idle && self.outbox.wants_transmit()) {
            return None;
        }
        self.is_idle = false;
        self.task.take()
    }

    /// True if the channel is closed. If not, the task is woken when it is.
    pub(super) fn wait_closed(&mut self, cx: &Context<'_>) -> bool {
        self.task = Some(cx.waker().clone());
        self.closed
    }

    /// Puts the task to sleep until the stream accepts more data. If `is_idle`, until a message is queued.
    pub(super) fn sleep(&mut self, cx: &Context<'_>, is_idle: bool) {
        self.is_idle = is_idle;
        self.task = Some(cx.waker().clone());
    }

    pub(super) fn is_over(&self) -> bool {
        let stats = self.outbox.stats();
        self.closed || (stats.messages == 0 && stats.waiting == 0)
    }
}
