use std::{collections::BTreeSet, future::pending};

use septa::protocol::{Arrival, Machine, Out, Peer, Protocol, Violation};
use septa::{Bytes, Instant, PeerId, ProtocolId, sim::Context};

use super::simulated::counting;
use crate::Counter;

/// A counter that remembers which peers it has met.
#[derive(Default)]
struct Thrifty {
    counter: Counter,
    met: BTreeSet<PeerId>,
}

impl Protocol for Thrifty {
    type Event = ();

    fn protocols(&self) -> &[ProtocolId] {
        self.counter.protocols()
    }
}

impl Machine for Thrifty {
    fn handle_peer(&mut self, now: Instant, peer: Peer, protocol: &ProtocolId, arrival: &Arrival) {
        self.counter.handle_peer(now, peer, protocol, arrival);

        // The bug: "a peer that returns already has the counts."
        let is_new = self.met.insert(arrival.id);
        if !is_new {
            self.counter.unsent.insert(peer, BTreeSet::new());
        }
    }

    fn handle_reopened(&mut self, now: Instant, peer: Peer) {
        self.counter.handle_reopened(now, peer);
    }

    fn handle_gone(&mut self, now: Instant, peer: Peer) {
        self.counter.handle_gone(now, peer);
    }

    fn handle_message(&mut self, now: Instant, peer: Peer, message: Bytes) -> Result<(), Violation> {
        self.counter.handle_message(now, peer, message)
    }

    fn poll_peer(&mut self) -> Option<Peer> {
        self.counter.poll_peer()
    }

    fn poll_message(&mut self, now: Instant, peer: Peer, out: &mut Out) {
        self.counter.poll_message(now, peer, out);
    }
}

async fn thrifty_bob(cx: Context) -> septa::Result<()> {
    let _counter = cx.node().run(Thrifty::default())?;
    pending().await
}

#[test]
#[should_panic = "the total is"]
fn the_simulator_finds_the_bug() {
    counting().host("bob", thrifty_bob).check(0..40);
}
