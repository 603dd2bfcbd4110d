//! The node's record of one connection.

use alloc::boxed::Box;

use crate::{
    Instant, PeerId, Role,
    connection::Usage,
    link::{Mailbox, Report, ToConnection},
    node::{AttemptId, Endpoints, Prefix, Scope},
    trace::Span,
};

/// The node's record of a connection. Removed once the connection has closed.
#[derive(Debug)]
pub(crate) struct Entry {
    /// The peer that is being dialed. For a listener or the dial of an address, known once the peer is authenticated.
    pub(crate) peer: Option<PeerId>,
    pub(crate) role: Role,
    pub(crate) endpoints: Endpoints,
    /// Whether it is a circuit. The details are kept elsewhere, so that direct connections do not pay for them.
    pub(crate) is_relayed: bool,
    /// Whether it is a [restricted](crate::node::Circuit::is_restricted) circuit.
    pub(crate) is_restricted: bool,
    /// The dial attempt that the connection belongs to, until it is open.
    pub(crate) attempt: Option<AttemptId>,
    /// The network under which an inbound connection is counted.
    pub(crate) prefix: Option<Prefix>,
    /// Whether it comes from a trusted proxy that has not named its client yet.
    pub(crate) is_proxy: bool,
    /// The narrowest scope that the peer can have, whatever its IP.
    pub(crate) min_scope: Scope,
    /// Whether it was accepted beyond the limits, in case its peer is persistent or protected.
    pub(crate) is_reserved: bool,
    /// Whether this node closed it during its handshake to make room for another one.
    pub(crate) is_evicted: bool,
    /// Whether it counts for [`Config::max_per_peer`](crate::node::Config::max_per_peer), until it has closed.
    pub(crate) is_admitted: bool,
    /// Whether its admission waits until another dialed connection has opened or closed, or for a failover.
    pub(crate) is_deferred: bool,
    /// Its place among the deferred connections. The lowest is admitted first.
    pub(crate) rank: PathOverlap,
    /// Whether the machine has [lost](crate::node::Node::handle_interfaces) its local address.
    pub(crate) has_lost_address: bool,
    /// Whether its peer has refused work, so that any [new connection](crate::node::Node::dial_successor) replaces it.
    pub(crate) awaits_successor: bool,
    /// Whether the process at the other end has said that it is shutting down.
    pub(crate) is_shutting_down: bool,
    /// Whether this node has dialed it by itself, as for a mesh or a relay, and not for a call of the application.
    pub(crate) is_unprompted: bool,
    /// The port of its peer's [pin](crate::node::Node::pin) when it was dialed.
    pub(crate) pinned_port: Option<u16>,
    /// Changed only by `Connections::set_phase`, which keeps the counts.
    pub(crate) phase: Phase,
    pub(crate) outbox: Mailbox<ToConnection>,
    /// Its last report. Boxed, as many connections are never asked for one.
    pub(crate) report: Option<Box<Report>>,
    /// The part of its traffic that is in the node's sums.
    pub(crate) counted: Option<Box<Usage>>,
    pub(crate) messages: MessageCounts,
    /// When its transport was connected.
    pub(crate) created: Instant,
    /// Lasts until it has opened.
    pub(crate) handshake: Span,
}

/// Numbers of messages that were exchanged with a peer.
#[derive(Clone, Copy, PartialEq, Eq, Default, Debug)]
pub struct MessageCounts {
    pub(crate) received: u64,
    pub(crate) sent: u64,
}

impl MessageCounts {
    pub(crate) fn received(count: u64) -> Self {
        Self { received: count, sent: 0 }
    }

    pub(crate) fn sent(count: u64) -> Self {
        Self { received: 0, sent: count }
    }

    /// Adds `other` to these numbers.
    pub fn add(&mut self, other: Self) {
        self.received = self.received.saturating_add(other.received);
        self.sent = self.sent.saturating_add(other.sent);
    }
}

/// How much of its path a replacement shares with a silent connection, from the best choice to the worst.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub(crate) enum PathOverlap {
    OtherTransport,
    OtherFamily,
    OtherIp,
    SameIp,
    Relayed,
}

/// The phase of a connection. It only advances, except that a duplicate can return from `Retiring` to `Open`.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub(crate) enum Phase {
    /// The handshake is in progress.
    Upgrading,
    /// The peer was admitted.
    Admitted,
    Open {
        since: Instant,
        is_ready: bool,
    },
    /// Another connection replaces it, and its streams can finish.
    Retiring {
        since: Instant,
        /// `None` if it is never used again.
        standby: Option<Standby>,
    },
    /// This node is closing it. `since` is when it opened, if it did.
    Leaving {
        since: Option<Instant>,
    },
}

/// The condition on which a retiring connection is used again.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub(crate) struct Standby {
    /// The probe that it must answer.
    pub(crate) probe: u32,
    /// Whether it retires only because that answer is late. Otherwise it returns only if no other connection is open.
    pub(crate) is_preferred: bool,
}

impl Entry {
    pub(crate) fn new(role: Role, peer: Option<PeerId>, attempt: Option<AttemptId>, endpoints: Endpoints) -> Self {
        Self {
            peer,
            role,
            endpoints,
            is_relayed: false,
            is_restricted: false,
            attempt,
            prefix: None,
            is_proxy: false,
            min_scope: Scope::Machine,
            is_reserved: false,
            is_evicted: false,
            is_admitted: false,
            is_deferred: false,
            rank: PathOverlap::OtherTransport,
            has_lost_address: false,
            awaits_successor: false,
            is_shutting_down: false,
            is_unprompted: false,
            pinned_port: None,
            phase: Phase::Upgrading,
            outbox: Mailbox::default(),
            report: None,
            counted: None,
            messages: MessageCounts::default(),
            created: Instant::EPOCH,
            handshake: Span::default(),
        }
    }

    pub(crate) fn accepted(endpoints: Endpoints) -> Self {
        Self::new(Role::Listener, None, None, endpoints)
    }

    pub(crate) fn dialed(peer: Option<PeerId>, attempt: AttemptId, endpoints: Endpoints) -> Self {
        Self::new(Role::Dialer, peer, Some(attempt), endpoints)
    }

    pub(crate) fn is_ready(&self) -> bool {
        matches!(self.phase, Phase::Open { is_ready: true, .. }) && !self.is_restricted
    }

    /// Whether it would be ready if its circuit were not restricted.
    pub(crate) fn is_only_restricted(&self) -> bool {
        matches!(self.phase, Phase::Open { is_ready: true, .. }) && self.is_restricted
    }

    pub(crate) fn is_present(&self) -> bool {
        matches!(self.phase, Phase::Open { .. })
    }

    /// Whether it counts towards the watermarks. A retiring connection does, because its peer can keep it open with an
    /// active stream.
    pub(crate) fn counts_as_open(&self) -> bool {
        matches!(self.phase, Phase::Open { .. } | Phase::Retiring { .. })
    }

    pub(crate) fn is_arriving(&self) -> bool {
        matches!(self.phase, Phase::Upgrading | Phase::Admitted)
    }

    pub(crate) fn is_leaving(&self) -> bool {
        matches!(self.phase, Phase::Retiring { .. } | Phase::Leaving { .. })
    }

    /// Whether the peer has answered this probe, or a later one that has replaced it.
    pub(crate) fn has_answered(&self, probe: u32) -> bool {
        self.report.as_ref().is_some_and(|report| report.probe >= probe)
    }

    /// Its standby, if it has answered that probe and could take streams again.
    pub(crate) fn live_standby(&self) -> Option<Standby> {
        let Phase::Retiring { standby: Some(standby), .. } = self.phase else { return None };
        let is_usable = |report: &Report| !report.is_closing && !report.lacks_ids && report.silence.is_none();
        (self.has_answered(standby.probe) && self.report.as_deref().is_some_and(is_usable)).then_some(standby)
    }

    pub(crate) fn since(&self) -> Option<Instant> {
        match self.phase {
            Phase::Open { since, .. } | Phase::Retiring { since, .. } => Some(since),
            Phase::Leaving { since } => since,
            Phase::Upgrading | Phase::Admitted => None,
        }
    }
}
