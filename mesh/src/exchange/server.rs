//! Answers requests, and confirms the address of the peer that asks.
//!
//! The node that all others dial has dialed none of them, so it would have nothing to pass on. It dials each requester
//! back, and answers after that. Of two peers that ask at the same time, the later one therefore learns of the other.

use core::time::Duration;

use septa_core::{
    Instant, PeerId, ProtocolId,
    machine::{Inquiry, Reply, Wish},
    node::Dialed,
};

use super::{
    PeerExchange,
    neighbour::{Neighbour, is_of_group},
    wire,
};
use crate::sample::shuffled;

/// Maximum number of running dial-backs. Stops peers behind firewalls from occupying all dial slots of the node.
pub const MAX_DIAL_BACKS: usize = 16;
/// Minimum time between two responses to one peer. Stops it from making this node send records in a loop.
#[doc(alias = "MIN_RESPONSE_INTERVAL")]
pub const ANSWER_GAP: Duration = Duration::from_millis(500);
/// Minimum time between two dial-backs of one connected peer.
const DIAL_BACK_GAP: Duration = Duration::from_secs(20);
/// Longest time that a response waits for a dial-back.
const DIAL_BACK_TIMEOUT: Duration = Duration::from_secs(2);

/// A request whose response waits for a dial-back.
#[derive(Debug)]
pub(super) struct Deferred {
    pub(super) request_id: Inquiry,
    pub(super) until: Instant,
    from: PeerId,
    protocol: Option<ProtocolId>,
}

impl PeerExchange {
    pub(super) fn reply(
        &mut self,
        now: Instant,
        from: PeerId,
        request_id: Inquiry,
        protocol: Option<ProtocolId>,
    ) -> Reply {
        let Some(requester) = self.neighbours.get_mut(&from).filter(|requester| requester.next_response <= now) else {
            return Reply::Never;
        };
        requester.next_response = now.saturating_add(ANSWER_GAP);
        let is_due = requester.proven().is_none() && requester.next_dial_back <= now;
        let addr = shuffled(requester.dial_back_addrs(), &mut self.rng).next().filter(|_| is_due);
        let Some(addr) = addr.and_then(|addr| addr.without_peer()?.with_peer(from).ok()) else {
            return self.answer(&from, protocol.as_ref());
        };
        // At the limit, the response still waits, and gains from the dial-backs of others.
        if self.dial_backs.len() < MAX_DIAL_BACKS && self.dial_backs.insert(addr.clone()) {
            requester.next_dial_back = now.saturating_add(DIAL_BACK_GAP);
            self.commands.push_back(Wish::Dial { addr, scope: requester.scope() });
        }
        self.deferred.push_back(Deferred { request_id, until: now.saturating_add(DIAL_BACK_TIMEOUT), from, protocol });
        Reply::Later
    }

    pub(super) fn end_dial_back(&mut self, peer: PeerId, outcome: &Dialed) {
        if let Some(neighbour) = self.neighbours.get_mut(&peer).filter(|_| outcome.reached.contains(&peer)) {
            neighbour.confirmed = outcome.addr.without_peer();
        }
        if self.dial_backs.remove(&outcome.addr) {
            self.answer_deferred(|deferred| deferred.from == peer);
        }
    }

    pub(super) fn answer_deferred(&mut self, is_ready: impl Fn(&Deferred) -> bool) {
        while let Some(ready) = self.deferred.iter().position(&is_ready).and_then(|index| self.deferred.remove(index)) {
            let reply = self.answer(&ready.from, ready.protocol.as_ref());
            self.replies.push_back((ready.request_id, reply));
        }
    }

    fn answer(&mut self, to: &PeerId, protocol: Option<&ProtocolId>) -> Reply {
        let Some(requester) = self.neighbours.get(to) else { return Reply::Never };
        let others = self.neighbours.iter().filter(|(peer, other)| *peer != to && other.confirmed.is_some()).collect();
        let is_closed = is_of_group(&self.served_as);
        let fits = |other: &Neighbour| other.serves(protocol) && (is_closed || !other.is_in_group());
        let fitting = shuffled(others, &mut self.rng).filter(|(_, other)| fits(other));
        Reply::Now(wire::encode_response(fitting.filter_map(|(_, other)| other.offer(requester))))
    }
}
