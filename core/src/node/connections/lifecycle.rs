//! Handles the messages of connections, and closes connections.

use alloc::{boxed::Box, vec::Vec};

use super::{
    entry::{Entry, Phase},
    loss::Loss,
};
use crate::{
    ConnectionId, Instant, PeerId, Role,
    connection::{CloseReason, DenyReason, codes},
    link::{ConnectionMessage, NodeMessage, Report, ToConnection, ToNode},
    node::{
        Action, DialFailure, Event, Misbehaviour, Node, Undelivered,
        dial::race::{Priority, Target},
        peers::transition::Input,
        standing::MAX_DEPARTED,
    },
    span,
    trace::Span,
};

impl Node {
    /// Adds a connection whose transport has just connected.
    pub(in crate::node) fn add_connection(&mut self, id: ConnectionId, mut entry: Entry) {
        if entry.role == Role::Listener || !self.connections.is_empty() {
            self.note_several_sockets();
        }

        let now = self.now;
        let target = entry.attempt.and_then(|attempt| self.dialer.target(attempt));
        entry.is_unprompted = target.is_some_and(|target| !self.is_sought(target));

        let none = Span::default();
        let dial = target.and_then(|target| self.dial_of(&target));
        let parent = dial.map_or(&none, |dial| &dial.span);
        let direction = if entry.role == Role::Dialer { "outbound" } else { "inbound" };
        entry.handshake =
            span!(parent: parent, "handshake", "internal", remote = entry.endpoints.remote, direction = direction);
        self.connections.insert(id, Entry { created: now, ..entry });
    }

    /// Handles a message from a connection.
    pub fn handle_connection(&mut self, now: Instant, from: ConnectionId, message: ToNode) {
        self.advance(now);
        if !self.connections.contains(&from) {
            return;
        }

        match message.0 {
            NodeMessage::Requested(client) => self.websocket_requested(from, client),
            NodeMessage::Secured { peer } => self.secured(from, peer),
            NodeMessage::Opened { is_ready, is_shutting_down } => self.opened(from, is_ready, is_shutting_down),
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

    fn opened(&mut self, id: ConnectionId, is_ready: bool, is_shutting_down: bool) {
        let now = self.now;
        let Some(entry) = self.connections.get_mut(&id) else { return };
        let Some(peer) = entry.peer else { return };
        entry.is_shutting_down |= is_shutting_down;

        match entry.phase {
            Phase::Admitted => {
                self.reports.handshake_succeeded(now.saturating_duration_since(entry.created));
                entry.handshake.end(Ok("ok"));
            }
            Phase::Open { since, is_ready: before } => {
                self.connections.set_phase(id, Phase::Open { since, is_ready: is_ready || before });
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
        self.connections.set_phase(id, Phase::Open { since: now, is_ready });
        self.expelled.remove(&peer);
        self.book.seen(&peer, now);
        self.book.set_redialable(&peer, true);
        self.tell(Event::Opened { peer, connection: id, role, endpoints });
        if let Some(attempt) = attempt {
            self.attempt_succeeded(peer, attempt);
        }

        if let Some(known) = self.peers.get_mut(&peer) {
            known.is_lost = false;
            known.is_sought = false;
            known.priority = Priority::Normal;
        }

        if let Some(sources) = &mut self.sources {
            sources.handle_connected(&peer);
        }
        if self.max_circuits(id) > 0 {
            self.send_policy(id);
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
        let losses = report.losses.since(entry.report.as_ref().map(|before| &before.losses));
        let peer = entry.peer;
        entry.is_shutting_down |= report.is_shutting_down;
        entry.report = Some(report);
        for loss in losses {
            let report = Undelivered::new(peer, loss.protocol, 0, loss.cause);
            self.tell(Event::Undelivered(Undelivered { unreturned: loss.unreturned, ..report }));
        }
    }

    fn reported(&mut self, id: ConnectionId, report: Box<Report>) {
        if report.lacks_ids {
            self.retire_connection(id, codes::connection::NO_ERROR);
        }
        self.store_report(id, report);
        self.trim_after_report(id);
        if let Some(peer) = self.connections.get(&id).and_then(|entry| entry.peer) {
            self.reinstate_if_answered(peer, id);
            self.settle_duplicates(peer);
            self.settle_failover(peer);
            self.settle_peer(peer);
        }
    }

    /// Handles the end of a connection. Happens exactly once, since it removes the entry.
    fn closed(&mut self, id: ConnectionId, reason: CloseReason, loss: Loss) {
        let Some(mut entry) = self.connections.remove(id) else { return };
        entry.handshake.end(Err(reason.code()));
        let reported = if entry.is_evicted { CloseReason::Denied(DenyReason::Limit) } else { reason.clone() };
        self.reports.connection_closed(self.now, &entry, &reported, self.max_remembered);
        // A connection refuses its own identity without asking the node.
        if entry.phase == Phase::Upgrading && reason == CloseReason::Denied(DenyReason::SelfDial) {
            self.reports.counters.refused.count(DenyReason::SelfDial);
        }

        self.forget_rates();
        if let Some(prefix) = entry.prefix {
            self.gate.leave(prefix);
        }

        let was_open = entry.since().is_some();
        // This node has turned the peer away or closed the connection, or the peer has after a complete handshake.
        let is_deliberate =
            matches!(reported, CloseReason::Denied(_) | CloseReason::Local | CloseReason::Remote { .. });
        if self.reports.includes_handshakes && !was_open && !is_deliberate {
            let remote = entry.endpoints.remote.clone();
            let reason = reported.clone();
            self.tell(Event::HandshakeFailed { peer: entry.peer, connection: id, role: entry.role, remote, reason });
        }

        self.tell(Event::Closed { peer: entry.peer, connection: id, was_open, reason: reported });
        if let Some(known) = entry.peer.and_then(|peer| self.peers.get_mut(&peer)) {
            known.connections.retain(|other| *other != id);
        }
        if let Some(peer) = entry.peer.filter(|peer| was_open && !self.book.contains(peer)) {
            self.departed.insert(self.now, peer, MAX_DEPARTED.min(self.config.max_cooling));
        }

        self.circuit_closed(id);
        if let Some(attempt) = entry.attempt
            && let Some(target) = self.dialer.target(attempt)
        {
            // The machine has slept in the handshake, so the earlier failures have happened on another network.
            if let Target::Peer(peer) = target
                && self.now.saturating_duration_since(entry.created) >= crate::connection::SLEEP
                && let Some(peer) = self.peers.get_mut(&peer)
            {
                peer.waits = 0;
            }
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
        if has_failed_handshake(&reason) && !self.stage.is_closing() {
            self.handshake_failed(peer);
        }

        // Enforced only after the cooldown has begun, or the ban would forget the peer.
        if let Some(banned) = banned {
            // If permanent bans fill the list, no other peer is banned.
            let _ = self.enforce(banned);
        }

        if entry.is_present() {
            let redials = needs_dial || self.peers.get(&peer).is_some_and(|known| known.retries(&self.config));
            if redials && loss == Loss::Failure && !entry.is_relayed {
                self.end_standby_of_circuits(peer);
            }
            self.reinstate_standby(peer);
        }
        if entry.since().is_some() {
            let has_shut_down = matches!(reason, CloseReason::Remote { code: codes::connection::SHUTDOWN });
            self.book.set_shut_down(&peer, has_shut_down);
            self.lost(peer, &entry, loss);
            self.leave_relay_to_successor(peer, &reason);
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
    pub(in crate::node) fn close_connection(&mut self, id: ConnectionId, code: u32) {
        let Some(entry) = self.connections.get_mut(&id) else { return };
        if let Phase::Leaving { since } = entry.phase {
            if since.is_some() && code == codes::connection::GATED {
                self.send_close(id, code);
            }
            return;
        }
        let since = entry.since();
        let relay = entry.peer.filter(|_| self.stage.is_closing() && !entry.is_relayed);
        self.connections.set_phase(id, Phase::Leaving { since });
        // The last bytes of circuits still have to pass their relay.
        if !relay.is_some_and(|relay| self.carries_circuits(&relay)) {
            self.send_close(id, code);
        }
    }

    /// Makes the connections of a [shutdown](Self::shutdown) wait for outstanding data until `deadline`, even if their
    /// peers pause. It also applies to connections that are closing already.
    pub(crate) fn set_drain_deadline(&mut self, deadline: Instant) {
        self.drain_deadline = Some(deadline);
        self.schedule_confirmation(deadline);

        let is_draining = |entry: &Entry| {
            let (Phase::Leaving { since: Some(_) }, Some(peer)) = (entry.phase, &entry.peer) else { return false };
            let awaits_circuits = self.stage.is_closing() && self.carries_circuits(peer);
            !awaits_circuits && !self.is_banned_id(peer)
        };
        let draining = self.connections.iter().filter(|(_, entry)| is_draining(entry));
        for id in Vec::from_iter(draining.map(|(id, _)| *id)) {
            self.send_close(id, codes::connection::SHUTDOWN);
        }
    }

    pub(in crate::node) fn send_close(&mut self, id: ConnectionId, code: u32) {
        let message = match self.drain_deadline {
            Some(deadline) if code == codes::connection::SHUTDOWN => ConnectionMessage::CloseBy { deadline },
            _ => ConnectionMessage::Close { code },
        };
        self.connections.send(id, message);
    }

    /// Closes an open connection gracefully once its streams have ended, because another one replaces it.
    pub(in crate::node) fn retire_connection(&mut self, id: ConnectionId, code: u32) {
        let Some(entry) = self.connections.get_mut(&id) else { return };
        let Phase::Open { since, .. } = entry.phase else { return };
        self.connections.set_phase(id, Phase::Retiring { since, standby: None });
        self.connections.send(id, ConnectionMessage::Retire { code });
    }

    /// Closes every connection to a peer.
    pub(in crate::node) fn drain_peer(&mut self, id: PeerId) {
        let connections = self.peers.get(&id).map(|peer| peer.connections.clone()).unwrap_or_default();
        let code = match () {
            () if self.stage.is_closing() => codes::connection::SHUTDOWN,
            () if self.is_banned_id(&id) => codes::connection::GATED,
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
