//! The connections of a node, from their admission until they have closed.

use alloc::{boxed::Box, vec::Vec};

use super::{
    Action, AttemptId, DialFailure, Endpoints, Event, Misbehaviour, Node, Prefix, Scope, Undelivered, dial::Target,
    loss::Loss, transition::Input,
};
use crate::{
    ConnectionId, Instant, PeerId, Role,
    connection::{CloseReason, DenyReason, Usage, codes},
    link::{ConnectionMessage, Mailbox, NodeMessage, Report, ToConnection, ToNode},
    span,
    trace::Span,
};

/// The node's record of a connection. Removed once the connection has closed.
#[derive(Debug)]
pub(super) struct Entry {
    /// The peer that is being dialed. For a listener or the dial of an address, known once the peer is authenticated.
    pub(super) peer: Option<PeerId>,
    pub(super) role: Role,
    pub(super) endpoints: Endpoints,
    /// Whether it is a circuit. The details are kept elsewhere, so that direct connections do not pay for them.
    pub(super) is_relayed: bool,
    /// Whether it is a [restricted](super::Circuit::is_restricted) circuit.
    pub(super) is_restricted: bool,
    /// The dial attempt that the connection belongs to, until it is open.
    pub(super) attempt: Option<AttemptId>,
    /// The network under which an inbound connection is counted.
    pub(super) prefix: Option<Prefix>,
    /// Whether it comes from a trusted proxy that has not named its client yet.
    pub(super) is_proxy: bool,
    /// The narrowest scope that the peer can have, whatever its IP.
    pub(super) min_scope: Scope,
    /// Whether it was accepted beyond the limits, in case its peer is persistent or protected.
    pub(super) is_reserved: bool,
    /// Whether this node closed it during its handshake to make room for another one.
    pub(super) is_evicted: bool,
    /// Whether it counts for [`Config::max_per_peer`](super::Config::max_per_peer), until it has closed.
    pub(super) is_admitted: bool,
    /// Whether its admission waits until another dialed connection has opened or closed, or for a failover.
    pub(super) is_deferred: bool,
    /// Its place among the deferred connections. The lowest is admitted first.
    pub(super) rank: u8,
    /// Whether the machine has [lost](Node::handle_interfaces) its local address.
    pub(super) has_lost_address: bool,
    /// Whether its peer is shutting down, so that any [new connection](Node::dial_successor) replaces it.
    pub(super) awaits_successor: bool,
    /// The port of its peer's [pin](Node::pin) when it was dialed.
    pub(super) pinned_port: Option<u16>,
    pub(super) phase: Phase,
    pub(super) outbox: Mailbox<ToConnection>,
    /// Its last report. Boxed, as many connections are never asked for one.
    pub(super) report: Option<Box<Report>>,
    /// The part of its traffic that is in the node's sums.
    pub(super) counted: Option<Box<Usage>>,
    pub(super) messages: MessageCounts,
    /// When its transport was connected.
    pub(super) created: Instant,
    /// Lasts until it has opened.
    pub(super) handshake: Span,
}

/// Numbers of messages that were exchanged with a peer.
#[derive(Clone, Copy, PartialEq, Eq, Default, Debug)]
#[doc(hidden)]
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

    pub(crate) fn add(&mut self, other: Self) {
        self.received = self.received.saturating_add(other.received);
        self.sent = self.sent.saturating_add(other.sent);
    }
}

/// The phase of a connection, which only advances.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub(super) enum Phase {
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
    },
    /// This node is closing it. `since` is when it opened, if it did.
    Leaving {
        since: Option<Instant>,
    },
}

impl Entry {
    pub(super) fn new(role: Role, peer: Option<PeerId>, attempt: Option<AttemptId>, endpoints: Endpoints) -> Self {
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
            rank: 0,
            has_lost_address: false,
            awaits_successor: false,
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

    pub(super) fn accepted(endpoints: Endpoints) -> Self {
        Self::new(Role::Listener, None, None, endpoints)
    }

    pub(super) fn dialed(peer: Option<PeerId>, attempt: AttemptId, endpoints: Endpoints) -> Self {
        Self::new(Role::Dialer, peer, Some(attempt), endpoints)
    }

    pub(super) fn is_ready(&self) -> bool {
        matches!(self.phase, Phase::Open { is_ready: true, .. }) && !self.is_restricted
    }

    /// Whether it would be ready if its circuit were not restricted.
    pub(super) fn is_only_restricted(&self) -> bool {
        matches!(self.phase, Phase::Open { is_ready: true, .. }) && self.is_restricted
    }

    pub(super) fn is_present(&self) -> bool {
        matches!(self.phase, Phase::Open { .. })
    }

    /// Whether it counts towards the watermarks. A retiring connection does, because its peer can keep it open with an
    /// active stream.
    pub(super) fn counts_as_open(&self) -> bool {
        matches!(self.phase, Phase::Open { .. } | Phase::Retiring { .. })
    }

    pub(super) fn is_arriving(&self) -> bool {
        matches!(self.phase, Phase::Upgrading | Phase::Admitted)
    }

    pub(super) fn is_leaving(&self) -> bool {
        matches!(self.phase, Phase::Retiring { .. } | Phase::Leaving { .. })
    }

    /// Whether the peer has answered this probe, or a later one that has replaced it.
    pub(super) fn has_answered(&self, probe: u32) -> bool {
        self.report.as_ref().is_some_and(|report| report.probe >= probe)
    }

    pub(super) fn since(&self) -> Option<Instant> {
        match self.phase {
            Phase::Open { since, .. } | Phase::Retiring { since } => Some(since),
            Phase::Leaving { since } => since,
            Phase::Upgrading | Phase::Admitted => None,
        }
    }
}

impl Node {
    /// Adds a connection whose transport has just connected.
    pub(super) fn add_connection(&mut self, id: ConnectionId, mut entry: Entry) {
        if entry.role == Role::Listener || !self.connections.is_empty() {
            self.note_several_sockets();
        }

        let now = self.now;
        let target = entry.attempt.and_then(|attempt| self.attempts.get(&attempt).copied());
        let none = Span::default();
        let dial = target.and_then(|target| self.dial_of(&target));
        let parent = dial.map_or(&none, |dial| &dial.span);
        let direction = if entry.role == Role::Dialer { "outbound" } else { "inbound" };
        entry.handshake =
            span!(parent: parent, "handshake", "internal", remote = entry.endpoints.remote, direction = direction);
        self.connections.insert(id, Box::new(Entry { created: now, ..entry }));
    }

    /// Handles a message from a connection.
    pub fn handle_connection(&mut self, now: Instant, from: ConnectionId, message: ToNode) {
        self.advance(now);
        if !self.connections.contains_key(&from) {
            return;
        }

        match message.0 {
            NodeMessage::Requested(client) => self.websocket_requested(from, client),
            NodeMessage::Secured { peer } => self.secured(from, peer),
            NodeMessage::Opened { is_ready } => self.opened(from, is_ready),
            NodeMessage::Path(path) => self.handle_quic_path(from, &path),
            NodeMessage::Report(report) => self.reported(from, report),
            NodeMessage::Closed { reason, last } => {
                let loss = Loss::of(&reason);
                if let Some(usage) = &last.usage {
                    self.handle_usage(from, usage);
                }
                self.store_report(from, last);
                self.actions.push_back(Action::Send { to: from, message: ToConnection(ConnectionMessage::Retired) });
                self.closed(from, reason, loss);
            }
        }
    }

    /// Handles a connection whose task ended without sending its final message.
    pub fn handle_connection_lost(&mut self, now: Instant, id: ConnectionId) {
        self.advance(now);
        self.closed(id, CloseReason::Io, Loss::Failure);
    }

    fn opened(&mut self, id: ConnectionId, is_ready: bool) {
        let now = self.now;
        let Some(entry) = self.connections.get_mut(&id) else { return };
        let Some(peer) = entry.peer else { return };

        match entry.phase {
            Phase::Admitted => {
                entry.phase = Phase::Open { since: now, is_ready };
                self.open = self.open.saturating_add(1);
                self.handshake_times.observe(now.saturating_duration_since(entry.created));
                entry.handshake.end(Ok("ok"));
            }
            Phase::Open { since, is_ready: before } => {
                entry.phase = Phase::Open { since, is_ready: is_ready || before };
                if self.relaying.is_some() {
                    self.settle_duplicates(peer);
                }
                return self.settle_peer(peer);
            }
            Phase::Upgrading | Phase::Retiring { .. } | Phase::Leaving { .. } => return,
        }

        let role = entry.role;
        let attempt = entry.attempt.take();
        let endpoints = entry.endpoints.clone();
        self.pending.remove(&id);
        self.book.seen(&peer, now);
        self.book.set_redialable(&peer, true);
        self.tell(Event::Opened { peer, connection: id, role, endpoints });
        if let Some(attempt) = attempt {
            self.attempt_succeeded(peer, attempt);
        }

        if let Some(known) = self.peers.get_mut(&peer) {
            known.is_lost = false;
        }

        let _ = self.step(peer, Input::Opened);
        self.start_queued_dials();
        self.replace_silent(peer);
        self.replace_predecessor(peer);
        self.resume_deferred(peer);
        self.suspect_older(peer, id);
        self.settle_duplicates(peer);
        self.settle_failover(peer);
        self.settle_peer(peer);
        self.trim_opened(id);
    }

    /// Keeps the latest report of a connection, and tells the application of a new loss in it.
    fn store_report(&mut self, id: ConnectionId, report: Box<Report>) {
        let Some(entry) = self.connections.get_mut(&id) else { return };
        let loss = report.loss;
        let known = entry.report.replace(report).and_then(|before| before.loss);
        if let Some((_, cause)) = loss.filter(|_| loss != known) {
            let undelivered = Undelivered::new(entry.peer, None, 0, cause);
            self.tell(Event::Undelivered(undelivered));
        }
    }

    fn reported(&mut self, id: ConnectionId, report: Box<Report>) {
        if report.lacks_ids {
            self.retire_connection(id, codes::connection::NO_ERROR);
        }
        self.store_report(id, report);
        if let Some(peer) = self.connections.get(&id).and_then(|entry| entry.peer) {
            self.settle_duplicates(peer);
            self.settle_failover(peer);
            self.settle_peer(peer);
        }
    }

    /// Handles the end of a connection. Happens exactly once, since it removes the entry.
    fn closed(&mut self, id: ConnectionId, reason: CloseReason, loss: Loss) {
        let Some(mut entry) = self.connections.remove(&id) else { return };
        entry.handshake.end(Err(reason.code()));
        let reported = if entry.is_evicted { CloseReason::Denied(DenyReason::Limit) } else { reason.clone() };
        self.traffic.get_or_insert_default().handle_closed(self.now, &entry, &reported, self.max_remembered);
        // A connection refuses its own identity without asking the node.
        if entry.phase == Phase::Upgrading && reason == CloseReason::Denied(DenyReason::SelfDial) {
            self.counters.refused.count(DenyReason::SelfDial);
        }

        self.pending_outboxes.remove(&id);
        if let Some(last) = &entry.report {
            self.counters.count_traffic(last);
        }

        if entry.counts_as_open() {
            self.open = self.open.saturating_sub(1);
        }
        self.forget_rates();
        if let Some(prefix) = entry.prefix {
            self.prefixes.remove(prefix);
        }
        if entry.role == Role::Listener {
            self.inbound = self.inbound.saturating_sub(1);
        }
        self.pending.remove(&id);

        let was_open = entry.since().is_some();
        // This node has turned the peer away or closed the connection, or the peer has after a complete handshake.
        let is_deliberate =
            matches!(reported, CloseReason::Denied(_) | CloseReason::Local | CloseReason::Remote { .. });
        if self.reports_handshakes && !was_open && !is_deliberate {
            let remote = entry.endpoints.remote.clone();
            let reason = reported.clone();
            self.tell(Event::HandshakeFailed { peer: entry.peer, connection: id, role: entry.role, remote, reason });
        }

        self.tell(Event::Closed { peer: entry.peer, connection: id, was_open, reason: reported });
        if let Some(known) = entry.peer.and_then(|peer| self.peers.get_mut(&peer)) {
            known.connections.retain(|other| *other != id);
        }

        self.circuit_closed(id);
        if let Some(attempt) = entry.attempt
            && let Some(target) = self.attempts.get(&attempt).copied()
        {
            let is_twin = entry.report.as_ref().is_some_and(|last| last.is_twin);
            let why = match (target, &reason) {
                (Target::Addr(_), _) if is_twin => DialFailure::SharedIdentity,
                (Target::Addr(_), CloseReason::Denied(reason)) => DialFailure::Denied(*reason),
                _ => DialFailure::Closed(reason.clone()),
            };
            self.attempt_failed(target, attempt, why);
        }

        let Some(peer) = entry.peer else { return };
        let needs_dial = self.silent_closed(peer, id, &reason) || entry.has_lost_address;

        // Score the peer before closing its other connections, whose close code depends on a ban. Errors before
        // authentication do not count, because a third party could have caused them.
        let misbehaviour = Misbehaviour::of(&reason).filter(|_| entry.phase != Phase::Upgrading);
        let banned = misbehaviour.and_then(|misbehaviour| self.misbehaved(peer, misbehaviour));
        if has_failed_handshake(&reason) && !self.shutting_down {
            self.handshake_failed(peer);
        }

        // Enforced only after the cooldown has begun, or the ban would forget the peer.
        if let Some(banned) = banned {
            // If permanent bans fill the list, no other peer is banned.
            let _ = self.enforce(banned);
        }

        if entry.since().is_some() {
            let has_shut_down = matches!(reason, CloseReason::Remote { code: codes::connection::SHUTDOWN });
            self.book.set_shut_down(&peer, has_shut_down);
            self.lost(peer, &entry, loss);
        }

        if needs_dial && entry.is_present() {
            // Fails if another connection is left, or no address of the peer is known.
            let _ = self.connect(self.now, peer);
        }
        self.resume_deferred(peer);
        self.settle_duplicates(peer);
        self.settle_failover(peer);
        self.settle_peer(peer);
    }

    /// Closes a connection gracefully. If it is closing already, only a ban has an effect: it ends the wait for data.
    pub(super) fn close_connection(&mut self, id: ConnectionId, code: u32) {
        let Some(entry) = self.connections.get_mut(&id) else { return };
        if let Phase::Leaving { since } = entry.phase {
            if since.is_some() && code == codes::connection::GATED {
                self.send_close(id, code);
            }
            return;
        }
        if entry.counts_as_open() {
            self.open = self.open.saturating_sub(1);
        }
        entry.phase = Phase::Leaving { since: entry.since() };
        let relay = entry.peer.filter(|_| self.shutting_down && !entry.is_relayed);
        self.pending.remove(&id);
        // The last bytes of circuits still have to pass their relay.
        if !relay.is_some_and(|relay| self.carries_circuits(&relay)) {
            self.send_close(id, code);
        }
    }

    /// Makes the connections of a [shutdown](Self::shutdown) wait for outstanding data until `deadline`, even if their
    /// peers pause. It also applies to connections that are closing already.
    #[doc(hidden)]
    pub fn set_drain_deadline(&mut self, deadline: Instant) {
        self.drain_deadline = Some(deadline);
        let is_draining = |entry: &Entry| {
            let (Phase::Leaving { since: Some(_) }, Some(peer)) = (entry.phase, &entry.peer) else { return false };
            let awaits_circuits = self.shutting_down && self.carries_circuits(peer);
            !awaits_circuits && !self.is_banned(peer)
        };
        let draining = self.connections.iter().filter(|(_, entry)| is_draining(entry));
        for id in Vec::from_iter(draining.map(|(id, _)| *id)) {
            self.send_close(id, codes::connection::SHUTDOWN);
        }
    }

    pub(super) fn send_close(&mut self, id: ConnectionId, code: u32) {
        if let Some(entry) = self.connections.get_mut(&id) {
            let message = match self.drain_deadline {
                Some(deadline) if code == codes::connection::SHUTDOWN => ConnectionMessage::CloseBy { deadline },
                _ => ConnectionMessage::Close { code },
            };
            entry.outbox.put(ToConnection(message));
            self.pending_outboxes.insert(id);
        }
    }

    /// Closes an open connection gracefully once its streams have ended, because another one replaces it.
    pub(super) fn retire_connection(&mut self, id: ConnectionId, code: u32) {
        let Some(entry) = self.connections.get_mut(&id) else { return };
        let Phase::Open { since, .. } = entry.phase else { return };
        entry.phase = Phase::Retiring { since };
        entry.outbox.put(ToConnection(ConnectionMessage::Retire { code }));
        self.pending_outboxes.insert(id);
    }

    /// Closes every connection to a peer.
    pub(super) fn drain_peer(&mut self, id: PeerId) {
        let connections = self.peers.get(&id).map(|peer| peer.connections.clone()).unwrap_or_default();
        let code = match () {
            () if self.shutting_down => codes::connection::SHUTDOWN,
            () if self.is_banned(&id) => codes::connection::GATED,
            () => codes::connection::NO_ERROR,
        };
        for connection in connections {
            self.close_connection(connection, code);
        }
    }
}

/// Whether the application handshake has failed, so that another connection would end in the same way.
fn has_failed_handshake(reason: &CloseReason) -> bool {
    matches!(
        reason,
        CloseReason::HandshakeTimeout | CloseReason::HandshakeRejected { .. } | CloseReason::HandshakeRefused(_)
    )
}
