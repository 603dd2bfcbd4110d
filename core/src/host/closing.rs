//! The end of a connection: its socket is dropped at once, its state once nothing in it can be read.

use super::{Action, Host, MAX_CLOSED, Output, entry::Socket, slots::index_of};
use crate::{ConnectionId, connection::Event};

impl Host {
    /// Drops a closed connection with its unread data, as releasing all its streams would.
    ///
    /// Does nothing while the connection has a socket.
    pub fn forget(&mut self, id: ConnectionId) {
        let Some(entry) = self.slots.get(id).filter(|entry| entry.socket == Socket::Closed) else { return };
        if entry.is_kept {
            self.closed.retain(|closed| *closed != id);
        }
        self.report_to_node(index_of(id));
        self.slots.free(id);
    }

    /// Asks the caller to drop the socket of a closed connection, once.
    pub(super) fn close_socket(&mut self, index: u32) {
        let Some(entry) = self.slots.at(index).filter(|entry| entry.socket != Socket::Closed) else { return };
        entry.socket = Socket::Closed;
        entry.unsent = None;
        if let Some(armed) = entry.armed.take() {
            self.deadlines.remove(&(armed, index));
        }

        let now = self.now;
        let has_services = entry.services.is_some();
        if !entry.is_quic {
            let action = Action::Close { id: entry.id, tag: entry.tag };
            self.push(Output::Action(action));
        }

        if has_services {
            self.with_services(index, |services, connection| services.handle_event(connection, now, &Event::Closed));
        }
    }

    /// Reports a closed connection to the node after its last event, and keeps it only if it has streams to read.
    #[cold]
    #[inline(never)]
    pub(super) fn end_connection(&mut self, index: u32) {
        let Some(entry) = self.slots.at(index) else { return };
        if entry.may_have_event() {
            // It closed while it was transmitting.
            return entry.enqueue(&mut self.queue);
        }
        self.close_socket(index);
        self.report_to_node(index);
        let Some(entry) = self.slots.at(index) else { return };
        let id = entry.id;
        if self.builtins.is_none() || !entry.connection.has_node() || !entry.connection.holds_streams() {
            self.forget(id);
        } else if !core::mem::replace(&mut entry.is_kept, true) {
            self.closed.push_back(id);
            if self.closed.len() > MAX_CLOSED
                && let Some(oldest) = self.closed.front().copied()
            {
                self.forget(oldest);
            }
        }
    }
}
