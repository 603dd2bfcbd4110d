//! Counts a peer's failures and decides whether to dial it again or give up.
//!
//! A failure is a [dial](crate::node::dial::race) that ran out of addresses, a failed application handshake, or the loss of the
//! last connection. The node gives up on a transient peer after [`Config::transient_attempts`] consecutive failures,
//! which makes the peer dormant. It never gives up on a persistent peer.
//!
//! A denial is a failure like any other: a reset right after the handshake looks the same, and most causes pass.

use core::time::Duration;

use super::race::Target;
use crate::{
    PeerId,
    node::{
        Config, Event, Intent, Node,
        connections::{entry::Entry, loss::Loss},
        peers::{
            record::Peer,
            transition::{DialState, Input, Presence},
        },
    },
};

/// A connection that a full peer closes after this time was evicted. A refusal comes sooner.
const MIN_EVICTED_UPTIME: Duration = Duration::from_secs(2);
/// The number of times that an eviction doubles the first backoff. An early redial would take the place of a newcomer.
const EVICTED_DOUBLINGS: u32 = 4;

impl Peer {
    /// Whether another dial follows a failure.
    pub(crate) fn retries(&self, config: &Config) -> bool {
        let is_cancelled = self.is_retry_cancelled && self.dial_state == DialState::Cooldown;
        self.intent != Intent::Dormant && !self.is_exhausted(config) && !is_cancelled
    }

    fn is_exhausted(&self, config: &Config) -> bool {
        self.intent == Intent::Transient && self.failures >= config.transient_attempts
    }
}

impl Node {
    /// Ends a dial whose addresses have all failed, and schedules the next one or gives up.
    pub(in crate::node) fn dial_failed(&mut self, id: PeerId) {
        self.leave_queue(Target::Peer(id));
        let is_present = self.presence(&id) == Presence::Present;
        let Some(peer) = self.peers.get_mut(&id) else { return };
        let Some(dial) = peer.dial.take() else { return };
        // The peer of a failover, or one whose successor was dialed, is still connected.
        if is_present || (dial.turn.is_some() && peer.failover.is_some()) {
            let _ = self.step(id, Input::DialFailed);
            return;
        }

        peer.failures = peer.failures.saturating_add(1);
        let _ = self.step(id, Input::DialFailed);
        self.give_up_if_exhausted(id);

        let Some(peer) = self.peers.get(&id) else { return };
        let failures = peer.failures;
        let retry_at = peer.until;
        self.tell(Event::DialFailed { peer: id, dial: dial.id, failures, retry_at, attempts: dial.into_failed() });
    }

    /// Counts a failed application handshake and starts the cooldown.
    pub(in crate::node) fn handshake_failed(&mut self, peer: PeerId) {
        if let Some(known) = self.peers.get_mut(&peer) {
            known.failures = known.failures.saturating_add(1);
        }
        let _ = self.step(peer, Input::HandshakeFailed);
    }

    /// Handles the end of an open connection. If it was the peer's last one, a redial may follow: after the initial
    /// delay if the loss does not count as a failure, otherwise after a delay that grows with each failure.
    pub(in crate::node) fn lost(&mut self, id: PeerId, entry: &Entry, loss: Loss) {
        let uptime = entry.since().map_or(Duration::ZERO, |since| self.now.saturating_duration_since(since));
        let presence = self.presence(&id);
        let Some(peer) = self.peers.get_mut(&id) else { return };
        let is_last = match presence {
            Presence::Absent => entry.is_present() || !peer.is_lost,
            // Connections that are closing do not count, however long that takes.
            Presence::Leaving => entry.is_present(),
            Presence::Present => false,
        };

        let backoff = self.book.backoff(&id).unwrap_or(&self.config.backoff);
        // Graceful closes count against a transient peer, or one that closes every connection would be redialed
        // forever.
        let is_excused = (loss == Loss::Graceful && peer.intent != Intent::Transient) || entry.has_lost_address;

        if uptime >= backoff.reset_after || (is_last && is_excused) {
            peer.failures = 0;
            peer.waits = 0;
        }

        if is_last {
            peer.is_lost = true;
            peer.is_evicted = loss == Loss::Limit && (peer.is_evicted || uptime >= MIN_EVICTED_UPTIME);
            if peer.dial_state == DialState::Idle {
                peer.failures = peer.failures.saturating_add(u32::from(!is_excused));
            }
            let _ = self.step(id, Input::Lost);
            self.give_up_if_exhausted(id);
        }
    }

    /// Schedules the next dial.
    pub(in crate::node) fn arm_backoff(&mut self, id: PeerId) {
        let random = self.random.next_u64();
        let Some(peer) = self.peers.get_mut(&id) else { return };
        let backoff = self.book.backoff(&id).unwrap_or(&self.config.backoff);
        // The current failure has already been counted. Dials on demand and inbound connections can fail many times a
        // second, which does not show that the peer will stay away for long.
        let earlier = peer.failures.saturating_sub(1).min(peer.waits.into());
        let earlier = if peer.is_evicted { earlier.max(EVICTED_DOUBLINGS) } else { earlier };
        let delay = backoff.delay(earlier, random);
        let until = self.now.saturating_add(delay);
        peer.until = Some(until);
    }

    /// Makes a transient peer dormant once it has failed too often.
    fn give_up_if_exhausted(&mut self, id: PeerId) {
        let presence = self.presence(&id);
        let Some(peer) = self.peers.get_mut(&id) else { return };
        if peer.is_exhausted(&self.config) && peer.dial_state == DialState::Idle && presence == Presence::Absent {
            peer.intent = Intent::Dormant;
        }
    }
}
