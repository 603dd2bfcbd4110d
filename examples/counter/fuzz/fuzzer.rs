use counter::Counter;
use septa::{fuzz::Fuzzer, protocol::peer_id};

/// A counter that the application of the node `id` increases.
fn counter(id: usize) -> Fuzzer<Counter> {
    Fuzzer::new(Counter::default).command(move |counter, _now, _bytes| counter.increase(peer_id(id)))
}

pub(crate) fn fuzzer() -> Fuzzer<Counter> {
    let sample = [&7_u64.to_be_bytes(), peer_id(1).as_bytes()].concat();
    let mut highest = 0;
    counter(9)
        .samples([sample])
        .partner(counter(0))
        .invariant(move |counter| {
            assert!(counter.total() >= highest, "the total never falls");
            highest = counter.total();
        })
        .heap(|work| {
            let counts = allocation_counter::measure(work);
            (counts.bytes_current, counts.bytes_max)
        })
}
