//! Statistics of a node.

use crate::{connection::DenyReason, link::Report, node::Event};

/// A node's current gauges and its cumulative counters. Cheap to collect.
#[derive(Clone, Copy, PartialEq, Eq, Default, Debug)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
#[non_exhaustive]
pub struct NodeStats {
    /// Peers in the address book.
    pub known_peers: usize,
    /// Persistent peers in the address book.
    pub persistent_peers: usize,
    /// [Tracked](crate::node::Node::tracked) peers, whether or not they are in the book.
    pub tracked_peers: usize,
    /// Connections, including those being made or closed.
    pub connections: usize,
    /// Connections that the other end dialed.
    pub inbound: usize,
    /// Connections that this node dialed.
    pub outbound: usize,
    /// Connections that are open and not being closed.
    pub open: usize,
    /// Inbound connections that are neither open nor being closed.
    pub pending_inbound: usize,
    /// Addresses that are being resolved, dialed or upgraded.
    pub dialing: usize,
    /// Peers with an address that is queued for dialing.
    pub queued: usize,
    /// Bans in force.
    pub bans: usize,
    /// Counters since the node was created.
    pub counters: Counters,
}

/// Counters since the node was created. They never decrease.
#[derive(Clone, Copy, PartialEq, Eq, Default, Debug)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
#[non_exhaustive]
pub struct Counters {
    /// Dials started. Those that neither succeeded nor failed are in progress, were aborted, or ended because the peer
    /// connected first.
    pub dials_begun: u64,
    /// Dials that led to an open connection.
    pub dials_succeeded: u64,
    /// Dials that failed because every address failed.
    pub dials_failed: u64,
    /// Connections that opened.
    pub connections_opened: u64,
    /// Connections that had opened and have closed.
    pub connections_closed: u64,
    /// Connections that closed before they had opened.
    pub connections_failed: u64,
    /// Connections that were closed because there were too many, or to make room for a persistent or protected peer.
    pub connections_trimmed: u64,
    /// Inbound connections that were closed during their handshake to make room for others.
    #[cfg_attr(feature = "serde", serde(default))]
    pub pending_evicted: u64,
    /// Bytes received on connections that have closed, including handshake and overhead.
    pub bytes_received: u64,
    /// Bytes sent on connections that have closed, including handshake and overhead.
    pub bytes_sent: u64,
    /// Bans that began, manual and automatic.
    pub bans_begun: u64,
    /// Peers that were evicted from the address book to make room for others.
    pub book_evictions: u64,
    /// Events that were dropped; see [`Node::lost_events`](crate::node::Node::lost_events).
    pub lost_events: u64,
    /// Connections that this node has refused.
    pub refused: Refusals,
}

/// Numbers of refused transports and peers, by [`DenyReason`].
#[derive(Clone, Copy, PartialEq, Eq, Default, Debug)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
#[non_exhaustive]
pub struct Refusals {
    /// [`DenyReason::Banned`].
    pub banned: u64,
    /// [`DenyReason::Limit`].
    pub limit: u64,
    /// [`DenyReason::Duplicate`].
    pub duplicate: u64,
    /// [`DenyReason::SelfDial`].
    pub self_dial: u64,
    /// [`DenyReason::Cooldown`].
    pub cooldown: u64,
    /// [`DenyReason::RateLimited`].
    pub rate_limited: u64,
    /// [`DenyReason::ShuttingDown`].
    pub shutting_down: u64,
}

impl Refusals {
    pub(in crate::node) fn count(&mut self, reason: DenyReason) {
        increase(match reason {
            DenyReason::Banned => &mut self.banned,
            DenyReason::Limit => &mut self.limit,
            DenyReason::Duplicate => &mut self.duplicate,
            DenyReason::SelfDial => &mut self.self_dial,
            DenyReason::Cooldown => &mut self.cooldown,
            DenyReason::RateLimited => &mut self.rate_limited,
            DenyReason::ShuttingDown => &mut self.shutting_down,
        });
    }
}

impl Counters {
    /// Counts an event, whether the application takes it or not.
    pub(in crate::node) fn count(&mut self, event: &Event) {
        match event {
            Event::Opened { .. } => increase(&mut self.connections_opened),
            Event::Closed { was_open: true, .. } => increase(&mut self.connections_closed),
            Event::Closed { was_open: false, .. } => increase(&mut self.connections_failed),
            Event::Denied { reason, .. } => self.refused.count(*reason),
            Event::Banned { .. } => increase(&mut self.bans_begun),
            Event::DialFailed { .. } => increase(&mut self.dials_failed),
            Event::AddrDialed { outcome, .. } if outcome.reached.is_empty() => increase(&mut self.dials_failed),
            Event::AddrDialed { .. } => increase(&mut self.dials_succeeded),
            Event::State { .. }
            | Event::Unbanned { .. }
            | Event::AddrRefused { .. }
            | Event::LimitReached { .. }
            | Event::HandshakeFailed { .. }
            | Event::Failing { .. }
            | Event::Recovered { .. }
            | Event::PathChanged { .. }
            | Event::StaysRelayed { .. }
            | Event::Undelivered(_)
            | Event::Undecodable { .. }
            | Event::HandlerFailed { .. }
            | Event::Unread { .. }
            | Event::Woke
            | Event::Searching { .. }
            | Event::MessageTooLong { .. } => {}
        }
    }

    /// Counts the traffic in the last report of a closed connection.
    pub(in crate::node) fn count_traffic(&mut self, last: &Report) {
        self.bytes_received = self.bytes_received.saturating_add(last.stats.bytes_received);
        self.bytes_sent = self.bytes_sent.saturating_add(last.stats.bytes_sent);
    }
}

pub(crate) fn increase(counter: &mut u64) {
    *counter = counter.saturating_add(1);
}
