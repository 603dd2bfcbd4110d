//! Inputs about sockets: their beginning, received data and their end.

use alloc::boxed::Box;

use super::{Action, Entry, Host, Output, slots::index_of, traversal::Request};
use crate::{
    Connection, ConnectionId, Instant, Link, Multiaddr,
    connection::{Congestion, DenyReason},
    node::{AttemptId, DialFailure, Endpoints, LoopSockets},
};

impl Host {
    /// Chooses the congestion control of future connections, as the [builder](super::HostBuilder::congestion) does.
    pub fn set_congestion(&mut self, congestion: Congestion) {
        self.congestion = Some(congestion);
    }

    /// Returns the congestion control that the event loop should set on each TCP socket, once that is connected.
    pub fn congestion(&self) -> Option<Congestion> {
        self.congestion
    }

    /// Declares whether the event loop can serve several sockets at once.
    ///
    /// Only then does the host dial beside a connection that has fallen silent, in order to replace it. Otherwise that
    /// connection recovers or times out, and a channel redials only once the socket is closed.
    ///
    /// Default: one socket, until the loop shows that it serves several. Any of these shows it:
    ///
    /// * it polls again before it has answered an [`Action::Connect`], as every loop with non-blocking sockets does;
    /// * it accepts a socket, has two at once, or adds a UDP socket;
    /// * it [tags](Self::set_tag) a socket, [shares ports](Self::share_ports), or [announces](Self::announce) an address;
    /// * it has given several addresses of the peer.
    #[doc(alias = "failover")]
    pub fn set_several_sockets(&mut self, has_several: bool) {
        self.node.set_loop_sockets(if has_several { LoopSockets::Several } else { LoopSockets::One });
    }

    /// Adds the addresses of new listeners to those that are [announced](Self::announce).
    #[doc(hidden)]
    pub fn announce_also(&mut self, listeners: &[Multiaddr]) {
        let Some(mut info) = self.builtins.as_ref().map(|builtins| builtins.info.clone()) else { return };
        info.listen_addrs.extend_from_slice(listeners);
        // The versions were accepted before.
        let _ = self.announce(info);
    }

    /// Handles an accepted socket.
    ///
    /// # Errors
    /// Returns the reason why it is not admitted: drop it. Nothing is kept for it.
    pub fn handle_accepted(&mut self, now: Instant, endpoints: Endpoints) -> Result<ConnectionId, DenyReason> {
        self.advance(now);
        if !self.has_heap_to_accept() {
            return Err(DenyReason::Limit);
        }
        let id = self.slots.reserve(None).ok_or(DenyReason::Limit)?;
        match self.node_mut().handle_incoming_as(now, endpoints, |_| id) {
            Ok(link) => {
                self.begin(id, link);
                Ok(id)
            }
            Err(reason) => {
                self.slots.free(id);
                Err(reason)
            }
        }
    }

    /// Handles a socket that was connected for [`Action::Connect`] or [`Action::ConnectFrom`]. If the node no longer wants it,
    /// [`Action::Close`] follows.
    pub fn handle_connected(&mut self, now: Instant, id: ConnectionId, endpoints: Endpoints) {
        self.advance(now);
        if let Some((peer, tag)) = self.slots.reserved(id).and_then(|dial| Some((dial.guest_of?, dial.tag))) {
            return self.begin_guest(id, peer, tag);
        }

        if self.slots.reserved(id).is_some() && !self.has_heap_to_dial() {
            return self.handle_dial_failed(now, id, DialFailure::Denied(DenyReason::Limit));
        }
        let Some(attempt) = self.end_attempt(id) else { return };
        match self.node_mut().handle_dialed_as(now, attempt, endpoints, |_| id) {
            Some(link) => self.begin(id, link),
            None => self.drop_dial(id),
        }
    }

    /// Handles a socket that could not be connected. [`Action::Close`] follows.
    pub fn handle_dial_failed(&mut self, now: Instant, id: ConnectionId, why: DialFailure) {
        self.advance(now);
        match self.end_attempt(id) {
            Some(attempt) => self.node_mut().handle_dial_failed(now, attempt, why),
            None if self.slots.reserved(id).is_some() => self.request(Request::GuestFailed(id, why)),
            None => return,
        }
        self.drop_dial(id);
    }

    /// Handles the addresses that a name was resolved to, with their ports. With none, the attempt has failed.
    pub fn handle_resolved(&mut self, now: Instant, id: AttemptId, addrs: &[Multiaddr]) {
        self.advance(now);
        match addrs {
            [] => self.node_mut().handle_dial_failed(now, id, DialFailure::ResolveFailed),
            addrs => self.node_mut().handle_resolved(now, id, addrs),
        }
    }

    /// Handles received data, which is decrypted in place: the content of `data` is unspecified afterwards. Any length
    /// is accepted, except that a host with a bounded heap can close a connection that gets more than its
    /// [`recv_room`](Self::recv_room).
    #[inline]
    #[doc(alias = "handle_input")]
    pub fn handle_recv(&mut self, now: Instant, id: ConnectionId, data: &mut [u8]) {
        self.advance(now);
        if let Some(heap) = &self.heap {
            return (heap.recv)(self, id, data);
        }
        let Some(connection) = self.connection(id) else { return };
        if connection.handle_recv(now, data).is_err() {
            self.recv_in_pieces(now, id, data);
        }
    }

    /// Handles input that is longer than a connection takes at once, or for which there is room only after the node
    /// has admitted the peer.
    #[cold]
    pub(super) fn recv_in_pieces(&mut self, now: Instant, id: ConnectionId, mut data: &mut [u8]) {
        while !data.is_empty() {
            let Some(connection) = self.after_admission(id) else { return };
            let room = connection.recv_room().min(data.len());
            let Some((piece, rest)) = data.split_at_mut_checked(room).filter(|_| room > 0) else { return };
            let _ = connection.handle_recv(now, piece);
            data = rest;
        }
    }

    /// Handles the end of a socket's input.
    pub fn handle_recv_eof(&mut self, now: Instant, id: ConnectionId) {
        if !self.defer_end(id, Connection::handle_recv_eof) {
            self.end_input(now, id, |connection| connection.handle_recv_eof(now));
        }
    }

    /// Handles a connection that the other end has reset (`ECONNRESET`).
    pub fn handle_reset(&mut self, now: Instant, id: ConnectionId) {
        if !self.defer_end(id, Connection::handle_reset) {
            self.end_input(now, id, |connection| connection.handle_reset(now));
        }
    }

    /// Handles a socket that has failed. `cause` is the error of the operating system.
    pub fn handle_failure(&mut self, now: Instant, id: ConnectionId, cause: &str) {
        self.end_input(now, id, |connection| connection.handle_failure(now, cause));
    }

    pub(super) fn end_input(&mut self, now: Instant, id: ConnectionId, end: impl FnOnce(&mut Connection)) {
        self.advance(now);
        if let Some(connection) = self.after_admission(id) {
            end(connection);
        }
    }

    /// Borrows a connection after the node has answered its earlier input, even if the caller has not polled since.
    fn after_admission(&mut self, id: ConnectionId) -> Option<&mut Connection> {
        self.run_node_actions();
        while self.connection_ref(id).is_some_and(|connection| connection.wants_node() && !connection.is_closed()) {
            self.report_to_node(index_of(id));
            self.run_node_actions();
        }
        self.connection(id)
    }

    /// Tags a socket. [`Transmit`](super::Transmit) and the actions about the socket return the tag, so that an event
    /// loop finds it without a table of ids. Without a call, it is 0.
    pub fn set_tag(&mut self, id: ConnectionId, tag: u64) {
        self.node.note_several_sockets();
        if let Some(entry) = self.slots.get_mut(id) {
            entry.tag = tag;
        } else if let Some(reserved) = self.slots.reserved(id) {
            reserved.tag = tag;
        }
    }

    pub(super) fn begin(&mut self, id: ConnectionId, link: Link) {
        let tag = self.slots.reserved(id).map_or(0, |reserved| reserved.tag);
        let connection = Connection::new(link, self.config.clone(), self.credentials.clone(), self.now);
        let serial = self.slots.next_serial();
        let mut entry = Box::new(Entry::new(id, serial, connection, tag));
        self.bound_entry(&mut entry);
        self.slots.fill(entry);
        self.touch(id);
    }

    /// Returns the attempt for which a socket was being connected. From now on, the node cannot abort it.
    fn end_attempt(&mut self, id: ConnectionId) -> Option<AttemptId> {
        let attempt = self.slots.reserved(id)?.attempt?;
        self.dialing.remove(&attempt);
        Some(attempt)
    }

    /// Frees the slot of a dial. The caller is told to close the socket only if it was told to connect it.
    pub(super) fn drop_dial(&mut self, id: ConnectionId) {
        if let Some(tag) = self.slots.reserved(id).filter(|dial| dial.is_started).map(|dial| dial.tag) {
            self.push(Output::Action(Action::Close { id, tag }));
        }
        self.slots.free(id);
    }
}
