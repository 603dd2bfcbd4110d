//! Searches for a peer without a working address: at the node's own relays, and through finders such as a DHT.
//!
//! A search is part of a dial, which fails only once it has ended. There is one only for the application: machines name
//! the peers that strangers have told them of, and most of those have left.

use alloc::vec::Vec;
use core::time::Duration;

use super::{
    order::circuits_last,
    race::{Priority, Search, Target},
    sources::Sources,
};
use crate::{
    Instant, Multiaddr, PeerId,
    node::{Event, Intent, Node, paths::circuits::relay_of},
};

/// The head start of the known addresses. A circuit that overtook a slow dial would be the worse path.
const HEAD_START: Duration = Duration::from_secs(2);
/// How long a dial waits for its finders. A lookup in the DHT ends after 30 s.
const LOOKUP_TIMEOUT: Duration = Duration::from_secs(35);
/// How often the known addresses are dialed during a lookup, because the peer may only be restarting.
const REPEAT_PAUSE: Duration = Duration::from_millis(500);
/// Maximum number of relays at which one dial asks for the peer. A peer reserves at the first two that work.
const MAX_RELAYS: usize = 4;
/// A peer that has addresses is looked up only while fewer lookups run. Bounds the repeated dials.
pub(crate) const MAX_REPEATING: usize = 16;

impl Node {
    /// Names the relays that the user has chosen, by addresses that end in their IDs. `septa-nat` calls this.
    ///
    /// A peer without a working address is then asked for at these relays. They are trusted with as many circuits as
    /// the node takes inbound connections. Relays through which the node cannot dial at this time are left out.
    pub fn set_relays(&mut self, relays: &[Multiaddr]) {
        let mut circuits: Vec<(PeerId, Multiaddr)> = Vec::new();
        for addr in relays {
            let circuit = addr.relay_addr().as_ref().unwrap_or(addr).to_circuit();
            if let Some(circuit) = circuit.filter(|circuit| self.capabilities.can_dial(circuit))
                && let Some(relay) = relay_of(&circuit).filter(|relay| *relay != self.local)
                && circuits.iter().all(|(known, _)| *known != relay)
            {
                circuits.push((relay, circuit));
            }
        }
        self.sources.get_or_insert_default().relays = circuits;
    }

    /// Declares a machine that looks up the addresses of peers. The DHT calls this.
    ///
    /// After each [`Event::Searching`], the dial waits up to 35 s for each finder's
    /// [`Wish::EndSearch`](crate::machine::Wish::EndSearch), and tries the addresses that are learned meanwhile.
    pub fn add_finder(&mut self) {
        let sources = self.sources.get_or_insert_default();
        sources.finders = sources.finders.saturating_add(1);
    }

    /// Undoes [`add_finder`](Self::add_finder).
    pub fn remove_finder(&mut self, now: Instant) {
        let Some(sources) = &mut self.sources else { return };
        sources.finders = sources.finders.saturating_sub(1);
        for id in sources.lookups.iter().copied().collect::<Vec<_>>() {
            self.end_lookup(now, id);
        }
    }

    /// Handles a finder that has no further address of a peer.
    pub(crate) fn end_lookup(&mut self, now: Instant, id: PeerId) {
        self.advance(now);
        if let Some(Search::Running { finders, .. }) = self.dial_of(&Target::Peer(id)).map(|dial| &mut dial.search) {
            *finders = finders.saturating_sub(1);
            self.advance_dial(Target::Peer(id));
        }
    }

    /// Whether the user has [named](Self::set_relays) this relay.
    pub(in crate::node) fn is_own_relay(&self, id: &PeerId) -> bool {
        self.sources.as_ref().is_some_and(|sources| sources.relays.iter().any(|(relay, _)| relay == id))
    }

    /// Whether a dial of the peer has anything to try without an address.
    pub fn can_search(&self, id: &PeerId) -> bool {
        // A relay is of no use through another.
        self.sources.as_deref().is_some_and(Sources::are_any) && !self.is_own_relay(id)
    }

    /// Notes that the application wants the peer, so that its dials search for it, also the one that is running.
    pub(in crate::node) fn seek(&mut self, id: PeerId) {
        if self.peers.get_mut(&id).is_some_and(|peer| !core::mem::replace(&mut peer.is_sought, true)) {
            self.plan_search(id);
            self.settle_peer(id);
        }
    }

    /// Decides when the running dial of a peer searches, if it does.
    pub(in crate::node) fn plan_search(&mut self, id: PeerId) -> Option<()> {
        let can_search = self.can_search(&id);
        let peer = self.peers.get_mut(&id).filter(|peer| peer.is_sought || peer.intent == Intent::Persistent)?;
        // The peer of a failover or of a successor's dial is still connected.
        let dial = peer.dial.as_mut().filter(|dial| can_search && dial.turn.is_none() && dial.search == Search::Off)?;
        dial.search = if dial.has_addrs {
            Search::Deferred { until: dial.started.saturating_add(HEAD_START).max(self.now) }
        } else {
            wait_for_turn(self.sources.as_mut()?, self.now, id, peer.priority)
        };
        Some(())
    }

    /// Takes the next step of a dial's search. False if none is due.
    pub(in crate::node) fn advance_search(&mut self, id: PeerId) -> bool {
        let now = self.now;
        let (Some(sources), Some(peer)) = (&mut self.sources, self.peers.get_mut(&id)) else { return false };
        let Some(dial) = &mut peer.dial else { return false };
        if dial.ask_relays_at.take_if(|at| *at <= now).is_some() {
            self.ask_relays_again(id);
            return true;
        }

        match dial.search {
            Search::Deferred { until } if until <= now || dial.has_failed() => {
                let can_repeat = peer.priority == Priority::Normal && !sources.relays.is_empty();
                dial.ask_relays_at = can_repeat.then(|| next_request_to_relays(dial.started, now));
                let turn = if dial.was_turned_away() { None } else { sources.take_turn(now, id, false) };
                dial.search = turn.map_or(Search::Ended, |at| Search::Due { at });
            }
            Search::Unbooked { until } if until <= now => dial.search = wait_for_turn(sources, now, id, peer.priority),
            Search::Due { at } if at <= now => self.run_search(id),
            Search::Running { finders, until, .. } if finders == 0 || until <= now => {
                dial.search = Search::Ended;
                sources.lookups.remove(&id);
            }
            Search::Running { finders, until, repeat_at: None } if dial.has_failed() => {
                dial.search = Search::Running { finders, until, repeat_at: Some(now.saturating_add(REPEAT_PAUSE)) };
            }
            Search::Running { finders, until, repeat_at: Some(at) } if at <= now => {
                dial.search = Search::Running { finders, until, repeat_at: None };
                dial.repeat(circuits_last(&mut self.book.dial_addrs(&id), self.config.max_dials_per_peer));
            }
            _ => return false,
        }
        true
    }

    /// Adds the circuits through the node's relays to a dial, and starts the finders.
    fn run_search(&mut self, id: PeerId) {
        let now = self.now;
        let slots = self.config.max_dials_per_peer;
        let has_addrs = self.dial_of(&Target::Peer(id)).is_some_and(|dial| dial.has_addrs);
        let circuits = self.own_circuits(has_addrs);
        // Without another connection, a lookup would only delay the report of a wrong address.
        let has_servers = self.connections.values().any(|entry| entry.is_present());

        let (Some(sources), Some(peer)) = (&mut self.sources, self.peers.get_mut(&id)) else { return };
        let Some(dial) = &mut peer.dial else { return };
        dial.add_guesses(now, circuits, slots);

        let finders = sources.finders;
        if finders == 0 || (has_addrs && (!has_servers || sources.lookups.len() >= MAX_REPEATING)) {
            dial.search = Search::Ended;
            return;
        }
        dial.search = Search::Running { finders, until: now.saturating_add(LOOKUP_TIMEOUT), repeat_at: None };
        sources.lookups.insert(id);
        self.tell(Event::Searching { peer: id });
    }

    /// A peer that restarts is back at its relay long before the dial of its old UDP port has timed out.
    fn ask_relays_again(&mut self, id: PeerId) {
        let now = self.now;
        let slots = self.config.max_dials_per_peer;
        let circuits = self.own_circuits(true);
        if let Some(dial) = self.dial_of(&Target::Peer(id))
            && !dial.was_turned_away()
            && dial.repeat_guesses(now, circuits, slots)
        {
            dial.ask_relays_at = Some(next_request_to_relays(dial.started, now));
        }
    }

    /// The circuits to try, those through connected relays first. A dead relay must not delay the known addresses.
    fn own_circuits(&self, has_addrs: bool) -> Vec<Multiaddr> {
        let relays = self.sources.iter().flat_map(|sources| &sources.relays);
        let is_connected = |(relay, _): &&(PeerId, Multiaddr)| self.connection_to(relay).is_some();
        let others = relays.clone().filter(|relay| !has_addrs && !is_connected(relay));
        relays.filter(is_connected).chain(others).map(|(_, circuit)| circuit.clone()).take(MAX_RELAYS).collect()
    }
}

/// Plans the search of a dial that has nothing else to try. To fail instead would tell callers that an address is missing.
///
/// A dial in the background books no later turn, or the backlogs of departed peers would delay every call.
fn wait_for_turn(sources: &mut Sources, now: Instant, id: PeerId, priority: Priority) -> Search {
    match sources.take_turn(now, id, priority == Priority::Normal) {
        Some(at) => Search::Due { at },
        None => Search::Unbooked { until: now.saturating_add(REPEAT_PAUSE) },
    }
}

/// Each pause is half of the dial's age, so a dial of 10 s asks four times.
fn next_request_to_relays(started: Instant, now: Instant) -> Instant {
    let pause = now.saturating_duration_since(started).checked_div(2).unwrap_or_default();
    now.saturating_add(pause.max(REPEAT_PAUSE))
}
