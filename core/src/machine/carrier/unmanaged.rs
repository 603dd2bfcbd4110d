//! The form of channels and requests, which open and read their streams themselves.
//!
//! Such a machine hears only that a peer may have changed, so it keeps nothing for peers that it does not talk to.

use alloc::boxed::Box;
use core::time::Duration;

use super::{
    Carrier,
    admission::{Admission, Verdict},
    form::{Context, Form, Input, OPEN_RETRY},
    schedule::Deadlines,
};
use crate::{
    ConnectionId, FormatError, Instant, PeerId, ProtocolId,
    collections::OrdMap,
    connection::Priority,
    heap::Scale,
    machine::{InboundLimits, Protocol, Status, Transport},
    node::{Event, MessageCounts, Undelivered},
    stream_id::StreamId,
};

/// How long a machine waits at a connection's `max_streams` before it reports that.
pub(crate) const LONG_STREAM_WAIT: Duration = Duration::from_secs(10);
/// How often a peer with several connections is checked. One can take over without an event.
const DUPLICATE_RECHECK: Duration = Duration::from_millis(500);
/// How often a peer is checked whose connection takes no more streams, until the node knows that, too.
const TAKEOVER_RECHECK: Duration = Duration::from_millis(10);
/// Maximum number of peers whose bad messages are remembered. Beyond it, those with the lowest ids can be reported
/// again. Stops many peers from filling memory.
const MAX_REPORTED: usize = 4096;

/// A machine that manages its streams. Its [deadline](Protocol::poll_timeout) is in the past while it needs a round.
pub(crate) trait Unmanaged: Protocol {
    fn handle_accepted(&mut self, io: &mut Io<'_>, peer: PeerId, stream: StreamId);

    /// Schedules a turn for a stream. False if the stream is not known.
    fn handle_ready(&mut self, stream: StreamId) -> bool;

    /// Notes that the connection for new streams to a peer may have changed; with `None`, that of any peer.
    fn handle_change(&mut self, peer: Option<PeerId>);

    /// Passes an event about a peer to its [`Redial`](super::Redial). [`handle_change`](Self::handle_change) follows.
    fn handle_node_event(&mut self, peer: PeerId, event: &Event);

    /// Whether [`poll_event`](Protocol::poll_event) has an event.
    fn has_event(&self) -> bool;

    /// See [`Carrier::drain`].
    fn drain(&mut self) {}

    /// See [`Carrier::work`].
    fn work(&self) -> Option<usize> {
        None
    }

    /// Gives each stream that is ready one turn, and handles deadlines.
    fn drive(&mut self, io: &mut Io<'_>);

    /// Closes the machine. Later rounds still send what is queued.
    fn close(&mut self);

    /// Measures what a closed machine has yet to deliver. A shutdown waits until it is 0, and takes a fall for progress.
    fn backlog(&self) -> usize;

    /// Whether the machine holds data of the application that a stop would lose. It need not be closed.
    fn has_undelivered(&self) -> bool {
        self.backlog() > 0
    }

    /// Gives up all streams of a closed machine.
    fn release_all(&mut self, io: &mut Io<'_>);

    /// Lowers the limits before the first round, and returns the most heap that the machine can then use, in bytes.
    fn bound_heap(&mut self, scale: Scale) -> usize;

    #[cfg(feature = "fuzzer")]
    fn has_length_prefix(&self) -> bool {
        true
    }
}

/// The node, for one round of an [`Unmanaged`] machine.
pub(crate) struct Io<'a> {
    pub(crate) now: Instant,
    pub(crate) transport: &'a mut dyn Transport,
    form: &'a mut Forwarder,
    admission: &'a mut Option<Box<Admission>>,
}

impl Io<'_> {
    /// Returns the connection for new streams to a peer. [`Unmanaged::handle_change`] follows when that may change.
    pub(crate) fn connection_to(&mut self, peer: PeerId) -> Option<ConnectionId> {
        let Status::Established { connection, has_duplicate } = self.transport.status(&peer) else { return None };
        if !self.transport.usability(connection).takes_streams {
            self.recheck(peer, TAKEOVER_RECHECK);
            return None;
        }
        if has_duplicate {
            self.recheck(peer, DUPLICATE_RECHECK);
        }
        Some(connection)
    }

    /// Works like [`connection_to`](Self::connection_to), but returns only a connection other than `current`.
    ///
    /// `current` can take streams for seconds more. If the peer has the larger id, the node waits for it to retire the
    /// duplicate, which a restarted peer never does.
    pub(crate) fn successor(&mut self, peer: PeerId, current: ConnectionId) -> Option<ConnectionId> {
        self.connection_to(peer).filter(|preferred| *preferred != current)
    }

    /// Tells the node that a call has waited for a peer in vain, unless the peer has connected since.
    pub(crate) fn stop_waiting_if_absent(&mut self, peer: PeerId) {
        if !matches!(self.transport.status(&peer), Status::Established { .. }) {
            self.transport.stop_waiting_for(&peer);
        }
    }

    /// Opens a stream. After `None`, [`Unmanaged::handle_change`] follows when it is worth another attempt.
    pub(crate) fn open(
        &mut self,
        (peer, connection): (PeerId, ConnectionId),
        protocols: &[ProtocolId],
        priority: Priority,
    ) -> Option<StreamId> {
        let Some(stream) = self.transport.open_stream(self.now, connection, protocols) else {
            // For a transport that does not report the end of the stream limit.
            self.recheck(peer, OPEN_RETRY);
            return None;
        };
        self.transport.set_priority(stream, priority);
        Some(stream)
    }

    /// Adds messages of a stream to the totals of its peer.
    pub(crate) fn count_messages(&mut self, peer: &PeerId, stream: StreamId, messages: MessageCounts) {
        if messages != MessageCounts::default() {
            self.transport.count_messages(peer, stream.connection, messages);
        }
    }

    /// Decides on a request of a peer, by limits that are [resolved](InboundLimits::resolve).
    pub(crate) fn admit(&mut self, limits: InboundLimits, peer: PeerId) -> Verdict {
        self.admission.get_or_insert_default().admit(self.now, limits, peer, |it| self.transport.grant(self.now, it))
    }

    /// Works like [`admit`](Self::admit) for a request with a stream of its own. `None` if that was deferred.
    pub(crate) fn admit_stream(&mut self, limits: InboundLimits, peer: PeerId, stream: StreamId) -> Option<Verdict> {
        let admission = self.admission.get_or_insert_default();
        admission.admit_or_wait(self.now, limits, peer, self.transport, &|transport| transport.defer(stream))
    }

    /// Reports a message that was longer than `max_len` bytes, once for each connection of a peer. Stops a peer that
    /// sends only such messages from filling the event queues.
    pub(crate) fn report_too_long(
        &mut self,
        (peer, connection): (PeerId, ConnectionId),
        protocol: &ProtocolId,
        max_len: usize,
    ) {
        if self.form.too_long.insert(peer, connection, self.form.max_reported) {
            crate::log!(DEBUG, "message too long", peer = peer, protocol = protocol, max_len = max_len);
            self.transport.report(Event::MessageTooLong { peer, connection, protocol: protocol.clone(), max_len });
        }
    }

    /// Reports a message that does not have the expected type, also once for each connection of a peer.
    pub(crate) fn report_undecodable(
        &mut self,
        (peer, connection): (PeerId, ConnectionId),
        protocol: &ProtocolId,
        error: FormatError,
    ) {
        if self.form.undecodable.insert(peer, connection, self.form.max_reported) {
            crate::log!(DEBUG, "undecodable message", peer = peer, protocol = protocol);
            self.transport.report(Event::Undecodable { peer, protocol: protocol.clone(), error });
        }
    }

    /// Also reports the later messages of a connection, up to [`MAX_REPEATS`] a minute.
    pub(crate) fn report_each_undecodable(
        &mut self,
        from: (PeerId, ConnectionId),
        protocol: &ProtocolId,
        error: FormatError,
    ) {
        let Repeats { until, count } = &mut self.form.repeats;
        if until.is_none_or(|until| until <= self.now) {
            *until = Some(self.now.saturating_add(core::time::Duration::from_secs(60)));
            *count = 0;
        }
        if *count < MAX_REPEATS {
            *count = count.saturating_add(1);
            self.form.undecodable.0.remove(&from.0);
        }
        self.report_undecodable(from, protocol, error);
    }

    /// Tells the application of messages that may not have arrived.
    pub(crate) fn report_undelivered(&mut self, report: Undelivered) {
        crate::log!(WARN, "undelivered", report = report);
        self.transport.report(Event::Undelivered(report));
    }

    fn recheck(&mut self, peer: PeerId, delay: Duration) {
        self.form.rechecks.set(peer, self.now.saturating_add(delay));
    }
}

/// Passes the input of a carrier on to the machine.
#[derive(Default)]
struct Forwarder {
    rechecks: Deadlines<PeerId>,
    too_long: Reported,
    undecodable: Reported,
    repeats: Repeats,
    /// Replaces [`MAX_REPORTED`] on a host with a bounded heap.
    max_reported: Option<usize>,
}

/// Undecodable messages of a channel that are reported in a minute. Stops a peer from filling the event queues.
const MAX_REPEATS: u8 = 64;

/// Counts the reports of the current minute.
#[derive(Default)]
struct Repeats {
    until: Option<Instant>,
    count: u8,
}

/// For each peer, the latest connection on which one kind of bad message was reported.
#[derive(Default)]
struct Reported(OrdMap<PeerId, ConnectionId>);

impl Reported {
    /// Returns whether the connection is new.
    fn insert(&mut self, peer: PeerId, connection: ConnectionId, max: Option<usize>) -> bool {
        if self.0.len() >= max.unwrap_or(MAX_REPORTED) && !self.0.contains_key(&peer) {
            self.0.pop_first();
        }
        self.0.insert(peer, connection) != Some(connection)
    }
}

impl<M: Unmanaged> Form<M> for Forwarder {
    fn tracks_peers(&self) -> bool {
        false
    }

    fn handle(&mut self, cx: &mut Context<'_, M::Event>, machine: &mut M, input: Input) {
        let io = &mut Io { now: cx.now, transport: cx.transport, form: self, admission: &mut cx.shared.admission };
        match input {
            Input::Accepted(peer, stream) => machine.handle_accepted(io, peer, stream),
            Input::Changed(peer) => machine.handle_change(peer),
            Input::Stop => {
                machine.close();
                machine.drive(io);
                machine.release_all(io);
            }
            Input::Connected(..) | Input::Left(..) | Input::Arrived(_) | Input::Disconnected(_) | Input::Absent(_) => {}
        }
    }

    fn handle_ready(&mut self, machine: &mut M, stream: StreamId) -> bool {
        machine.handle_ready(stream)
    }

    fn drive(&mut self, cx: &mut Context<'_, M::Event>, machine: &mut M) {
        while let Some(peer) = self.rechecks.pop_due(cx.now) {
            machine.handle_change(Some(peer));
        }
        if cx.shared.closed_at.is_some() {
            machine.drain();
            machine.close();
        }
        machine.drive(&mut Io {
            now: cx.now,
            transport: cx.transport,
            form: self,
            admission: &mut cx.shared.admission,
        });
    }

    fn handle_node_event(&mut self, machine: &mut M, event: &Event) {
        if let Event::DialFailed { peer, .. } | Event::Opened { peer, .. } | Event::Closed { peer: Some(peer), .. } =
            event
        {
            machine.handle_node_event(*peer, event);
        }
    }

    fn has_new_event(&self, machine: &M) -> Option<bool> {
        Some(machine.has_event())
    }

    fn drain(&mut self, machine: &mut M) {
        machine.drain();
    }

    fn work(&self, machine: &M) -> Option<usize> {
        machine.work()
    }

    fn bound_heap(&mut self, machine: &mut M, scale: Scale) -> Option<usize> {
        self.max_reported = Some(scale.times(2));
        Some(machine.bound_heap(scale))
    }

    fn backlog(&self, machine: &M) -> usize {
        machine.backlog()
    }

    fn has_undelivered(&self, machine: &M) -> bool {
        machine.has_undelivered()
    }

    fn poll_timeout(&self) -> Option<Instant> {
        self.rechecks.next()
    }

    #[cfg(feature = "fuzzer")]
    fn has_length_prefix(&self, machine: &M) -> bool {
        machine.has_length_prefix()
    }
}

/// The form of channels and requests, for [`Runnable`](super::Runnable).
#[derive(Debug)]
pub enum AsUnmanaged {}

impl<M: Protocol> Carrier<M> {
    pub(crate) fn unmanaged(machine: M) -> Self
    where
        M: Unmanaged,
    {
        Self::with_form(machine, Box::<Forwarder>::default())
    }
}
