//! Small messages beside bulk data that is not acknowledged.

use septa_core::connection::{Config, StreamId};

use super::{SECOND, connected, stream};
use crate::{
    send_window::{MAX_EXCEEDING, MAX_EXCESS},
    testing::Net,
};

/// Writes while every packet is lost, and returns whether all has left the stream's queue.
fn passes(net: &mut Net, id: StreamId, len: usize) -> bool {
    assert_eq!(net.connection(0, 1).unwrap().stream(id).write(&vec![0; len]), Ok(len));
    net.step();
    net.in_flight.clear();
    net.connection(0, 1).unwrap().stream(id).flushed().is_ok()
}

#[test]
fn small_messages_exceed_a_full_window_up_to_their_limits() {
    let mut net = connected(&Config::default());
    let bulk = stream(&mut net);
    let last = stream(&mut net);
    let small: Vec<_> = (0..MAX_EXCEEDING).map(|_| stream(&mut net)).collect();

    // The second round shows that the limits are renewed.
    for _ in 0..2 {
        net.run(3 * SECOND, |_| false);
        while passes(&mut net, bulk, 60_000) {}

        for &id in &small {
            assert!(passes(&mut net, id, 1));
        }
        assert!(!passes(&mut net, last, 1));
        assert!(passes(&mut net, small[0], MAX_EXCESS - 1));
        assert!(!passes(&mut net, small[0], 1));
    }
}
