use counter::Counter;
use septa_core::testing::{fuzz::Fuzzer, swarm::peer_id};

pub(crate) fn fuzzer() -> Fuzzer<Counter> {
    let count = |id| Fuzzer::new(Counter::default).command(move |counter, _now, _bytes| counter.increase(peer_id(id)));
    let mut highest = 0;
    count(9)
        .samples([[&7_u64.to_be_bytes(), peer_id(1).as_bytes()].concat()])
        .partner(count(0))
        .invariant(move |counter| {
            assert!(counter.total() >= highest, "the total never falls");
            highest = counter.total();
        })
        .heap(|work| {
            let counts = allocation_counter::measure(work);
            (counts.bytes_current, counts.bytes_max)
        })
}
