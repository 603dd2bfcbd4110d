//! What a node can ask for a peer without an address, and how often.

use alloc::vec::Vec;
use core::time::Duration;

use crate::{
    Instant, Multiaddr, PeerId,
    collections::{OrdMap, OrdSet},
};

/// First and longest pause between two searches for one peer. Stops a loop of calls from flooding a relay or the DHT.
const PAUSE: (Duration, Duration) = (Duration::from_millis(250), Duration::from_secs(4));
/// A peer that was not searched for this long starts with the first pause again.
const FORGET_AFTER: Duration = Duration::from_secs(60);
/// Maximum number of peers whose pauses are remembered.
pub(crate) const MAX_PAUSES: usize = 1024;
/// The time between two searches of the node, after a burst of a second's worth. A relay allows twice as many.
const INTERVAL: Duration = Duration::from_millis(10);
const BURST: Duration = Duration::from_secs(1);

/// The relays and finders of a node.
#[derive(Default, Debug)]
pub(crate) struct Sources {
    /// The user's relays, each with the address of a circuit through it.
    pub(super) relays: Vec<(PeerId, Multiaddr)>,
    pub(super) finders: u8,
    /// The peers whose dials wait for the finders.
    pub(super) lookups: OrdSet<PeerId>,
    /// The time of each peer's last search, and the pause after it.
    pauses: OrdMap<PeerId, (Instant, Duration)>,
    /// When all searches so far would have begun, at one for each [`INTERVAL`].
    paced_until: Option<Instant>,
}

impl Sources {
    pub(super) fn are_any(&self) -> bool {
        self.finders > 0 || !self.relays.is_empty()
    }

    /// Books the next search for a peer, and returns its time. Unless it `can_wait`, that is now or never.
    pub(super) fn take_turn(&mut self, now: Instant, peer: PeerId, can_wait: bool) -> Option<Instant> {
        let is_recent = |(at, _): &(Instant, Duration)| now.saturating_duration_since(*at) < FORGET_AFTER;
        let (last, pause) = self.pauses.get(&peer).copied().filter(is_recent).unwrap_or((now, Duration::ZERO));
        let paced_until = self.paced_until.map_or(now, |until| until.max(now));
        let delay = paced_until.saturating_duration_since(now).saturating_sub(BURST);
        // A dial that was cancelled has left its turn unused.
        let own_turn = if last > now { last } else { last.saturating_add(pause) };
        let at = own_turn.max(now.saturating_add(delay));
        if at > now && !can_wait {
            return None;
        }

        if self.pauses.len() >= MAX_PAUSES && !self.pauses.contains_key(&peer) {
            let oldest = self.pauses.iter().min_by_key(|(_, (at, _))| *at).map(|(peer, _)| *peer)?;
            self.pauses.remove(&oldest);
        }
        self.pauses.insert(peer, (at, pause.saturating_mul(2).clamp(PAUSE.0, PAUSE.1)));
        self.paced_until = Some(paced_until.saturating_add(INTERVAL));
        Some(at)
    }

    /// Notes that the dial of a peer has ended, in whatever way.
    pub(super) fn handle_dial_ended(&mut self, peer: &PeerId) {
        self.lookups.remove(peer);
    }

    pub(in crate::node) fn handle_connected(&mut self, peer: &PeerId) {
        self.pauses.remove(peer);
    }

    #[cfg(test)]
    pub(crate) fn pauses(&self) -> usize {
        self.pauses.len()
    }
}
