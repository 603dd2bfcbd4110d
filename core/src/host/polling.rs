//! The outputs of a host. Every other call only queues its connection; here, the queued connections take turns.

use alloc::collections::VecDeque;

use super::{Action, Event, Host, Output, StreamId, Transmit, entry::Socket, traversal::Request};
use crate::{
    Instant, connection,
    link::ConnectionMessage,
    multiaddr::Transport,
    node,
    room::{self, GiveBack},
    time::earlier,
};

/// Capacity that the empty queue of connections keeps.
const KEPT_CAPACITY: usize = 64;

impl Host {
    /// Returns the next action, event or transmission. After any other call, call this until it returns `None`.
    ///
    /// The bytes of a [`Transmit`] are at the front of `out`. Sockets take turns, so none can hold up the others.
    /// [`TRANSMIT_BUFFER`](crate::connection::TRANSMIT_BUFFER) is a good length for `out`; with less than
    /// [`MIN_TRANSMIT`](crate::connection::MIN_TRANSMIT), nothing is sent. QUIC needs 1,452 bytes.
    #[must_use]
    // A loop has one call, which runs three times for each message. Inlined, it builds no `Output` in memory.
    #[inline(always)]
    #[doc(alias("poll_transmit", "poll_output"))]
    pub fn poll(&mut self, now: Instant, out: &mut [u8]) -> Option<Output> {
        self.advance(now);
        if self.machines.is_some() {
            return match &self.heap {
                Some(heap) => (heap.poll)(self, now, out),
                None => self.poll_with_machines(now, out),
            };
        }
        self.poll_parts(now, out).or_else(|| self.poll_idle())
    }

    /// Returns the next output of the node or a connection.
    #[inline(always)]
    pub(super) fn poll_parts(&mut self, now: Instant, out: &mut [u8]) -> Option<Output> {
        loop {
            if self.has_backlog
                && let Some(output) = self.poll_backlog(out)
            {
                return Some(output);
            }

            let index = self.queue.front().copied()?;
            let Some(entry) = self.slots.at(index) else {
                // It was forgotten while it was queued.
                self.queue.pop_front();
                continue;
            };

            // Events come first, so that the application's answers share a transmission.
            if entry.may_have_event() {
                if self.builtins.is_none() || !entry.connection.has_node() {
                    // The application looks the peer up in the node when it hears of an open connection.
                    if entry.connection.wants_node() && entry.connection.is_open() {
                        self.report_to_node(index);
                        continue;
                    }
                    if let Some(event) = entry.connection.poll_event() {
                        return Some(Output::Event(Event::Connection { connection: entry.id, event }));
                    }
                } else if entry.connection.wants_node() && entry.socket != Socket::Closed {
                    self.report_before_events(index);
                    continue;
                } else if entry.may_accept {
                    let Some(event) = self.accept(index) else { continue };
                    return Some(Output::Event(event));
                } else if let Some(event) = entry.connection.poll_event() {
                    // Nearly every event. Handled here, it needs no second lookup of the entry.
                    if let connection::Event::Readable { id } = event
                        && !entry.concerns_services(&event)
                    {
                        let stream = StreamId { connection: entry.id, stream: id };
                        return Some(Output::Event(Event::Readable { stream, tag: entry.connection.stream(id).tag() }));
                    }
                    let Some(event) = self.translate(index, event) else { continue };
                    return Some(Output::Event(event));
                }
            }

            if entry.socket == Socket::Ready
                && entry.connection.wants_transmit()
                && let Ok(len @ 1..) = entry.connection.poll_transmit(now, out)
            {
                entry.socket = Socket::Writing;
                if self.queue.len() > 1 {
                    self.queue.rotate_left(1);
                }
                return Some(Output::Transmit(Transmit { id: entry.id, tag: entry.tag, len }));
            }

            if entry.is_quic {
                if let Some(datagrams) = entry.connection.poll_datagrams(now, out) {
                    self.queue.rotate_left(1);
                    return Some(Output::Action(Action::SendDatagrams(datagrams)));
                }
                // Passing data to QUIC has made room for writers.
                if entry.may_have_event() {
                    continue;
                }
            }

            self.end_turn(index);
        }
    }

    /// Takes the first connection, which has neither events nor output, off the queue and records what it waits for.
    #[inline(always)]
    fn end_turn(&mut self, index: u32) {
        let Some(entry) = self.slots.at(index) else { return };
        if entry.connection.has_unread() {
            // The turn goes on after the event.
            if let Some(event) = entry.connection.take_unread() {
                self.push(Output::Event(Event::Node(event)));
            }
            return;
        }

        self.queue.pop_front();
        entry.is_queued = false;
        if entry.connection.is_closed() {
            return self.end_connection(index);
        }

        if entry.socket == Socket::Writing {
            entry.socket = Socket::Stalled;
            entry.connection.handle_transmit_blocked(self.now);
        }

        let services = entry.services.as_ref().and_then(|services| services.poll_timeout());
        // A deadline that moves later stays in the table, which costs one idle wake-up instead of an update per
        // message.
        let deadline = earlier(entry.connection.poll_timeout(), services);
        let deadline = deadline.filter(|deadline| entry.armed.is_none_or(|armed| *deadline < armed));
        let wants_node = entry.connection.wants_node();

        if entry.socket == Socket::Ready && entry.connection.wants_shutdown() {
            entry.socket = Socket::HalfClosed;
            let action = Action::Shutdown { id: entry.id, tag: entry.tag };
            self.push(Output::Action(action));
        }
        if let Some(deadline) = deadline {
            self.arm(index, deadline);
        }
        if wants_node {
            self.report_to_node(index);
        }
    }

    /// Lets the node report a connection as opened before the events of its streams, but as closed only after them.
    #[cold]
    fn report_before_events(&mut self, index: u32) {
        if self.slots.at(index).is_some_and(|entry| entry.connection.is_closed()) {
            self.close_socket(index);
        } else {
            self.report_to_node(index);
        }
    }

    /// Passes the messages of a connection to the node.
    #[cold]
    pub(super) fn report_to_node(&mut self, index: u32) {
        let Some(entry) = self.slots.at(index) else { return };
        if let Some(path) = entry.connection.quic_path() {
            self.node.set_local_addr(entry.id, Transport::Quic.at(path.local));
        }

        while let Some(message) = entry.connection.poll_node() {
            self.node.handle_connection(self.now, entry.id, message);
            self.has_backlog = true;
        }
    }

    /// Queues an output. It is returned before any connection has another turn.
    #[cold]
    pub(super) fn push(&mut self, output: Output) {
        room::push_back(&mut self.backlog, output);
        self.has_backlog = true;
    }

    /// Returns the next queued output or event of the node.
    #[cold]
    #[inline(never)]
    fn poll_backlog(&mut self, out: &mut [u8]) -> Option<Output> {
        self.check_bans();
        self.run_node_actions();
        if let Some(reply) = self.poll_reply(out) {
            return Some(reply);
        }

        while let Some(output) = self.backlog.pop_front() {
            match output {
                Output::Action(Action::Connect { id, .. } | Action::ConnectFrom { id, .. })
                    if !self.slots.start_dial(id) => {}
                output => return Some(output),
            }
        }

        if self.stage() != node::Stage::Stopping
            && let Some(event) = self.node.poll_event()
        {
            return Some(Output::Event(Event::Node(event)));
        }

        // A loop that blocks in `connect` has reported the result before it polls again.
        if !self.dialing.is_empty() {
            self.node.note_several_sockets();
        }

        self.backlog.give_back_if_empty();
        self.dialing.give_back_if_empty();
        self.node_deadline = self.find_node_deadline();
        self.has_backlog = false;
        self.find_next_deadline();
        None
    }

    pub(super) fn run_node_actions(&mut self) {
        let now = self.now;
        while let Some(action) = self.node.poll_action() {
            match action {
                node::Action::Resolve { id, addr } => self.push(Output::Action(Action::Resolve { id, addr })),
                node::Action::StartDial { id, addr } => self.start_dial(id, addr),
                node::Action::PunchUdp { addr } => self.punch_udp(addr),
                node::Action::AbortDial { id } => match self.dialing.remove(&id) {
                    Some(id) => self.drop_dial(id),
                    None => self.request(Request::Cancel(id)),
                },
                node::Action::Send { to, message } => {
                    if let (ConnectionMessage::Close { code }, false) = (&message.0, self.is_shutting_down()) {
                        self.flush_before_close(to, *code);
                    }
                    if let Some(connection) = self.connection(to) {
                        connection.handle_node(now, message);
                    }
                }
            }
        }
    }

    /// Reports the end of a shutdown, once all other outputs are taken.
    #[inline(always)]
    pub(super) fn poll_idle(&mut self) -> Option<Output> {
        if self.queue.capacity() > KEPT_CAPACITY {
            self.queue = VecDeque::new();
        }
        if self.stage() != node::Stage::Closing || !self.is_idle() {
            return None;
        }

        self.end_shutdown();
        Some(Output::Event(Event::ShutDown))
    }
}
