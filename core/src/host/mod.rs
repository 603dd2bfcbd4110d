//! A [`Node`], its connections, their deadlines and the messages between them, in one object.
//!
//! A [`Host`] is what an event loop embeds. The loop moves bytes between sockets and the host, and does what
//! [`Action`]s ask for. The parts stay public for programs that spread connections over threads: [`Node`] decides,
//! [`Connection`] carries streams, and the program carries the messages between them.
//!
//! A host has streams, ping and identify, and [runs](Host::run) protocol machines, such as a
//! [`Channel`](crate::channel::Channel) or [`Requests`](crate::requests::Requests). `septa-nat` adds relays and hole
//! punching. `Snapshot::to_json` encodes its address book.
//!
//! The [front page](crate#in-your-own-event-loop) shows the loop.

mod builder;
mod builtins;
mod circuits;
mod closing;
mod deadlines;
mod entry;
mod heap;
mod machines;
mod metrics;
mod output;
mod parts;
mod polling;
mod shutdown;
mod slots;
mod sockets;
mod streams;
#[cfg(test)]
mod tests;
mod transmitting;
mod transport;
pub mod traversal;
mod udp;

use alloc::{boxed::Box, collections::VecDeque};

pub use builder::{BuildError, HostBuilder};
pub use machines::{MachineId, Running};
pub use output::{Action, Event, Output, PingError, Transmit};
pub use parts::Parts;
pub use streams::MAX_COLLECTED;

#[doc(inline)]
pub use crate::quic::Datagrams;
pub use crate::stream_id::StreamId;
use crate::{
    Connection, ConnectionId, Instant, InvalidConfig, PeerId, ProtocolSet, Seed, ToMultiaddr,
    collections::{OrdMap, OrdSet},
    connection::{self, Congestion},
    node::{AttemptId, KeepError, LoopSockets, Node},
    noise::Credentials,
    protocol::{
        identify::{self, Info},
        perf,
    },
    quic, services,
    sync::Arc,
};
use builtins::Builtins;
use circuits::Circuits;
use entry::Entry;
use heap::Heap;
use machines::Machines;
use shutdown::Ending;
use slots::Slots;
use traversal::Traversing;
use udp::Udp;

/// Maximum number of closed connections whose streams the application can still read. Beyond it, the oldest is
/// [forgotten](Host::forget). Stops peers that send data and leave from filling the memory of an application that does
/// not read it.
pub const MAX_CLOSED: usize = 256;

/// A node with all its connections, for one event loop. [`Host::builder`] creates one.
///
/// # Driving it
///
/// One [`ConnectionId`] names a socket from its beginning, a dial or an accepted connection, until
/// [`Action::Close`].
///
/// * **Inputs**: [`handle_accepted`](Self::handle_accepted), [`handle_connected`](Self::handle_connected),
///   [`handle_dial_failed`](Self::handle_dial_failed), [`handle_resolved`](Self::handle_resolved),
///   [`handle_recv`](Self::handle_recv), [`handle_recv_eof`](Self::handle_recv_eof),
///   [`handle_reset`](Self::handle_reset), [`handle_failure`](Self::handle_failure),
///   [`handle_sent`](Self::handle_sent), [`handle_flushed`](Self::handle_flushed),
///   [`handle_datagrams`](Self::handle_datagrams), [`handle_timeout`](Self::handle_timeout).
/// * **Commands**: those of [`node_mut`](Self::node_mut), [`keep`](Self::keep), [`open`](Self::open),
///   [`write`](Self::write), [`read_available`](Self::read_available), [`stream`](Self::stream),
///   [`run`](Self::run), [`ping`](Self::ping), [`announce`](Self::announce),
///   [`shutdown_gracefully`](Self::shutdown_gracefully).
/// * **Outputs**: [`poll`](Self::poll) until it returns `None`, then [`poll_timeout`](Self::poll_timeout).
///
/// Inputs about a socket that has ended change nothing, so a loop can process late readiness.
///
/// # A socket
///
/// | state | next | when |
/// |---|---|---|
/// | connecting | open | [`handle_connected`](Self::handle_connected), if the node still wants it |
/// | | closed | [`handle_dial_failed`](Self::handle_dial_failed), or the node gives the dial up |
/// | open | half-closed | [`Action::Shutdown`]: everything was sent |
/// | open, half-closed | closed | [`Action::Close`]: drop the socket |
///
/// Data that arrived before a connection closed can still be read, until its streams are released or its peer is banned.
#[derive(Debug)]
#[doc(alias("Swarm", "sans-io"))]
pub struct Host {
    node: Node,
    config: Arc<connection::Config>,
    credentials: Arc<Credentials>,
    /// The latest `now` seen.
    now: Instant,
    slots: Slots,
    dialing: OrdMap<AttemptId, ConnectionId>,
    /// A deadline for each connection that has one. Never later than the connection's own.
    deadlines: OrdSet<(Instant, u32)>,
    /// Connections that may have an output or a new deadline, polled in turn.
    queue: VecDeque<u32>,
    /// Closed connections that are kept for their streams, the oldest first.
    closed: VecDeque<ConnectionId>,
    /// Outputs that are returned before the next connection is polled, which bounds them to a few for each socket.
    backlog: VecDeque<Output>,
    /// Whether the backlog or the node may have an output. Keeps both off the path of a message.
    has_backlog: bool,
    /// See [`set_has_handlers`](Self::set_has_handlers). `None` if no binding has called it.
    has_handlers: Option<bool>,
    /// The earlier of the deadlines of the node and of a shutdown, unless `has_backlog` is set.
    node_deadline: Option<Instant>,
    /// The earliest of `deadlines` and `node_deadline`, unless `has_backlog` is set.
    next_deadline: Option<Instant>,
    /// `None` in a bare host.
    builtins: Option<Box<Builtins>>,
    /// `None` until one is run.
    machines: Option<Box<Machines>>,
    /// `None` while there is none.
    circuits: Option<Box<Circuits>>,
    /// `None` unless NAT traversal runs.
    traversing: Option<Box<Traversing>>,
    /// `None` without QUIC.
    udp: Option<quic::Boxed<Udp>>,
    /// `None` without a limit on the heap. With one, `machines` is never `None`.
    heap: Option<Box<Heap>>,
    /// The node's count of bans when the connections last dropped their input.
    known_bans: u64,
    shares_ports: bool,
    congestion: Option<Congestion>,
    /// Set once a shutdown has begun.
    ending: Option<Box<Ending>>,
    /// The connection that machines can still use, during their last round before it closes.
    parting: Option<Box<(PeerId, ConnectionId)>>,
}

impl Host {
    /// Creates a host for `node`. `config` applies to all connections, `credentials` must belong to the identity of the
    /// node, and `seed` must be independent of the node's.
    ///
    /// The host answers ping and identify in addition to `config.protocols`.
    ///
    /// # Errors
    /// Returns the invalid values of `config`.
    pub fn new(
        node: Node,
        mut config: connection::Config,
        credentials: Arc<Credentials>,
        now: Instant,
        seed: Seed,
    ) -> Result<Self, InvalidConfig> {
        config.validate()?;
        config.protocols = with_services(&config.protocols);
        let mut host = Self::bare(node, config, credentials, now);
        host.node.report_failed_handshakes();
        let builtins = host.builtins.insert(Box::new(Builtins::new(seed)));
        if host.credentials.check_quic().is_err() {
            builtins.profile.hide_quic();
        }
        // Without versions it is never too long.
        let _ = host.announce(Info::default());
        Ok(host)
    }

    /// Creates a host that leaves all streams to the application, for code that is written against [`Connection`].
    ///
    /// It runs neither ping nor identify, and accepts no streams. Every event of a connection is passed on as
    /// [`Event::Connection`], and the connection is dropped at the [`poll`](Self::poll) after its
    /// [`Closed`](connection::Event::Closed). Like [`Connection::new`], this does not validate `config`.
    pub fn bare(mut node: Node, config: connection::Config, credentials: Arc<Credentials>, now: Instant) -> Self {
        node.set_loop_sockets(LoopSockets::Unknown);
        Self {
            node,
            config: Arc::new(config),
            credentials,
            now,
            slots: Slots::default(),
            dialing: OrdMap::new(),
            deadlines: OrdSet::new(),
            queue: VecDeque::new(),
            closed: VecDeque::new(),
            backlog: VecDeque::new(),
            has_backlog: true,
            has_handlers: None,
            node_deadline: None,
            next_deadline: None,
            builtins: None,
            machines: None,
            circuits: None,
            traversing: None,
            udp: None,
            heap: None,
            known_bans: 0,
            shares_ports: false,
            congestion: None,
            ending: None,
            parting: None,
        }
    }

    /// Returns the id of this node.
    pub fn peer_id(&self) -> PeerId {
        self.credentials.peer_id()
    }

    /// Borrows the node, for queries about peers.
    pub fn node(&self) -> &Node {
        &self.node
    }

    /// Borrows the node for commands: adding and dialing peers, bans, limits. Use [`serve`](Self::serve) and
    /// [`shutdown_gracefully`](Self::shutdown_gracefully) of the host instead of the node's calls.
    pub fn node_mut(&mut self) -> &mut Node {
        self.has_backlog = true;
        &mut self.node
    }

    /// Dials the peer at `address` now, and again after each failure or loss. See [`Node::keep`].
    ///
    /// # Errors
    /// See [`KeepError`]. The state is unchanged.
    pub fn keep(&mut self, now: Instant, address: impl ToMultiaddr) -> Result<PeerId, KeepError> {
        self.advance(now);
        self.node_mut().keep(now, address)
    }

    /// Replaces the protocols that the application serves, and tells peers about them. Those of machines stay.
    pub fn serve(&mut self, now: Instant, protocols: &ProtocolSet) {
        self.advance(now);
        let perf = self.served_perf().map(|_| perf::PROTOCOL);
        let protocols: ProtocolSet = protocols.iter().chain(self.machine_protocols()).chain(&perf).cloned().collect();
        let mut all = if self.builtins.is_some() { with_services(&protocols) } else { protocols };
        if self.heap.is_some() {
            all = all.iter().filter(|protocol| **protocol != identify::PUSH_PROTOCOL).cloned().collect();
        }
        self.node_mut().serve(now, &all);
        Arc::make_mut(&mut self.config).protocols = all;
        if let Some(builtins) = &self.builtins {
            // The versions were accepted before.
            let _ = self.announce(builtins.info.clone());
        }
    }

    /// Whether no socket exists and none is being connected.
    pub fn is_idle(&self) -> bool {
        self.slots.len() == self.closed.len() && self.node.is_idle() && self.backlog.is_empty()
    }

    /// Number of connections held: open ones, those being made, and closed ones that can still be read.
    pub fn held(&self) -> usize {
        self.slots.len()
    }

    /// Borrows a connection for everything that has no method here: the application handshake, statistics, closing it.
    ///
    /// Leave its events and its output to the host.
    #[inline]
    pub fn connection(&mut self, id: ConnectionId) -> Option<&mut Connection> {
        self.touch(id).map(|entry| &mut entry.connection)
    }

    /// Borrows a connection for queries. Unlike [`connection`](Self::connection), this needs no [`poll`](Self::poll)
    /// afterwards.
    pub fn connection_ref(&self, id: ConnectionId) -> Option<&Connection> {
        self.slots.get(id).map(|entry| &entry.connection)
    }

    /// Returns the connection on which new streams to `peer` open.
    pub fn connection_to(&self, peer: &PeerId) -> Option<ConnectionId> {
        self.node.connection_to(peer)
    }

    #[inline]
    fn advance(&mut self, now: Instant) {
        self.now = self.now.max(now);
    }

    /// Borrows a connection in order to change it, and queues it for the next poll.
    #[inline]
    fn touch(&mut self, id: ConnectionId) -> Option<&mut Entry> {
        // A program that has just banned a peer reads on without a poll.
        self.check_bans();
        let entry = self.slots.get_mut(id)?;
        entry.enqueue(&mut self.queue);
        Some(entry)
    }

    #[inline]
    fn check_bans(&mut self) {
        if self.known_bans != self.node.ban_count() {
            self.drop_banned_input();
        }
    }

    /// Drops the input of banned peers, also on the closed connections that the node has forgotten.
    #[cold]
    #[inline(never)]
    fn drop_banned_input(&mut self) {
        self.known_bans = self.node.ban_count();
        for entry in self.slots.entries_mut() {
            if entry.connection.has_node() && entry.connection.peer().is_some_and(|peer| self.node.is_banned(&peer)) {
                entry.connection.drop_input();
            }
        }
    }
}

fn with_services(protocols: &ProtocolSet) -> ProtocolSet {
    services::PROTOCOLS.iter().chain(protocols.iter()).cloned().collect()
}
