use alloc::vec::Vec;
use core::time::Duration;

use super::{Event, Services};
use crate::{
    connection::Config,
    protocol::identify,
    testing::{Pair, PairConfig},
};

/// Returns the seconds of the first minute at which a query fails. The listener resets every stream that it gets.
fn failures(listener: Config) -> Vec<u64> {
    let mut pair = Pair::open(PairConfig { listener, latency: Duration::ZERO, ..PairConfig::default() });
    let mut services = Services::default();
    services.identify(&mut pair.dialer.connection, pair.now);

    let mut failures = Vec::new();
    for second in 0..60 {
        if services.poll_timeout().is_some_and(|due| due <= pair.now) {
            services.handle_timeout(&mut pair.dialer.connection, pair.now);
        }
        pair.settle();
        while let Some(id) = pair.listener.connection.accept() {
            pair.listener.connection.stream(id).reset(0);
        }
        pair.settle();

        while let Some(event) = pair.dialer.events.pop_front() {
            services.handle_event(&mut pair.dialer.connection, pair.now, &event);
        }
        if let Some(Event::Identified(Err(_))) = services.poll_event() {
            failures.push(second);
        }
        pair.run_for(Duration::from_secs(1));
    }
    failures
}

#[test]
fn a_failed_identify_query_is_repeated_with_backoff_unless_the_peer_lacks_the_protocol() {
    let serving = Config { protocols: [identify::PROTOCOL].into_iter().collect(), ..Config::default() };
    assert_eq!(failures(serving), [0, 2, 6, 14, 30]);
    assert_eq!(failures(Config::default()), [0]);
}
