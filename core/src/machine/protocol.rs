//! The part of the contract that all three forms share.

use super::{InboundLimits, Limits, Wish};
use crate::{
    Instant, InvalidProtocolId, Multiaddr, PeerId, ProtocolId, Role, SignedPeerRecord,
    connection::{Priority, Tracking},
    metrics::Metrics,
    node::{Dialed, Event, FailedAttempt, Node, Path, Scope},
    protocol::identify::RemoteInfo,
};

/// The part of a machine that does not depend on its form: names, peers, time, commands and events.
///
/// The same calls must have the same results. Time comes in as `now`, and randomness as a [`Seed`](crate::Seed) for the
/// constructor. Every `poll_*` method is called again after any input, and after the application has used the machine.
#[allow(unused_variables, reason = "the names document the methods")]
#[doc(alias = "NetworkBehaviour")]
pub trait Protocol {
    /// The machine's output for the application.
    type Event;

    /// The protocols to propose on new streams, the preferred one first. Must not change.
    fn protocols(&self) -> &[ProtocolId];

    /// The protocols for which peers can open streams; by default the proposed ones. Must not change.
    ///
    /// Empty for an exchange or dialogue that is only a client.
    fn served(&self) -> &[ProtocolId] {
        self.protocols()
    }

    /// Whether identify lists the [served](Self::served) protocols. Peers can open streams either way. Default: true.
    fn is_announced(&self) -> bool {
        true
    }

    /// The limits under which the machine runs. Must not change.
    fn limits(&self) -> Limits {
        Limits::default()
    }

    /// How fast peers can begin exchanges or dialogues. Can change at any time; by default there is no limit.
    fn inbound_limits(&self) -> InboundLimits {
        InboundLimits::default()
    }

    /// The share of a connection's bandwidth for each of the machine's streams. Must not change.
    fn priority(&self) -> Priority {
        Priority::Normal
    }

    /// Handles a peer that has connected, whether or not it speaks the protocol. Comes before any message from it.
    fn handle_connected(&mut self, now: Instant, connection_info: &Arrival) {}

    /// Handles new information that a connected peer has sent about itself.
    fn handle_identified(&mut self, now: Instant, peer: &PeerId, info: &RemoteInfo) {}

    /// Handles the end of a peer's connection. A peer that moves to another connection disconnects and connects again.
    fn handle_disconnected(&mut self, now: Instant, peer: &PeerId) {}

    /// Follows a disconnection at once if the peer only moves to another connection, as after a hole punch.
    fn handle_moving(&mut self, now: Instant, peer: &PeerId) {}

    /// Handles a failed [`Wish::Connect`]. `attempts` is empty if the dial was cancelled or could not begin.
    ///
    /// A dial can fail without any time passing, so wait before the next one.
    fn handle_dial_failed(&mut self, now: Instant, peer: &PeerId, attempts: &[FailedAttempt]) {}

    /// Notes an event of the node about a dial of any of its parts, a search or a sleep. Events can be lost.
    #[doc(hidden)]
    fn note_node_event(&mut self, event: &Event) {}

    /// Drops the input of [banned](Node::is_banned) peers that the application has not taken. Follows each change of bans.
    #[doc(hidden)]
    fn drop_banned(&mut self, node: &Node) {}

    /// Handles the end of a [`Wish::Dial`]. The peers that it has reached can arrive before or after this call.
    ///
    /// A dial can fail without any time passing, so wait before the next one.
    fn handle_dialed(&mut self, now: Instant, outcome: &Dialed) {}

    /// Handles the response to [`Wish::KnownPeers`], the most promising peer first.
    fn handle_known_peers(&mut self, now: Instant, peers: &[PeerId]) {}

    /// Handles the response to [`Wish::LastHeard`]. `at` is `None` if the peer is not connected.
    fn handle_last_heard(&mut self, now: Instant, peer: &PeerId, at: Option<Instant>) {}

    /// Handles the beginning of the node's shutdown. Comes once, also to a machine that is started later.
    ///
    /// Refuse new work of peers from now on, so that they cannot prolong the shutdown. Go on taking the application's
    /// calls, because its running handlers can need the machine.
    fn handle_draining(&mut self, now: Instant) {}

    /// Handles the end of the application's work in a shutdown. Comes once, after
    /// [`handle_draining`](Self::handle_draining).
    ///
    /// Fail the application's calls from now on. Connections are still open: messages that the machine writes in response
    /// are sent, and the shutdown waits for the [work](Self::pending_work) that it begins here.
    fn handle_shutdown(&mut self, now: Instant) {}

    /// Counts the application's calls that have no result yet. Leave out cancelled calls and background work.
    ///
    /// A shutdown keeps the whole node usable while there are any. Those that are left at its deadline make it fail with
    /// [`StillCalling`](crate::node::UndeliveredCause::StillCalling) and the first of the [protocols](Self::protocols).
    /// It is called often, so it must be cheap.
    fn pending_calls(&self) -> usize {
        0
    }

    /// Counts the work that the machine has accepted and must finish, such as the requests of peers.
    ///
    /// A shutdown waits until it is 0, both before and after [`handle_shutdown`](Self::handle_shutdown). Work that is left
    /// at the deadline makes it fail with [`Stopped`](crate::node::UndeliveredCause::Stopped). It is called often, so it
    /// must be cheap.
    fn pending_work(&self) -> usize {
        0
    }

    /// Whether the protocol recovers from lost messages by itself. Must not change.
    ///
    /// If not, as by default, a shutdown or a disconnect waits for the messages and responses that the machine has
    /// written. Those that cannot be sent are [reported](crate::node::Event::Undelivered). A shutdown also waits for
    /// the responses that the machine has put off.
    fn is_best_effort(&self) -> bool {
        false
    }

    /// How connections treat the machine's streams. Septa's own best-effort machines declare more than that they are.
    #[doc(hidden)]
    fn tracking(&self) -> Tracking {
        if self.is_best_effort() { Tracking::BestEffort } else { Tracking::Reported }
    }

    /// Returns the next request to the node.
    #[doc(alias = "poll_command")]
    fn poll_wish(&mut self) -> Option<Wish> {
        None
    }

    /// Returns the next event for the application.
    ///
    /// Not called while [`Limits::max_events`] wait. Input from peers stops then, so the machine only needs to bound
    /// the events that its own timers and requests cause.
    fn poll_event(&mut self) -> Option<Self::Event> {
        None
    }

    /// Whether the machine bounds all its events itself, so that input goes on while they wait. Must not change.
    fn bounds_events(&self) -> bool {
        false
    }

    /// The earliest instant at which [`handle_timeout`](Self::handle_timeout) has something to do.
    fn poll_timeout(&self) -> Option<Instant> {
        None
    }

    /// Processes everything that is due at `now`. The call can be late.
    fn handle_timeout(&mut self, now: Instant) {}

    /// Adds the machine's numbers to those of its node.
    fn collect_metrics(&self, now: Instant, metrics: &mut Metrics) {}
}

/// Describes the connection to a peer that has just connected.
#[derive(Clone, PartialEq, Eq, Debug)]
#[non_exhaustive]
#[doc(alias("ConnectionInfo", "ConnectionEstablished"))]
pub struct Arrival {
    /// The peer.
    pub id: PeerId,
    /// The role of this end of the connection.
    pub role: Role,
    /// The address of the peer's end of the connection.
    pub remote: Multiaddr,
    /// The address of this end of the connection, if the transport knows it.
    pub local: Option<Multiaddr>,
    /// Whether the connection is direct or relayed.
    pub path: Path,
    /// A value that is equal on both ends and unique to the connection. A proof that covers it cannot be replayed.
    pub channel_binding: [u8; 32],
    /// The peer's identify information; `None` if it refused, or sent none within [`Limits::identify_timeout`].
    pub info: Option<RemoteInfo>,
    pub(crate) min_scope: Scope,
}

impl Arrival {
    /// Describes a peer, for a [`Transport`](super::Transport) or a unit test.
    pub fn new(id: PeerId, role: Role, remote: Multiaddr, channel_binding: [u8; 32], info: Option<RemoteInfo>) -> Self {
        Self { id, role, remote, local: None, path: Path::Direct, channel_binding, info, min_scope: Scope::Machine }
    }

    /// Sets the address of this end and the path of the connection.
    #[must_use]
    pub fn with_path(self, local: Multiaddr, path: Path) -> Self {
        Self { local: Some(local), path, ..self }
    }

    /// Widens the [scope](Self::scope) to the one that the node has found. `None` if it no longer knows.
    #[doc(hidden)]
    #[must_use]
    pub fn with_scope(self, scope: Option<Scope>) -> Self {
        Self { min_scope: scope.unwrap_or(Scope::Global), ..self }
    }

    /// The narrowest scope of the addresses that the peer can name and should be told.
    ///
    /// It is that of [`remote`](Self::remote), or wider for a web page, a circuit and the client of a proxy.
    pub fn scope(&self) -> Scope {
        Scope::of(&self.remote).unwrap_or(Scope::Global).max(self.min_scope)
    }

    /// The addresses that the peer has announced: the signed ones if there is a [record](Self::record).
    pub fn addrs(&self) -> &[Multiaddr] {
        self.info.as_ref().map_or(&[], RemoteInfo::addrs)
    }

    /// The peer's signed record, if it has sent a valid one. It can be passed on to other peers.
    pub fn record(&self) -> Option<&SignedPeerRecord> {
        self.info.as_ref()?.peer_record()
    }
}

/// The peer has broken the protocol. Its stream is reset, and it is reported to the node, which bans repeat offenders.
#[derive(Clone, Copy, PartialEq, Eq, Debug, thiserror::Error)]
#[error("the peer has broken the protocol")]
pub struct Violation;

/// Why an exchange or a dialogue has failed.
#[derive(Clone, Copy, PartialEq, Eq, Debug, thiserror::Error)]
#[non_exhaustive]
pub enum Failure {
    /// The peer was not connected, and the dial failed. Nothing was sent.
    ///
    /// This can happen without any time passing, so wait before the next attempt.
    #[error("the peer cannot be reached")]
    Unreachable,
    /// The peer serves none of the proposed protocols.
    #[error("the peer does not serve the protocol")]
    Unsupported,
    /// The time allowed has passed.
    #[error("the peer did not answer in time")]
    TimedOut,
    /// The peer finished the stream where a message was expected.
    #[error("the peer closed the stream without an answer")]
    Closed,
    /// One end reset the stream, for example because it had too many.
    #[error("the stream was reset")]
    Reset,
    /// The connection has ended, or the machine was stopped.
    #[error("the connection has ended")]
    Disconnected,
    /// A message was too long or malformed; see [`Violation`].
    #[error("the peer has broken the protocol")]
    Violation,
}

/// The caller does not serve the protocol.
#[derive(Clone, PartialEq, Eq, Debug, thiserror::Error)]
#[non_exhaustive]
pub enum AcceptError {
    /// Another part of the program, or the node itself, already serves the protocol.
    #[error("{protocol} is already served by this node")]
    Taken {
        /// The protocol.
        protocol: ProtocolId,
    },
    /// The node was shut down.
    #[error("the node was shut down")]
    ShutDown,
    /// The node is a [bare](crate::Host::bare) host.
    #[error("a bare host runs no machines")]
    Bare,
    /// The machine was created with this peer id, which is not the host's.
    #[error("the machine was created for {0}, and this host has another identity")]
    OtherPeer(PeerId),
    /// The text is not the name of a protocol.
    #[error(transparent)]
    InvalidProtocol(InvalidProtocolId),
    /// The host's [`max_heap`](crate::host::HostBuilder::max_heap) has no room for the machine beside a connection.
    #[error("the machine does not fit into max_heap; raise that to {needed} bytes, or lower the machine's limits")]
    HeapTooSmall {
        /// The heap that would do with the present limits, in bytes.
        needed: usize,
    },
}
