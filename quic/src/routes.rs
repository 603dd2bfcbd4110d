//! The datagrams that wait for each connection of an endpoint.
//!
//! Connections take them when their scheduler runs them, so that several threads can decrypt.

use std::{collections::BTreeMap, mem, net::IpAddr};

use quinn_proto::{ConnectionEvent, ConnectionHandle};
use septa_core::quic::Datagrams;

/// Maximum number of bytes that wait for one connection; further datagrams are dropped, as a full socket would. Stops a
/// peer that sends faster than its connection runs.
pub(crate) const MAX_QUEUED: usize = 4 * 1024 * 1024;
/// The same for all connections of a socket together.
pub(crate) const MAX_QUEUED_IN_ALL: usize = 32 * 1024 * 1024;

#[derive(Default)]
pub(crate) struct Routes {
    routes: BTreeMap<ConnectionHandle, Route>,
    queued: usize,
}

struct Route {
    key: u64,
    /// Limits and bans are by IP, so a connection must stay at the one that was admitted.
    remote: IpAddr,
    queue: Queue,
}

#[derive(Default)]
pub(crate) struct Queue {
    pub(crate) datagrams: Vec<ConnectionEvent>,
    pub(crate) len: usize,
    /// Where the last of them has arrived.
    pub(crate) local_ip: Option<IpAddr>,
}

impl Queue {
    fn memory(&self) -> usize {
        self.len + self.datagrams.len() * size_of::<ConnectionEvent>()
    }
}

impl Routes {
    pub(crate) fn insert(&mut self, handle: ConnectionHandle, key: u64, remote: IpAddr) {
        self.routes.insert(handle, Route { key, remote, queue: Queue::default() });
    }

    pub(crate) fn remove(&mut self, handle: ConnectionHandle) {
        self.take(handle);
        self.routes.remove(&handle);
    }

    /// Queues a datagram of `len` bytes. Returns the connection's key if it is the first that waits.
    pub(crate) fn push(
        &mut self,
        handle: ConnectionHandle,
        datagram: ConnectionEvent,
        len: usize,
        from: &Datagrams,
    ) -> Option<u64> {
        let Route { key, queue, .. } = self.routes.get_mut(&handle).filter(|route| route.remote == from.remote.ip())?;
        let memory = len + size_of::<ConnectionEvent>();
        if queue.memory() + memory > MAX_QUEUED || self.queued + memory > MAX_QUEUED_IN_ALL {
            return None;
        }
        (queue.len, queue.local_ip, self.queued) = (queue.len + len, from.local_ip, self.queued + memory);
        queue.datagrams.push(datagram);
        (queue.datagrams.len() == 1).then_some(*key)
    }

    pub(crate) fn take(&mut self, handle: ConnectionHandle) -> Queue {
        let queue = self.routes.get_mut(&handle).map(|route| mem::take(&mut route.queue)).unwrap_or_default();
        self.queued -= queue.memory();
        queue
    }
}
