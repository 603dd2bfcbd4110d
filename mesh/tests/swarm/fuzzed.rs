//! Two routers talk under the fuzzer that applications use.

use std::sync::Arc;

use septa_core::{
    Instant, Seed,
    crypto::RustCrypto,
    testing::{fuzz::Fuzzer, identity},
};
use septa_mesh::gossip::{Config, Gossip, Signing};

fn router(number: u8) -> Fuzzer<Gossip> {
    let make = move || {
        let config = Config { signing: Signing::Unsigned, max_seen: 100, ..Config::default() };
        let (seed, wall) = (Seed::from_bytes([number; 32]), 1_700_000_000_000_000_000);
        Gossip::new(config, Arc::new(identity(number)), Arc::new(RustCrypto), seed, Instant::EPOCH, wall).unwrap()
    };
    Fuzzer::new(make).command(|gossip, now, bytes| {
        let [choice, data @ ..] = bytes else { return };
        let topic = ["a", "b"][usize::from(choice % 2)];
        match choice / 2 % 4 {
            0 | 1 => _ = gossip.subscribe(now, topic),
            2 => _ = gossip.unsubscribe(now, topic),
            _ => _ = gossip.publish(now, topic, data),
        }
    })
}

#[test]
fn routers_come_to_rest_and_leak_nothing() {
    let count = |work: &mut dyn FnMut()| {
        let counts = allocation_counter::measure(work);
        (counts.bytes_current, counts.bytes_max)
    };
    router(9).partner(router(0)).heap(count).capacity(4000).check(40..60);
}
