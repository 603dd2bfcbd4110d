//! Runs a machine on real streams. Hosts and the async driver share all of this policy.

mod admission;
mod conversation;
mod delivery;
mod demand;
mod dialogues;
mod ending;
mod exchanges;
mod form;
mod inbound;
mod kept;
mod lane;
mod lanes;
mod peers;
mod redial;
mod route;
mod schedule;
mod served;
mod unmanaged;
mod waiting;

use alloc::{boxed::Box, collections::VecDeque, vec::Vec};
use core::{fmt, mem};

use crate::{
    ConnectionId, Instant, PeerId,
    collections::{OrdMap, OrdSet},
    connection::Tracking,
    heap::{self, Scale},
    machine::{Buffers, Dialogue, Exchange, Handover, Machine, Protocol, Transport},
    metrics::Metrics,
    node,
    stream_id::StreamId,
    time::earlier,
};
pub(crate) use admission::{Excess, Verdict};
pub(crate) use delivery::{Hold, report_loss};
use ending::Ending;
use form::{Context, Form, Input, Shared};
use peers::Peers;
pub(crate) use redial::Redial;
pub use redial::Unreached;
pub(crate) use route::{Obstacle, Route};
pub(crate) use schedule::{Deadlines, UniqueQueue};
pub(crate) use served::Served;
pub use unmanaged::AsUnmanaged;
pub(crate) use unmanaged::{Io, LONG_STREAM_WAIT, Unmanaged};
pub(crate) use waiting::{Decision, Defaults, Setback, Waiter};

/// Maximum number of buffers of bulk responses that are kept for reuse.
const MAX_BUFFERS: usize = 64;

/// Maximum number of events that wait for the application on a host with a bounded heap.
const MAX_BOUNDED_EVENTS: usize = 4;

/// Maximum number of rounds before a stop. Each writes one batch to each peer.
const LAST_ROUNDS: usize = 64;

/// Runs a machine of any form: opens its streams, frames its messages and carries out its commands.
///
/// [`Host::run`](crate::Host::run) does the following for you. To do it by hand, as for a machine that is not `Send` and
/// `Sync`, first [serve](crate::Host::serve) the machine's [protocols](Protocol::served). Then, in each round of the loop:
///
/// 1. Pass all events of the host to [`handle`](Self::handle).
/// 2. Use the [machine](Self::machine_mut), and take its [events](Self::poll_event).
/// 3. Call [`drive`](Self::drive). If it returns true, begin another round without sleeping.
/// 4. Sleep no longer than until [`poll_timeout`](Self::poll_timeout).
///
/// A shutdown of the host waits only for the machines of `Host::run`. The other `handle_*` methods are for owners of another [`Transport`].
#[doc(alias = "ConnectionHandler")]
pub struct Carrier<M: Protocol> {
    machine: M,
    form: Box<dyn Form<M>>,
    peers: Peers,
    shared: Shared<M::Event>,
    /// Streams that peers have opened since the last round.
    accepted: OrdMap<StreamId, PeerId>,
    /// Connections of which [`handle_connection`](Self::handle_connection) was told since the last round.
    connections: OrdSet<ConnectionId>,
    is_closing: bool,
    ending: Ending,
    /// The node's count of bans when the machine last dropped their input.
    known_bans: u64,
}

impl<M: Protocol> Carrier<M> {
    /// Creates a carrier. Its first round finds the peers that are already connected.
    pub fn new<F>(machine: M) -> Self
    where
        M: Runnable<F>,
    {
        machine.into_carrier()
    }

    fn with_form(machine: M, form: Box<dyn Form<M>>) -> Self {
        let buffers = Buffers::new(MAX_BUFFERS);
        let shared = Shared {
            buffers,
            limits: machine.limits(),
            connected: OrdMap::new(),
            events: VecDeque::new(),
            handovers: VecDeque::new(),
            dials: Vec::new(),
            endless_poll: None,
            admission: None,
            closed_at: None,
            first_overtime: None,
            expects_peer: false,
            is_draining: false,
            is_stopped: false,
        };
        Self {
            machine,
            form,
            peers: Peers::default(),
            shared,
            accepted: OrdMap::new(),
            connections: OrdSet::new(),
            is_closing: false,
            ending: Ending::default(),
            // Differs from every count, so that the machine also learns of the bans that the node has restored.
            known_bans: u64::MAX,
        }
    }

    /// Lowers the limits of a channel or of requests, and returns the most heap that they can then use. 0 for others.
    pub(crate) fn bound_heap(&mut self, scale: Scale) -> usize {
        let Some(cost) = self.form.bound_heap(&mut self.machine, scale) else { return 0 };
        self.shared.limits.max_events = MAX_BOUNDED_EVENTS;
        heap::sum(&[(1, cost), (1, size_of::<Self>()), (MAX_BOUNDED_EVENTS, size_of::<M::Event>())])
    }

    /// The machine.
    pub fn machine(&self) -> &M {
        &self.machine
    }

    /// The machine, for its commands. Call [`drive`](Self::drive) afterwards.
    pub fn machine_mut(&mut self) -> &mut M {
        &mut self.machine
    }

    /// Handles an event of the node. Only those about states, connections, paths, dials and sleep matter.
    pub fn handle_node_event(&mut self, event: &node::Event) {
        self.peers.handle_event(event);
        self.form.handle_node_event(&mut self.machine, event);
        self.machine.note_node_event(event);
    }

    /// Drops the input of the peers that were banned since the last call. A round is due if there are any.
    #[doc(hidden)]
    #[inline]
    pub fn drop_banned(&mut self, node: &node::Node) {
        if mem::replace(&mut self.known_bans, node.ban_count()) != node.ban_count() {
            self.form.drop_banned(node);
            self.machine.drop_banned(node);
        }
    }

    /// Notes that a peer has sent new identify information, or has refused to.
    pub fn handle_identified(&mut self, peer: PeerId) {
        self.peers.handle_change(peer);
    }

    /// Notes that a connection may take streams again, or no longer.
    pub fn handle_connection(&mut self, connection: ConnectionId) {
        if !self.form.tracks_peers() {
            self.connections.insert(connection);
        }
    }

    /// Takes over a stream that a peer has opened for a protocol of the machine.
    pub fn handle_accepted(&mut self, peer: PeerId, stream: StreamId) {
        // A stream can overtake the event about its connection.
        if self.shared.connected.get(&peer).is_none_or(|known| known.connection != stream.connection) {
            self.peers.handle_change(peer);
        }
        self.accepted.insert(stream, peer);
    }

    /// Notes that a stream may be able to continue. False if it does not belong to the machine.
    pub fn handle_ready(&mut self, stream: StreamId) -> bool {
        self.form.handle_ready(&mut self.machine, stream) || self.accepted.contains_key(&stream)
    }

    /// Runs one round: handles deadlines, peers and commands, and gives each stream one turn.
    ///
    /// Returns true if anything has happened. Then another round is needed, but other work can go first.
    #[must_use]
    pub fn drive(&mut self, now: Instant, transport: &mut dyn Transport) -> bool {
        let Self { machine, form, peers, shared, accepted, connections, is_closing, ending, .. } = self;
        if let Some(admission) = &mut shared.admission {
            admission.measure_lag(now);
        }

        let cx = &mut Context { now, transport, shared, has_worked: !accepted.is_empty() };
        if cx.shared.is_stopped {
            accepted.clear();
            cx.collect_events(machine);
            return cx.has_worked;
        }

        // Channels, requests and the opener know the peers of their calls, and name those in reports of their own.
        ending.update(cx, machine, form.tracks_peers());
        if *is_closing || ending.knows_shutdown() {
            cx.shared.closed_at.get_or_insert(now);
        }

        while let Some((stream, peer)) = accepted.pop_first() {
            cx.transport.set_tracking(stream, Tracking::Reported);
            form.handle(cx, machine, Input::Accepted(peer, stream));
        }
        while let Some(connection) = connections.pop_first() {
            if let Some(to) = cx.transport.arrival(connection) {
                peers.handle_change(to.id);
            }
        }

        peers.update(cx, machine, &mut **form);
        form.drive(cx, machine);
        peers.run_commands(cx, machine);

        // After the input, so that a late round does not time out a peer whose message has arrived. After the
        // commands, so that messages leave before a `Disconnect` of the same call.
        if machine.poll_timeout().is_some_and(|deadline| deadline <= now) {
            machine.handle_timeout(now);
            cx.has_worked = true;
        }
        cx.collect_events(machine);
        cx.has_worked
    }

    /// Returns the machine's next event.
    pub fn poll_event(&mut self) -> Option<M::Event> {
        self.shared.events.pop_front()
    }

    /// Returns the next stream that a [`Dialogue`] has handed over. Read it at once: data may already be waiting.
    pub fn poll_handover(&mut self) -> Option<Handover<StreamId>> {
        self.shared.handovers.pop_front()
    }

    /// Whether an event waits for the application.
    pub(crate) fn has_event(&self) -> bool {
        !self.shared.events.is_empty()
    }

    /// Whether a stream waits for the application.
    pub(crate) fn has_handover(&self) -> bool {
        !self.shared.handovers.is_empty()
    }

    /// Whether a round would collect an event. `None` if the machine can also need a round before its deadline otherwise.
    pub(crate) fn has_new_event(&self) -> Option<bool> {
        Some(self.form.has_new_event(&self.machine)? && !self.is_full())
    }

    /// Whether [`max_events`](super::Limits::max_events) is reached. Input resumes in the round after one is taken.
    pub fn is_full(&self) -> bool {
        self.shared.is_full()
    }

    /// The earliest instant at which [`drive`](Self::drive) has something to do without further input.
    pub fn poll_timeout(&self) -> Option<Instant> {
        if self.shared.is_stopped {
            return None;
        }
        if self.is_closing && self.shared.closed_at.is_none() {
            return Some(Instant::EPOCH);
        }
        let deadline =
            earlier(self.machine.poll_timeout(), earlier(self.peers.poll_timeout(), self.form.poll_timeout()));
        self.shared.admission.as_ref().map_or(deadline, |admission| earlier(deadline, admission.probe))
    }

    /// Adds the numbers of the machine, and those of its [limits](Protocol::inbound_limits).
    pub fn collect_metrics(&self, now: Instant, metrics: &mut Metrics) {
        self.machine.collect_metrics(now, metrics);
        let is_limited = self.machine.inbound_limits().resolve(self.machine.priority()).is_some();
        let Some(protocol) = self.machine.protocols().first().filter(|_| is_limited) else { return };
        let limited = self.shared.admission.as_ref().map(|admission| admission.limited.clone()).unwrap_or_default();
        for (reason, count) in limited.with(&["delayed", "peer_rate", "total_rate", "lag"]) {
            let help = "Inbound requests that were delayed, or refused for a rate or the lag of the event loop.";
            let labels = [("protocol", protocol.as_str()), ("reason", reason)];
            metrics.add("septa_requests_limited_total", help, &labels, count);
        }
    }

    /// Whether the streams have taken every message that a [`Machine`] has written, so that a stop loses none of them.
    pub fn is_flushed(&self) -> bool {
        self.form.is_flushed()
    }

    /// Makes the machine refuse new work for the application, because a shutdown has begun. A round is due.
    #[doc(hidden)]
    pub fn drain(&mut self) {
        self.form.drain(&mut self.machine);
        self.shared.is_draining = true;
    }

    /// Counts the requests that the application has taken and not answered. `None` for a machine without requests.
    #[doc(hidden)]
    pub fn work(&self) -> Option<usize> {
        self.form.work(&self.machine)
    }

    /// Counts the machine's [calls](Protocol::pending_calls) and its [accepted work](Protocol::pending_work).
    #[doc(hidden)]
    pub fn calls(&self) -> usize {
        if self.shared.is_stopped {
            return 0;
        }
        self.ending.calls(&self.machine).saturating_add(self.machine.pending_work())
    }

    /// Leaves it to the owner to wait for the application's calls in a shutdown, and to report those that are cut off.
    ///
    /// For an owner whose calls have steps outside the machine, or that also uses the machine for background work.
    pub fn ignore_calls(&mut self) {
        self.ending.ignores_calls = true;
    }

    /// Prepares for a stop, as a shutdown of the node does. It takes effect in the next round, which is due.
    #[doc(hidden)]
    pub fn close(&mut self) {
        self.is_closing = true;
    }

    /// Whether the carrier was closed, and has delivered or reported all that the machine had accepted.
    #[doc(hidden)]
    pub fn is_delivered(&self) -> bool {
        self.backlog() == 0
    }

    /// Measures what keeps the carrier from being [delivered](Self::is_delivered). It falls with progress.
    pub(crate) fn backlog(&self) -> usize {
        match self.shared.closed_at {
            _ if self.shared.is_stopped => 0,
            Some(_) => self.form.backlog(&self.machine).saturating_add(self.machine.pending_work()),
            None => usize::MAX,
        }
    }

    /// Whether the machine holds data of the application that a stop would lose. It need not be closed.
    pub(crate) fn has_undelivered(&self) -> bool {
        !self.shared.is_stopped && self.form.has_undelivered(&self.machine)
    }

    /// Writes what the streams take at once, then gives up all streams and [kept](super::Wish::Keep) peers.
    ///
    /// Open requests and dialogues fail, and the machine sees every peer disconnect. Messages that the streams of a
    /// [`Machine`] have taken are still sent, and the rest is [reported](node::Event::Undelivered). Later rounds only
    /// collect events.
    pub fn stop(&mut self, now: Instant, transport: &mut dyn Transport) {
        for _ in 0..LAST_ROUNDS {
            if !self.drive(now, transport) {
                break;
            }
        }
        if mem::replace(&mut self.shared.is_stopped, true) {
            return;
        }

        let cx = &mut Context { now, transport, shared: &mut self.shared, has_worked: false };
        self.ending.report_work(cx, &self.machine);
        self.form.handle(cx, &mut self.machine, Input::Stop);
        self.peers.stop(cx, &mut self.machine, &mut *self.form);
        cx.collect_events(&mut self.machine);
    }
}

/// For the fuzzer.
#[cfg(feature = "fuzzer")]
impl<M: Protocol> Carrier<M> {
    /// Whether a message follows its length. If not, it ends with its stream.
    pub(crate) fn has_length_prefix(&self) -> bool {
        self.form.has_length_prefix(&self.machine)
    }

    /// The `poll_*` method of the machine that had more results than a round takes, if one had.
    pub(crate) fn endless_poll(&self) -> Option<&'static str> {
        self.shared.endless_poll
    }
}

impl<M: Protocol> fmt::Debug for Carrier<M> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Carrier")
            .field("protocols", &self.machine.protocols())
            .field("peers", &self.shared.connected.len())
            .finish_non_exhaustive()
    }
}

/// Implemented for every [`Machine`], [`Exchange`] and [`Dialogue`]. The compiler infers the form `F`.
#[diagnostic::on_unimplemented(note = "implement `Protocol` and one of `Machine`, `Exchange` and `Dialogue`")]
pub trait Runnable<F>: Protocol + Sized {
    /// The same as [`Carrier::new`].
    fn into_carrier(self) -> Carrier<Self>;
}

/// The form of a [`Machine`], for [`Runnable`].
#[derive(Debug)]
pub enum AsMachine {}

/// The form of an [`Exchange`], for [`Runnable`].
#[derive(Debug)]
pub enum AsExchange {}

/// The form of a [`Dialogue`], for [`Runnable`].
#[derive(Debug)]
pub enum AsDialogue {}

impl<M: Machine> Runnable<AsMachine> for M {
    fn into_carrier(self) -> Carrier<Self> {
        Carrier::with_form(self, Box::new(lanes::Lanes::new()))
    }
}

impl<M: Exchange> Runnable<AsExchange> for M {
    fn into_carrier(self) -> Carrier<Self> {
        Carrier::with_form(self, Box::<exchanges::Exchanges>::default())
    }
}

impl<M: Dialogue> Runnable<AsDialogue> for M {
    fn into_carrier(self) -> Carrier<Self> {
        Carrier::with_form(self, Box::<dialogues::Dialogues>::default())
    }
}
