//! Divides a bounded heap among the machines and connections of a host. See [`crate::heap`].

use alloc::boxed::Box;

use super::{Entry, Host, Output};
use crate::{
    Connection, ConnectionId, Instant, Role,
    connection::{Allowance, End, Intake},
    heap::{self, SCRATCH, Scale},
    node,
    sync::Arc,
    yamux::MemoryPool,
};

/// The host and its node without connections, with one kept peer and all tables at their smallest limits, in bytes.
const HOST_COST: usize = heap::by_target(14_336, 5376);
/// What the node's tables of networks, bans, scores and dials add for each further step of the scale, in bytes.
const TABLES_COST: usize = 8 * 1024;

/// Number of unreported events at which no socket is accepted. Stops refused sockets from filling the queue of a loop
/// that accepts many before it polls.
const MAX_NODE_EVENTS: usize = 4;

/// Maximum number of unsent pongs on a connection.
const MAX_PONGS: usize = 8;

/// The heap of a host that has a [`max_heap`](super::HostBuilder::max_heap).
#[derive(Debug)]
pub(super) struct Heap {
    max: usize,
    scale: Scale,
    /// Bytes that are left for connections.
    shared: usize,
    /// Called through pointers, so that a program without the setting does not link them.
    pub(super) recv: fn(&mut Host, ConnectionId, &mut [u8]),
    pub(super) poll: fn(&mut Host, Instant, &mut [u8]) -> Option<Output>,
}

impl Heap {
    /// Returns the heap of `max` bytes, or else the least that would do.
    pub(super) fn new(max: usize) -> Result<Self, usize> {
        let scale = Scale::of(max);
        let mut heap = Self { max, scale, shared: max, recv: Host::recv_bounded, poll: Host::poll_bounded };
        let tables = scale.times(TABLES_COST).saturating_sub(TABLES_COST);
        heap.reserve(heap::sum(&[(1, HOST_COST), (1, SCRATCH), (1, tables)]), 0)?;
        Ok(heap)
    }

    pub(super) fn scale(&self) -> Scale {
        self.scale
    }

    /// Lowers the limits of a node that is about to be created.
    pub(super) fn limit_node(&self, config: &mut node::Config) {
        config.max_dials = config.max_dials.min(self.scale.times(2));
        config.max_cooling = config.max_cooling.min(self.scale.times(1));
        config.bans.max_entries = config.bans.max_entries.min(self.scale.times(4));
    }

    /// Sets `bytes` aside, unless that leaves less than connections use now, or than one needs for three streams.
    ///
    /// The error is the heap that would do.
    fn reserve(&mut self, bytes: usize, in_use: usize) -> Result<(), usize> {
        let one = Intake::min_cost(self.scale, 3);
        let missing = bytes.saturating_add(one.max(in_use)).saturating_sub(self.shared);
        if missing > 0 {
            return Err(self.max.saturating_add(missing));
        }
        self.shared = self.shared.saturating_sub(bytes);
        Ok(())
    }

    /// Takes back what a machine has reserved.
    pub(super) fn release(&mut self, bytes: usize) {
        self.shared = self.shared.saturating_add(bytes);
    }
}

impl Host {
    /// Returns how many bytes of a socket [`handle_recv`](Self::handle_recv) is sure to take now.
    ///
    /// Without [`max_heap`](super::HostBuilder::max_heap), it is always `usize::MAX`. With it, read at most this many, and
    /// repeat until the socket is empty. At 0, leave the data in the socket, which slows the peer down, and ask again
    /// once [`poll`](Self::poll) has returned `None`.
    #[must_use]
    #[doc(alias = "backpressure")]
    pub fn recv_room(&self, id: ConnectionId) -> usize {
        let room = |entry: &Entry| Some(entry.intake.as_ref()?.room(&entry.connection));
        self.slots.get(id).and_then(room).unwrap_or(usize::MAX)
    }

    /// Bounds the heap of a host that has no connections yet.
    pub(super) fn bound_heap(&mut self, heap: Heap) {
        let yamux = Arc::make_mut(&mut Arc::make_mut(&mut self.config).yamux);
        yamux.send_quota = yamux.send_quota.min(heap.scale.window());
        yamux.max_pending_pongs = yamux.max_pending_pongs.min(MAX_PONGS);
        yamux.memory = MemoryPool::of_bounded_host(heap.scale);
        self.node.limit_tables(heap.scale);

        self.machines.get_or_insert_default();
        self.heap = Some(Box::new(heap));
        self.serve(self.now, &self.config.protocols.clone());
    }

    /// Sets aside the heap of a machine. The error is the heap that would do.
    pub(super) fn reserve_heap(&mut self, bytes: usize) -> Result<(), usize> {
        let in_use = self.heap_of_connections();
        self.heap.as_mut().map_or(Ok(()), |heap| heap.reserve(bytes, in_use))
    }

    /// Whether there is room for an accepted socket.
    pub(super) fn has_heap_to_accept(&mut self) -> bool {
        self.heap.is_none() || (self.node.queued_events() < MAX_NODE_EVENTS && self.make_room())
    }

    /// Whether there is room for a dialed socket. If not, the newest inbound connection makes way for the next attempt,
    /// so that strangers cannot keep the host from its own peers.
    pub(super) fn has_heap_to_dial(&mut self) -> bool {
        if self.heap.is_none() || self.make_room() {
            return true;
        }
        let inbound = self.slots.entries().filter(|entry| entry.connection.role() == Role::Listener);
        if let Some(connection) = inbound.map(|entry| entry.id).max().and_then(|id| self.connection(id)) {
            connection.close_for_heap("a dial of this node needs the room");
        }
        false
    }

    /// Gives a new connection its share of the heap.
    pub(super) fn bound_entry(&self, entry: &mut Entry) {
        if let Some(heap) = self.heap.as_ref().filter(|_| entry.connection.is_plain_byte_stream()) {
            entry.intake = Some(Box::new(Intake::new(heap.scale)));
        }
    }

    /// Lets the next `open` on a connection succeed if there is room for a stream.
    pub(super) fn allow_stream(&mut self, id: ConnectionId) {
        self.with_intake(id, |intake, connection, allowance| intake.allow_stream(connection, allowance));
    }

    /// Makes the end of a socket's input wait for the input before it. False if there is none.
    pub(super) fn defer_end(&mut self, id: ConnectionId, end: End) -> bool {
        self.slots.get_mut(id).and_then(|entry| entry.intake.as_mut()).is_some_and(|intake| intake.defer_end(end))
    }

    fn recv_bounded(&mut self, id: ConnectionId, data: &mut [u8]) {
        let now = self.now;
        self.touch(id);
        let recv =
            |intake: &mut Intake, connection: &mut _, allowance| intake.handle_recv(connection, now, allowance, data);
        if self.with_intake(id, recv).is_none() {
            self.recv_in_pieces(now, id, data);
        }
    }

    fn poll_bounded(&mut self, now: Instant, out: &mut [u8]) -> Option<Output> {
        // The host keeps what a socket does not take. QUIC needs whole datagrams.
        let max = self.heap.as_ref().filter(|_| self.udp.is_none()).map_or(usize::MAX, |heap| heap.scale.window());
        let len = out.len().min(max);
        let out = out.get_mut(..len)?;
        loop {
            let output = self.poll_with_machines(now, out);
            if output.is_some() || !self.resume_connections() {
                return output;
            }
        }
    }

    /// Passes on what has waited for room. False if nothing has changed.
    fn resume_connections(&mut self) -> bool {
        let now = self.now;
        let mut has_resumed = false;
        for id in self.slots.connections() {
            if self.with_intake(id, |intake, connection, room| intake.resume(connection, now, room)) == Some(true) {
                self.touch(id);
                has_resumed = true;
            }
        }
        has_resumed
    }

    /// Whether another connection fits. Closed ones that were not read to their end make way, the oldest first.
    fn make_room(&mut self) -> bool {
        let Some(heap) = &self.heap else { return true };
        let limit = heap.shared.saturating_sub(Intake::min_cost(heap.scale, 0));
        while self.heap_of_connections() > limit {
            let Some(oldest) = self.closed.front().copied() else { return false };
            self.forget(oldest);
        }
        true
    }

    fn with_intake<T>(
        &mut self,
        id: ConnectionId,
        f: impl FnOnce(&mut Intake, &mut Connection, Allowance) -> T,
    ) -> Option<T> {
        let alone = self.heap.as_ref()?.shared;
        let all = self.heap_of_connections();
        let Entry { intake, connection, .. } = self.slots.get_mut(id)?;
        let intake = intake.as_mut()?;
        let others = all.saturating_sub(intake.cost(connection));
        Some(f(intake, connection, Allowance { now: alone.saturating_sub(others), alone }))
    }

    fn heap_of_connections(&self) -> usize {
        let costs = self.slots.entries().filter_map(|entry| Some(entry.intake.as_ref()?.cost(&entry.connection)));
        costs.fold(0, usize::saturating_add)
    }
}
