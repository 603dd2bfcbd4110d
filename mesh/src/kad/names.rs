//! Dials the DNS names in responses.
//!
//! A name never enters the node's book, because the node would dial it whatever it resolves to. A stranger could then
//! aim dials at this machine or its network.

use alloc::vec::Vec;

use septa_core::{
    Instant, PeerId,
    machine::Wish,
    node::{Dialed, Scope},
};

use super::{Kademlia, QueryId, lookup::State, pending::Purpose};

/// Maximum number of names that are dialed at once; further ones are skipped. Stops liars from flooding the resolver.
const MAX_NAME_DIALS: usize = 64;

impl Kademlia {
    /// Handles a candidate that was not reached: dials its next name, or gives it up.
    pub(super) fn dial_name(&mut self, now: Instant, query: QueryId, peer: PeerId) {
        let Some(candidate) = self.queries.get_mut(&query).and_then(|query| query.lookup.get_mut(&peer)) else {
            return;
        };
        candidate.state = State::Unreachable;
        while let Some((name, source)) = candidate.next_name() {
            let Some(addr) = name.with_peer(peer).ok().filter(|_| self.name_dials.len() < MAX_NAME_DIALS) else {
                continue;
            };
            let source = source.and_then(|source| self.neighbours.get(&source));
            let scope = source.map_or(Scope::Global, |source| source.scope);
            candidate.state = State::Asked;
            self.name_dials.push((addr.clone(), self.pending.insert(now, peer, Purpose::Dial(query), true)));
            return self.commands.push_back(Wish::Dial { addr, scope });
        }
    }

    pub(super) fn handle_name_dialed(&mut self, now: Instant, outcome: &Dialed) {
        for (_, id) in Vec::from_iter(self.name_dials.extract_if(.., |(addr, _)| *addr == outcome.addr)) {
            let Some(open) = self.pending.remove(now, id, false) else { continue };
            let Purpose::Dial(query) = open.purpose else { continue };
            if !outcome.reached.contains(&open.peer) {
                self.dial_name(now, query, open.peer);
            } else if let Some(candidate) = self.queries.get_mut(&query).and_then(|it| it.lookup.get_mut(&open.peer)) {
                candidate.state = State::New;
            }
        }
    }
}
