//! Applies the [transition table](transition) to a peer, and keeps its timers.

use super::{
    record::Peer,
    transition::{self, Cell, Effect, Input, Presence, Refusal, State},
};
use crate::{
    Instant, PeerId,
    node::{Intent, LimitName, Node},
};

impl Node {
    /// Looks up an input in the transition table and applies the result.
    pub(in crate::node) fn step(&mut self, id: PeerId, input: Input) -> Result<(), Refusal> {
        self.step_as(id, self.presence(&id), input)
    }

    /// Works like [`step`](Self::step), as if the peer had this presence.
    pub(in crate::node) fn step_as(&mut self, id: PeerId, presence: Presence, input: Input) -> Result<(), Refusal> {
        let Some(peer) = self.peers.get_mut(&id) else { return Ok(()) };
        let state = State { dial_state: peer.dial_state, presence, retries: peer.retries(&self.config) };
        match transition::step(state, input) {
            Cell::Ignored => Ok(()),
            Cell::Refused(refusal) => Err(refusal),
            Cell::Next(dial_state, effects) => {
                peer.dial_state = dial_state;
                for effect in effects {
                    self.apply(id, *effect);
                }
                Ok(())
            }
        }
    }

    fn apply(&mut self, id: PeerId, effect: Effect) {
        match effect {
            Effect::Dial => self.begin_dial(id),
            Effect::AbortAttempts => self.abort_dial(id),
            Effect::EndDial => drop(self.end_dial(id)),
            Effect::ArmBackoff => self.arm_backoff(id),
            Effect::ArmCooldown => {
                self.set_until(id, self.now.saturating_add(self.config.cooldown));
                self.set_retry_cancelled(id, false);
            }
            Effect::CancelRetry => self.set_retry_cancelled(id, true),
            Effect::AllowRetry => self.set_retry_cancelled(id, false),
            Effect::DisarmTimer => {
                if let Some(peer) = self.peers.get_mut(&id) {
                    peer.until = None;
                }
            }
            Effect::Drain => self.drain_peer(id),
        }
    }

    fn set_until(&mut self, id: PeerId, until: Instant) {
        if let Some(peer) = self.peers.get_mut(&id) {
            peer.until = Some(until);
        }
    }

    fn set_retry_cancelled(&mut self, id: PeerId, is_retry_cancelled: bool) {
        if let Some(peer) = self.peers.get_mut(&id) {
            peer.is_retry_cancelled = is_retry_cancelled;
        }
    }

    /// Finishes any change to a peer: rearms its timer, queues a state event, and stops tracking it if it is idle.
    pub(in crate::node) fn settle_peer(&mut self, id: PeerId) {
        self.note_path(id);
        let Some(peer) = self.peers.get(&id) else { return };
        let deadline = peer.poll_timeout(self.config.max_dials_per_peer).filter(|deadline| *deadline != Instant::NEVER);
        let state = self.derive(peer);
        let cooling = self.cools_until(&id, peer);
        self.peers.set_timers(id, deadline, cooling);

        let Some(peer) = self.peers.get_mut(&id) else { return };
        let changed = core::mem::replace(&mut peer.announced, state) != state;
        if peer.is_forgettable() {
            self.peers.remove(id);
            self.book.unpin(&id);
        }

        if changed {
            self.reports.state_changed(id);
        }
        self.forget_cooldowns();
    }

    /// When the cooldown of an unwanted peer ends. A persistent peer does not count, even while it is banned: it is
    /// wanted again after the ban.
    pub(in crate::node) fn cools_until(&self, id: &PeerId, peer: &Peer) -> Option<Instant> {
        peer.cools_until().filter(|_| self.book.intent(id) != Some(Intent::Persistent))
    }

    /// Ends the oldest cooldowns early if there are too many.
    fn forget_cooldowns(&mut self) {
        while let Some(id) = self.peers.pop_excess_cooldown(self.config.max_cooling) {
            self.limit_reached(LimitName::Cooling);
            let _ = self.step(id, Input::TimerExpired);
            self.settle_peer(id);
        }
    }
}
