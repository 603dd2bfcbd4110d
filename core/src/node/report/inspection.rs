//! Views of a node's state, for debugging and monitoring.
//!
//! These types are plain owned data. They cannot change the node and contain no secrets. Times are relative to the
//! node's current time.

use alloc::{collections::BTreeSet, vec::Vec};
use core::time::Duration;

use crate::{
    ConnectionId, Multiaddr, PeerId, Role,
    connection::{ProtocolStats, Stats},
    node::{
        BanReason, BanSubject, Counters, Intent, LimitNear, Misbehaviour, Node, NodeStats, Path, PeerState,
        connections::entry::{Entry, Phase},
    },
};

/// A view of a node's whole state, for debugging.
#[derive(Clone, PartialEq, Eq, Debug)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
#[non_exhaustive]
pub struct DebugSnapshot {
    /// The node's own id.
    pub local: PeerId,
    /// The node's statistics.
    pub stats: NodeStats,
    /// The limits that are nearly used up.
    pub limits_near: Vec<LimitNear>,
    /// Peers that are persistent, connected, being dialed, or in backoff or cooldown, ordered by id. Other peers are
    /// only in the address book.
    pub peers: Vec<PeerInfo>,
    /// Connections that belong to none of those peers, because the remote is not authenticated yet or was refused.
    pub others: Vec<ConnectionInfo>,
    /// The bans in force.
    pub bans: Vec<BanInfo>,
    /// Whether the node is shutting down and refuses new connections.
    pub shutting_down: bool,
}

/// A node's view of one peer.
#[derive(Clone, PartialEq, Eq, Debug)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
#[non_exhaustive]
pub struct PeerInfo {
    /// The peer's id.
    pub peer: PeerId,
    /// The peer's current state.
    pub state: PeerState,
    /// The application's intent for the peer.
    pub intent: Intent,
    /// Whether the peer is protected from eviction from the book and from connection trimming.
    pub protected: bool,
    /// Number of consecutive failures, counting failed dials and short-lived connections.
    pub failures: u32,
    /// Time until the backoff or cooldown ends; `None` if there is neither.
    pub retry_in: Option<Duration>,
    /// The addresses that are being tried.
    pub dialing: Vec<Multiaddr>,
    /// The peer's misbehaviour score; see [`ScoreConfig`](crate::node::ScoreConfig).
    pub score: u32,
    /// Whether the peer is banned or missing from the allow-list.
    pub banned: bool,
    /// The peer's connections, oldest first.
    pub connections: Vec<ConnectionInfo>,
}

/// A node's view of one connection.
#[derive(Clone, PartialEq, Eq, Debug)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
#[non_exhaustive]
pub struct ConnectionInfo {
    /// The connection's id.
    pub id: ConnectionId,
    /// Whether this node dialed or accepted the connection.
    pub role: Role,
    /// The local address.
    pub local: Multiaddr,
    /// The remote address.
    pub remote: Multiaddr,
    /// Whether the connection is direct or relayed.
    #[cfg_attr(feature = "serde", serde(default))]
    pub path: Path,
    /// The connection's current phase.
    pub phase: ConnectionPhase,
    /// Time since the connection opened; `None` if it has not opened.
    pub age: Option<Duration>,
    /// The round-trip time in the connection's latest report.
    pub rtt: Option<Duration>,
    /// The statistics in the connection's latest report; all zero if there is none.
    pub stats: Stats,
    /// Stream traffic by protocol. The node leaves this empty; the driver fills it in by querying the connection.
    pub protocols: Vec<ProtocolStats>,
}

/// A phase in the life of a connection.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Debug)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize), serde(rename_all = "snake_case"))]
#[non_exhaustive]
pub enum ConnectionPhase {
    /// The handshake is in progress.
    Upgrading,
    /// The peer was admitted.
    Admitted,
    /// The connection is open, but the application handshake has not finished, or it is a restricted circuit.
    Open,
    /// The connection is ready for streams.
    Ready,
    /// This node is closing the connection.
    Closing,
}

/// A ban in force.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
#[non_exhaustive]
pub struct BanInfo {
    /// The banned peer or network.
    pub subject: BanSubject,
    /// The reason.
    pub reason: BanReason,
    /// Time until the ban ends; `None` if it is permanent.
    pub left: Option<Duration>,
    /// Number of consecutive automatic bans of the subject, including this one.
    pub offences: u32,
    /// The offence that has led to an automatic ban; see [`Node::ban_cause`].
    #[cfg_attr(feature = "serde", serde(default))]
    pub cause: Option<Misbehaviour>,
}

impl Node {
    /// Returns the current statistics, in constant time.
    pub fn stats(&self) -> NodeStats {
        NodeStats {
            known_peers: self.book.len(),
            persistent_peers: self.book.persistent(),
            tracked_peers: self.peers.len(),
            connections: self.connections.len(),
            inbound: self.connections.inbound(),
            outbound: self.connections.len().saturating_sub(self.connections.inbound()),
            open: self.connections.open(),
            pending_inbound: self.connections.pending().len(),
            dialing: self.dialer.attempts().len(),
            queued: self.dialer.queue().len(),
            bans: self.bans.running(),
            counters: Counters { book_evictions: self.book.evictions(), ..self.reports.counters },
        }
    }

    /// Returns the node's view of a peer as of the latest `now`, or `None` if the peer is unknown.
    pub fn peer_info(&self, peer: &PeerId) -> Option<PeerInfo> {
        let tracked = self.peers.get(peer);
        let banned = self.is_banned_id(peer);
        let score = self.score(peer);
        if tracked.is_none() && !self.book.contains(peer) && !banned && score == 0 {
            return None;
        }

        let until = tracked.and_then(|tracked| tracked.until);
        let attempts = tracked.and_then(|tracked| tracked.dial.as_ref()).map_or(&[][..], |dial| dial.attempts());
        let connections = tracked.map_or(&[][..], |tracked| &tracked.connections);

        Some(PeerInfo {
            peer: *peer,
            state: self.state(peer),
            intent: tracked.map(|tracked| tracked.intent).or(self.book.intent(peer)).unwrap_or(Intent::Dormant),
            protected: self.book.is_protected(peer),
            failures: tracked.map_or(0, |tracked| tracked.failures),
            retry_in: until.map(|until| until.saturating_duration_since(self.now)),
            dialing: attempts.iter().map(|attempt| attempt.candidate.addr.clone()).collect(),
            score,
            banned,
            connections: connections.iter().filter_map(|id| self.connection_info(*id)).collect(),
        })
    }

    /// Returns a view of the node's whole state as of the latest `now`.
    ///
    /// Its cost in time and memory grows with the number of [tracked](Self::tracked) peers, connections and bans.
    pub fn debug_snapshot(&self) -> DebugSnapshot {
        let listed: BTreeSet<_> = self.peers.iter().flat_map(|(_, peer)| &peer.connections).copied().collect();
        let others = self.connections.keys().filter(|id| !listed.contains(id));
        DebugSnapshot {
            local: self.local,
            stats: self.stats(),
            limits_near: self.limits_near(),
            peers: self.peers.keys().filter_map(|peer| self.peer_info(peer)).collect(),
            others: others.filter_map(|id| self.connection_info(*id)).collect(),
            bans: self.ban_infos().collect(),
            shutting_down: self.stage.refuses_inbound(),
        }
    }

    fn connection_info(&self, id: ConnectionId) -> Option<ConnectionInfo> {
        let entry = self.connections.get(&id)?;
        let report = entry.report.as_deref();
        Some(ConnectionInfo {
            id,
            role: entry.role,
            local: entry.endpoints.local.clone(),
            remote: entry.endpoints.remote.clone(),
            path: self.path(id)?,
            phase: phase(entry),
            age: entry.since().map(|since| self.now.saturating_duration_since(since)),
            rtt: report.and_then(|report| report.rtt),
            stats: report.map(|report| report.stats).unwrap_or_default(),
            protocols: Vec::new(),
        })
    }

    fn ban_infos(&self) -> impl Iterator<Item = BanInfo> {
        self.bans().map(|ban| BanInfo {
            subject: ban.subject,
            reason: ban.reason,
            left: ban.ends.map(|ends| ends.saturating_duration_since(self.now)),
            offences: ban.offences,
            cause: self.ban_cause(ban.subject),
        })
    }
}

fn phase(entry: &Entry) -> ConnectionPhase {
    match entry {
        _ if entry.is_ready() => ConnectionPhase::Ready,
        _ if entry.is_present() => ConnectionPhase::Open,
        _ if entry.is_leaving() => ConnectionPhase::Closing,
        _ if entry.phase == Phase::Admitted => ConnectionPhase::Admitted,
        _ => ConnectionPhase::Upgrading,
    }
}
