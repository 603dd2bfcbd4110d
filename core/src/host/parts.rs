//! Access to one connection and the rest of its host at the same time.

use alloc::vec::Vec;

use super::Host;
use crate::{Connection, ConnectionId, node::Node};

/// The node and the connections of a host, without its inputs and outputs. See [`Host::with_connection`].
#[derive(Debug)]
pub struct Parts<'a>(&'a mut Host);

impl Host {
    /// Borrows the node and all connections.
    pub fn parts(&mut self) -> Parts<'_> {
        Parts(self)
    }

    /// Calls `f` with one connection and the other parts of the host, for example to copy between two connections.
    ///
    /// Returns `None` if there is no such connection.
    #[inline]
    pub fn with_connection<T>(
        &mut self,
        id: ConnectionId,
        f: impl FnOnce(&mut Connection, Parts<'_>) -> T,
    ) -> Option<T> {
        let mut entry = self.slots.lend(id)?;
        entry.enqueue(&mut self.queue);
        let result = f(&mut entry.connection, Parts(self));
        self.slots.fill(entry);
        Some(result)
    }
}

impl Parts<'_> {
    /// Borrows the node, like [`Host::node_mut`].
    pub fn node_mut(&mut self) -> &mut Node {
        self.0.node_mut()
    }

    /// Borrows a connection, like [`Host::connection`]. `None` for the one that is already borrowed.
    #[inline]
    pub fn connection(&mut self, id: ConnectionId) -> Option<&mut Connection> {
        self.0.connection(id)
    }

    /// Lists all connections, including a borrowed one, in the order in which they were connected or accepted.
    pub fn connections(&self) -> Vec<ConnectionId> {
        self.0.slots.connections()
    }
}
