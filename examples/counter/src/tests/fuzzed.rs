use septa_core::Seed;
use septa_core::testing::{fuzz::any_machine, swarm::peer_id};

use crate::Counter;

/// Returns whether a peer has changed a count.
fn fuzz(data: &[u8]) -> bool {
    let (mut increases, mut highest) = (0, 0);
    any_machine(data, Counter::default(), |counter, _now, _bytes| {
        counter.increase(peer_id(9));
        assert!(counter.total() >= highest, "the total never falls");
        (increases, highest) = (increases + 1, counter.total());
    });
    highest > increases
}

#[test]
fn hostile_peers_cannot_crash_it() {
    let (mut random, mut data) = (Seed::from_bytes([1; 32]).public_stream(), [0; 4096]);
    let reached = (0..200).filter(|_| {
        random.fill(&mut data);
        fuzz(&data)
    });
    assert!(reached.count() > 20, "too few inputs get past the parser");
}
