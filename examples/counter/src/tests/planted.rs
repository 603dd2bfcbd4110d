use septa_sim::check;

use super::simulated::Counting;
use crate::*;

/// A counter that remembers which peers it has met.
#[derive(Default)]
struct Thrifty(Counter, BTreeSet<PeerId>);

impl Protocol for Thrifty {
    type Event = ();

    fn protocols(&self) -> &[ProtocolId] {
        self.0.protocols()
    }
}

impl Machine for Thrifty {
    fn handle_peer(&mut self, now: Instant, peer: Peer, protocol: &ProtocolId, arrival: &Arrival) {
        self.0.handle_peer(now, peer, protocol, arrival);
        // The bug: "a peer that returns already has the counts."
        if !self.1.insert(arrival.id) {
            self.0.unsent.insert(peer, BTreeSet::new());
        }
    }

    fn handle_reopened(&mut self, now: Instant, peer: Peer) {
        self.0.handle_reopened(now, peer);
    }

    fn handle_gone(&mut self, now: Instant, peer: Peer) {
        self.0.handle_gone(now, peer);
    }

    fn handle_message(&mut self, now: Instant, peer: Peer, message: Bytes) -> Result<(), Violation> {
        self.0.handle_message(now, peer, message)
    }

    fn poll_peer(&mut self) -> Option<Peer> {
        self.0.poll_peer()
    }

    fn poll_message(&mut self, now: Instant, peer: Peer, out: &mut Out) {
        self.0.poll_message(now, peer, out);
    }
}

#[test]
#[should_panic = "the totals are"]
fn the_simulator_finds_the_bug() {
    check(0..40, &Counting::<Thrifty>(|thrifty| &mut thrifty.0));
}
