//! Looks up the peers that the node wants to dial, but has no working address for.
//!
//! The node is already dialing the peer, and waits for this lookup. So the lookup never asks the peer itself: it passes
//! on each address that it learns.

use septa_core::{Instant, PeerId, machine::Wish};

use super::{
    Kademlia, QueryId,
    query::{Goal, Origin},
};

/// Maximum number of these lookups at once. Further ones wait.
const MAX_LOOKUPS: usize = 8;
/// Maximum number of waiting lookups. A further one ends at once, without an address.
pub(super) const MAX_WANTED: usize = 1024;

impl Kademlia {
    pub(super) fn want(&mut self, peer: PeerId) {
        let is_running = self.queries.values().any(|it| (it.origin, it.goal) == (Origin::Call, Goal::Peer(peer)));
        if is_running || self.wanted.contains(&peer) {
            return;
        }
        if self.wanted.len() < MAX_WANTED {
            self.wanted.push_back(peer);
        } else {
            self.commands.push_back(Wish::EndSearch(peer));
        }
    }

    pub(super) fn can_look_up_wanted(&self) -> bool {
        !self.wanted.is_empty() && self.running(Origin::Call) < MAX_LOOKUPS
    }

    /// Starts the next lookup, or passes on the new addresses of a running one. False if there is nothing to do.
    pub(super) fn advance_calls(&mut self, now: Instant) -> bool {
        if self.can_look_up_wanted()
            && let Some(peer) = self.wanted.pop_front()
        {
            self.start(now, Origin::Call, Goal::Peer(peer), peer.into(), 1);
            return true;
        }

        let Some((query, peer)) = self.pass_on_addrs() else { return false };
        self.dial_name(now, query, peer);
        true
    }

    /// Gives the node the addresses of one wanted peer, if there are new ones. Returns its lookup.
    fn pass_on_addrs(&mut self) -> Option<(QueryId, PeerId)> {
        self.queries.iter_mut().find_map(|(id, query)| {
            let (Origin::Call, Goal::Peer(peer)) = (query.origin, query.goal) else { return None };
            let candidate = query.lookup.get_mut(&peer).filter(|candidate| candidate.can_be_asked())?;
            candidate.note_dial();
            self.commands.extend(candidate.commands(|source| self.neighbours.contains_key(source)));
            Some((*id, peer))
        })
    }
}
