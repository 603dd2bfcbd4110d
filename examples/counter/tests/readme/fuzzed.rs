fn fuzz(data: &[u8]) { // The body of a fuzz target. `Counter` is a protocol of 80 lines, in examples/counter.
    let mut highest = 0;
    septa_core::testing::fuzz::any_machine(data, counter::Counter::default(), |counter, _now, _bytes| {
        assert!(counter.total() >= std::mem::replace(&mut highest, counter.total()), "the total never falls");
    });
}
