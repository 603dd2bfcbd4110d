//! A host with thousands of connections. `SEPTA_HOST_CONNECTIONS=10000` runs the full size.

use alloc::sync::Arc;

use crate::{
    crypto::{AwsLc, Provider},
    testing::hosts::Star,
};

/// For each phase: how often the hub looked at a connection, and the size of its connections and tables afterwards.
fn costs(peers: usize) -> [[usize; 3]; 4] {
    let provider: Arc<dyn Provider> = Arc::new(AwsLc);
    let mut star = Star::new(peers, &provider);
    let costs = Star::PHASES.map(|(name, phase)| {
        assert_eq!(phase(&mut star), peers, "{name}");
        let hub = &mut star.hosts[0];
        assert!(hub.queue.capacity() <= 64 && hub.backlog.capacity() == 0, "{name}: the queues keep their peak size");
        let bytes = hub.slots.connections().into_iter().map(|id| hub.connection_ref(id).unwrap().memory_used()).sum();
        [core::mem::take(&mut hub.slots.visits), bytes, hub.deadlines.len()]
    });
    let hub = &star.hosts[0];
    assert_eq!((hub.is_idle(), hub.held(), hub.deadlines.len(), hub.node().lost_events()), (true, 0, 0, 0));
    costs
}

#[test]
#[cfg_attr(debug_assertions, ignore = "slow")]
fn work_and_memory_grow_linearly_with_the_connections() {
    const FEW: usize = 10;
    let many = std::env::var("SEPTA_HOST_CONNECTIONS").map_or(1000, |count| count.parse().unwrap());
    let (small, large) = (costs(FEW), costs(many));
    for (of_few, of_many) in small.as_flattened().iter().zip(large.as_flattened()) {
        assert!(of_many * FEW <= of_few * many, "{small:?} for {FEW} connections, {large:?} for {many}");
    }
}
