//! What a node remembers about a peer for the calls that would wait for it.

use alloc::collections::VecDeque;
use core::time::Duration;

use crate::{Instant, PeerId};

/// Maximum number of [`Departed`] peers. Beyond it, the oldest is forgotten, and counts as new.
pub(super) const MAX_DEPARTED: usize = 1024;
/// How long a departed peer is remembered at least, unless there are too many. A restart takes far less.
const DEPARTED_TIME: Duration = Duration::from_secs(10 * 60);

/// The facts that decide whether a call waits for a peer that is away. All are false for an unknown peer.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub struct Standing {
    pub(crate) is_kept: bool,
    /// Whether it is persistent or protected, so that its queues are not evicted for other peers.
    pub(crate) resists_eviction: bool,
    pub(crate) has_connected: bool,
    /// Whether the node has an inbound handshake, whose peer is still unknown. The dialer's end opens first, so its
    /// application can already expect calls.
    pub(crate) may_be_arriving: bool,
    /// Whether the application has disconnected it. It then counts neither as kept nor as having connected.
    pub(crate) is_dismissed: bool,
    /// Whether a call has waited for it in vain since it last connected.
    pub(crate) is_given_up: bool,
    /// Whether a dial is running. That of a connected peer's successor ends without an event if it fails.
    pub(crate) is_dialed: bool,
    /// Until when a direct path is worth waiting for, if the peer is relayed.
    pub(crate) punch_until: Option<crate::Instant>,
    /// Differs between nodes, so that their jitter does.
    pub(crate) salt: u64,
}

/// The peers outside the address book whose connections have ended, the latest last. Most are clients that do not listen.
///
/// A peer can occur several times, so that the end of a connection costs no search.
#[derive(Debug, Default)]
pub(super) struct Departed(VecDeque<Departure>);

#[derive(Debug)]
struct Departure {
    peer: PeerId,
    at: Instant,
    is_given_up: bool,
}

impl Departed {
    pub(super) fn insert(&mut self, now: Instant, peer: PeerId, max: usize) {
        while let Some(oldest) = self.0.front()
            && (self.0.len() >= max || now.saturating_duration_since(oldest.at) > DEPARTED_TIME)
        {
            self.0.pop_front();
        }
        self.0.push_back(Departure { peer, at: now, is_given_up: false });
    }

    pub(super) fn give_up(&mut self, peer: &PeerId) {
        if let Some(departure) = self.0.iter_mut().rfind(|departure| departure.peer == *peer) {
            departure.is_given_up = true;
        }
    }

    pub(super) fn standing(&self, peer: &PeerId) -> Standing {
        let departure = self.0.iter().rfind(|departure| departure.peer == *peer);
        let is_given_up = departure.is_some_and(|departure| departure.is_given_up);
        Standing { has_connected: departure.is_some(), is_given_up, ..Standing::default() }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::testing::identity;

    #[test]
    fn departures_are_forgotten_at_the_limit_and_with_age() {
        let peers = [1, 2, 3].map(|number| identity(number).peer_id());
        let mut departed = Departed::default();
        for peer in peers {
            departed.insert(Instant::EPOCH, peer, 2);
        }
        assert_eq!(peers.map(|peer| departed.standing(&peer).has_connected), [false, true, true]);

        departed.insert(Instant::EPOCH.saturating_add(2 * DEPARTED_TIME), peers[0], 2);
        assert_eq!(peers.map(|peer| departed.standing(&peer).has_connected), [true, false, false]);
    }
}
