//! Replaces a connection that has fallen silent, if any address of its peer works.
//!
//! 1. The peer is dialed beside the silent connection, until that one is heard again or times out.
//! 2. A connection that has authenticated the peer holds back the end of its handshake. If the old one is heard now,
//!    the peer had only paused, and never sees a duplicate.
//! 3. The held connection whose path differs most opens, and the old one retires. The peer probes the old one, too.
//! 4. If the old one is still silent, it is abandoned, so that the protocols on it start again on the new one.
//!
//! A connection that falls silent after it has retired, as a circuit does after a punch, needs only the last step.
//! An event loop with [one socket](crate::node::dial::loop_sockets) gets no failover: its connection recovers or times out.
//! Only after a sleep is it abandoned.

use alloc::{boxed::Box, vec::Vec};
use core::time::Duration;

use super::decisions::{Failover, FailoverStep};
use crate::{
    ConnectionId, Multiaddr, PeerId, Role,
    connection::{CloseReason, codes},
    link::{ConnectionMessage, Query, Silence},
    multiaddr::Transport,
    node::{
        Node,
        connections::entry::{Entry, PathOverlap, Phase},
        dial::race::Target,
        leading_ip,
        peers::transition::{DialState, Input, Presence},
    },
};

/// The [turn](Failover::turn) grows with each dial, by at most this factor.
const MAX_TURNS: u32 = 4;
/// Maximum number of peers that are dialed at once because their inbound connections are silent. Stops strangers that
/// announce dead addresses from taking all dial slots.
pub(crate) const MAX_INBOUND_FAILOVERS: usize = 8;

/// The shortest time for which a new connection is held.
const MIN_HOLD: Duration = Duration::from_millis(500);
/// The hold if the old address still works. After a short outage, the old connection only awaits its retransmission.
const SAME_ADDR_HOLD: Duration = Duration::from_millis(2500);
/// The hold after a longer outage, since retransmissions back off. Leaves time within the default `upgrade_timeout`.
const MAX_HOLD: Duration = Duration::from_secs(6);
/// How long a silent connection that still receives data is kept. If a line suddenly slows down, acknowledgements pause
/// until its queue has filled. A longer time would miss the 10 s when the peer hears nothing.
const LATE_ACK_TIME: Duration = Duration::from_secs(5);
/// After a longer silence, the next retransmission of TCP is too far off to wait for.
const LONG_SILENCE: Duration = Duration::from_secs(10);
/// Time for the peer's probe to arrive on the old connection.
const PROBE_TIME: Duration = Duration::from_secs(1);

impl Entry {
    pub(crate) fn silence(&self) -> Option<Silence> {
        self.report.as_ref()?.silence
    }

    fn can_be_abandoned(&self) -> bool {
        self.silence().is_some_and(|silence| silence != Silence::Backlogged)
    }

    /// Ranks a replacement by how much of its path it shares with the silent connection. Circuits come last.
    ///
    /// A path that loses only long packets passes every handshake, and would otherwise win again and again.
    fn rank_against(&self, silent: &Self) -> PathOverlap {
        let [new, old] = [self, silent].map(|entry| &entry.endpoints.remote);
        let is_quic = |addr: &Multiaddr| addr.transport() == Some(Transport::Quic);
        let is_ipv6 = |addr: &Multiaddr| leading_ip(addr).is_some_and(|ip| ip.is_ipv6());

        if self.is_relayed {
            PathOverlap::Relayed
        } else if silent.is_relayed || is_quic(new) != is_quic(old) {
            PathOverlap::OtherTransport
        } else if is_ipv6(new) != is_ipv6(old) {
            PathOverlap::OtherFamily
        } else if leading_ip(new) != leading_ip(old) {
            PathOverlap::OtherIp
        } else {
            PathOverlap::SameIp
        }
    }
}

impl Node {
    /// Begins or ends a failover, after a peer's connections or their silence have changed.
    pub(in crate::node) fn settle_failover(&mut self, id: PeerId) {
        let is_silent = |entry: &Entry| entry.silence().is_some() && entry.counts_as_open();
        if let Some(old) = self.failover(&id).map(|failover| failover.old) {
            if self.connections.get(&old).is_some_and(is_silent) {
                return;
            }
            self.end_failover(id);
        }

        if let [old] = *self.present(&id)
            && self.connections.get(&old).is_some_and(is_silent)
            && let Some((stage, delay)) = self.first_failover_step(id, old)
            && let Some(peer) = self.peers.get_mut(&id)
        {
            crate::log!(DEBUG, "connection is silent", peer = id);
            let deadline = self.now.saturating_add(delay);
            peer.failover = Some(Box::new(Failover { deadline, old, since: self.now, stage, dials: 0 }));
            self.probe_relays(id);
            self.expire_failover(id);
        } else {
            self.check_retired(id);
        }
    }

    /// The step with which the failover of a silent connection begins, and its delay. `None` if there is no failover.
    fn first_failover_step(&self, id: PeerId, old: ConnectionId) -> Option<(FailoverStep, Duration)> {
        if self.can_add_socket(&id) {
            return Some((FailoverStep::Dialing, Duration::ZERO));
        }
        (self.connections.get(&old)?.silence()? == Silence::AfterSleep).then_some((FailoverStep::Replaced, PROBE_TIME))
    }

    /// Begins to give up a retired connection that is silent, since the protocols on it wait for its streams to end.
    fn check_retired(&mut self, id: PeerId) -> Option<()> {
        let is_dead = |entry: &Entry| matches!(entry.phase, Phase::Retiring { .. }) && entry.can_be_abandoned();
        let old =
            *self.peers.get(&id)?.connections.iter().find(|other| self.connections.get(other).is_some_and(is_dead))?;
        let successor = self.connection_to(&id)?;
        let (probe, deadline) = self.ask(successor, Query::UrgentProbe, PROBE_TIME)?;

        let stage = FailoverStep::Retired { successor, probe };
        self.peers.get_mut(&id)?.failover =
            Some(Box::new(Failover { deadline, old, since: self.now, stage, dials: 0 }));
        Some(())
    }

    /// Checks the idle connections to relays, which often die together with the direct path that they must replace.
    fn probe_relays(&mut self, id: PeerId) {
        for relay in self.relays_for(&id) {
            if let [connection] = *self.present(&relay)
                && self.connections.get(&connection).is_some_and(|entry| entry.silence().is_none())
            {
                self.ask(connection, Query::UrgentProbe, Duration::ZERO);
            }
        }
    }

    /// Takes the next step if it is due.
    pub(in crate::node) fn expire_failover(&mut self, id: PeerId) {
        let now = self.now;
        let Some(failover) = self.failover(&id).filter(|failover| failover.deadline <= now) else { return };
        let old = failover.old;
        failover.deadline = now.saturating_add(failover.turn());

        let stage = failover.stage;
        match stage {
            FailoverStep::Dialing | FailoverStep::Admitting => self.dial_beside(id, old),
            FailoverStep::Holding => {
                failover.stage = FailoverStep::Admitting;
                self.resume_deferred(id);
            }
            FailoverStep::Retired { successor, probe }
                if !self.connections.get(&successor).is_some_and(|entry| entry.has_answered(probe)) =>
            {
                self.end_failover(id);
                self.settle_failover(id);
            }
            FailoverStep::Replaced | FailoverStep::Retired { .. } => {
                self.end_failover(id);
                self.abandon(old);
                self.excuse_dials_through(id);
                self.settle_failover(id);
            }
        }
    }

    /// Begins a dial, unless one is running.
    fn dial_beside(&mut self, id: PeerId, old: ConnectionId) {
        let Some(entry) = self.connections.get(&old).filter(|entry| entry.is_present()) else { return };
        if self.peers.get(&id).is_some_and(|peer| peer.dial_state == DialState::Dialing) {
            return;
        }

        let has_room = entry.role == Role::Dialer || self.inbound_failovers() < MAX_INBOUND_FAILOVERS;
        if has_room
            && self.book.dial_addrs(&id).next().is_some()
            && let Some(failover) = self.failover(&id)
        {
            failover.dials = failover.dials.saturating_add(1).min(MAX_TURNS);
            let _ = self.step_as(id, Presence::Leaving, Input::Connect);
        }
    }

    /// Number of peers with a silent inbound connection that hold a dial slot or wait for one.
    fn inbound_failovers(&self) -> usize {
        let mut found = Vec::new();
        for target in self.dialer.attempts().values().chain(self.dialer.queue().values()) {
            if let Target::Peer(id) = target
                && let Some(failover) = self.peers.get(id).and_then(|peer| peer.failover.as_ref())
                && self.connections.get(&failover.old).is_some_and(|entry| entry.role == Role::Listener)
                && !found.contains(&failover.old)
            {
                found.push(failover.old);
            }
        }
        found.len()
    }

    /// Holds a connection of the failover's dial that has authenticated its peer. False if it need not wait.
    pub(in crate::node) fn hold_replacement(&mut self, id: PeerId, held: ConnectionId) -> bool {
        let now = self.now;
        let circuit_requests = self.attempts_through(id).len();
        let is_relay = circuit_requests > 0 || self.is_pinned(&id);
        let failover = self.peers.get_mut(&id).and_then(|peer| peer.failover.as_mut());
        let Some(failover) = failover.filter(|it| matches!(it.stage, FailoverStep::Dialing | FailoverStep::Holding))
        else {
            return false;
        };
        let (Some(old), Some(new)) = (self.connections.get(&failover.old), self.connections.get(&held)) else {
            return false;
        };
        if new.attempt.is_none() || new.peer.is_none() || !old.is_present() {
            return false;
        }

        // An inbound connection comes from another port than the one that is dialed.
        let path = |entry: &Entry| (entry.endpoints.remote.transport(), leading_ip(&entry.endpoints.remote));
        let is_same_addr = match old.role {
            Role::Dialer => old.endpoints.remote == new.endpoints.remote,
            Role::Listener => path(old) == path(new),
        };
        // An unused connection to a relay has no stream to save, and other failovers can be waiting for it.
        let is_unused_relay = is_relay && old.report.as_ref().is_some_and(|it| it.stats.streams <= circuit_requests);
        let has_slept = old.silence() == Some(Silence::AfterSleep);
        let hold = if is_unused_relay || has_slept || old.is_relayed || new.is_relayed || !is_same_addr {
            now.saturating_duration_since(new.created).clamp(MIN_HOLD, MAX_HOLD)
        } else if (SAME_ADDR_HOLD..LONG_SILENCE).contains(&now.saturating_duration_since(failover.since)) {
            MAX_HOLD
        } else {
            SAME_ADDR_HOLD
        };

        // Unlike TCP, QUIC can show within a round trip that an outage has ended.
        let is_quic = old.endpoints.remote.transport() == Some(Transport::Quic);
        let rtt = old.report.as_ref().and_then(|it| it.rtt).filter(|_| is_quic).unwrap_or_default();
        let mut until = now.saturating_add(hold.max(rtt.saturating_mul(2)).min(MAX_HOLD));
        if old.silence() == Some(Silence::Unacknowledged) {
            until = until.max(failover.since.saturating_add(LATE_ACK_TIME));
        }
        failover.deadline = if failover.stage == FailoverStep::Holding { failover.deadline.max(until) } else { until };
        failover.stage = FailoverStep::Holding;

        let rank = new.rank_against(old);
        if is_quic {
            let old = failover.old;
            self.probe(old, hold);
        }
        if let Some(entry) = self.connections.get_mut(&held) {
            entry.rank = rank;
        }
        self.connections.send(held, ConnectionMessage::Held);
        true
    }

    /// Retires the silent connection of a peer to which another one has opened.
    pub(in crate::node) fn replace_silent(&mut self, id: PeerId) {
        let deadline = self.now.saturating_add(PROBE_TIME);
        let Some(failover) = self.failover(&id).filter(|failover| failover.stage != FailoverStep::Replaced) else {
            return;
        };
        let old = failover.old;
        failover.stage = FailoverStep::Replaced;
        failover.deadline = deadline;

        self.close_unadmitted(id);
        self.retire_connection(old, codes::connection::SUPPLANTED);
    }

    /// Handles the end of a connection, before it counts as lost. Returns true if its peer must be dialed at once.
    pub(in crate::node) fn silent_closed(&mut self, id: PeerId, closed: ConnectionId, reason: &CloseReason) -> bool {
        let Some(failover) = self.failover(&id).filter(|failover| failover.old == closed) else { return false };
        if failover.stage == FailoverStep::Dialing {
            self.end_failover(id);
        } else if let Some(peer) = self.peers.get_mut(&id) {
            // The dial has reached the peer, and continues as an ordinary one.
            peer.failover = None;
        }

        // A circuit ends in this way when a connection to its relay is replaced, and can then be dialed again.
        matches!(reason, CloseReason::Failed { .. } | CloseReason::Io)
    }

    fn end_failover(&mut self, id: PeerId) {
        let Some(peer) = self.peers.get_mut(&id) else { return };
        peer.failover = None;
        if peer.dial.as_ref().is_some_and(|dial| dial.turn.is_some()) {
            // As after a success, a handshake that the peer may have completed continues.
            let _ = self.step(id, Input::Opened);
            self.close_unadmitted(id);
        }
    }

    /// Closes the connections of an ended dial that the peer cannot have opened.
    fn close_unadmitted(&mut self, id: PeerId) {
        for other in self.peers.get(&id).map(|peer| peer.connections.clone()).unwrap_or_default() {
            if self.connections.get(&other).is_some_and(|entry| entry.phase == Phase::Upgrading) {
                self.close_connection(other, codes::connection::NO_ERROR);
            }
        }
    }

    /// Resets the backoff of the peers whose dials fail with the abandoned connection to their relay.
    fn excuse_dials_through(&mut self, relay: PeerId) {
        for id in self.attempts_through(relay) {
            if let Some(peer) = self.peers.get_mut(&id) {
                peer.waits = 0;
            }
        }
    }

    /// Closes a connection at once, unless a slow line explains its silence.
    fn abandon(&mut self, id: ConnectionId) {
        if !self.connections.get(&id).is_some_and(Entry::can_be_abandoned) {
            return;
        }
        self.close_connection(id, codes::connection::SUPPLANTED);
        self.connections.send(id, ConnectionMessage::Abandon);
    }

    fn failover(&mut self, id: &PeerId) -> Option<&mut Failover> {
        self.peers.get_mut(id)?.failover.as_deref_mut()
    }
}
