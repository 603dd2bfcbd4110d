use alloc::vec::Vec;
use core::time::Duration;

use super::{Event, PROTOCOLS, Services};
use crate::{
    ProtocolId,
    connection::{self, Config},
    protocol::identify::{self, ClaimedKey, ClaimedRecord, Info, Listener, Received},
    testing::{Pair, PairConfig, hosts::addr},
};

/// Supplies the descriptions that the dialer's services ask for.
fn describe(services: &mut Services, pair: &mut Pair) {
    while let Some(event) = services.poll_event() {
        if let Event::Describe(id) = event {
            let info = Info { public_key: pair.listener.connection.remote_public_key(), ..Info::default() };
            let message = Listener::new(&info).unwrap();
            services.handle_description(&mut pair.dialer.connection, pair.now, id, Some(message));
        }
    }
}

/// Returns the seconds of the first half hour at which the dialer opens a stream.
///
/// The listener resets its first `resets` streams, and finishes the others.
fn attempts(served: &[ProtocolId], mut resets: usize, begin: impl FnOnce(&mut Services, &mut Pair)) -> Vec<u64> {
    let listener = Config { protocols: served.iter().cloned().collect(), ..Config::default() };
    let mut pair = Pair::open(PairConfig { listener, latency: Duration::ZERO, ..PairConfig::default() });
    let mut services = Services::default();
    begin(&mut services, &mut pair);

    let mut attempts = Vec::new();
    for second in 0..1800 {
        if services.poll_timeout().is_some_and(|due| due <= pair.now) {
            services.handle_timeout(&mut pair.dialer.connection, pair.now);
        }
        describe(&mut services, &mut pair);
        pair.settle();

        while let Some(id) = pair.listener.connection.accept() {
            if resets > 0 {
                resets -= 1;
                pair.listener.connection.stream(id).reset(0);
            } else {
                pair.listener.connection.stream(id).finish().unwrap();
            }
        }
        pair.settle();

        while let Some(event) = pair.dialer.events.pop_front() {
            services.handle_event(&mut pair.dialer.connection, pair.now, &event);
        }
        attempts.resize(pair.dialer.connection.stats().streams_opened as usize, second);
        pair.run_for(Duration::from_secs(1));
    }
    attempts
}

#[test]
fn a_failed_identify_query_is_repeated_with_backoff_unless_the_peer_lacks_the_protocol() {
    let ask = |services: &mut Services, pair: &mut Pair| services.identify(&mut pair.dialer.connection, pair.now);
    assert_eq!(attempts(&[identify::PROTOCOL], usize::MAX, ask), [0, 2, 6, 14, 30, 62, 126, 254, 510, 1022, 1622]);
    assert_eq!(attempts(&[], 0, ask), [0]);
}

#[test]
fn a_failed_query_for_the_address_after_a_migration_is_repeated() {
    let attempts = attempts(&[identify::PROTOCOL], usize::MAX, |services, pair| {
        let info = Info { observed_addr: Some(addr(0)), ..Info::default() };
        let received =
            Received { info, claimed_key: ClaimedKey::Absent, peer_record: ClaimedRecord::Absent, dropped: 0 };
        let ticket = services.ticket();
        services.remote.as_mut().unwrap().identified(ticket, &received);
        services.handle_event(&mut pair.dialer.connection, pair.now, &connection::Event::Migrated);
    });
    assert!(attempts.starts_with(&[0, 2, 6]), "{attempts:?}");
}

#[test]
fn a_failed_push_is_repeated_with_backoff_at_most_eight_times() {
    let push = |services: &mut Services, pair: &mut Pair| {
        services.push(&pair.dialer.connection);
    };
    assert_eq!(attempts(&[identify::PUSH_PROTOCOL], 2, push), [0, 2, 6]);
    assert_eq!(attempts(&[identify::PUSH_PROTOCOL], usize::MAX, push), [0, 2, 6, 14, 30, 62, 126, 254, 510]);
    assert_eq!(attempts(&[], 0, push), [0]);
}

/// Returns the second at which the dialer pushes a change that has followed its answer to a query.
///
/// The listener has asked, and ends that stream at the second `ended_at`.
fn second_of_push(ended_at: u64) -> u64 {
    let config = || Config { protocols: PROTOCOLS.into_iter().collect(), ..Config::default() };
    let config = PairConfig { dialer: config(), listener: config(), latency: Duration::ZERO, ..PairConfig::default() };
    let mut pair = Pair::open(config);
    let mut services = Services::default();
    let query = pair.listener.connection.open(pair.now, &[identify::PROTOCOL]).unwrap();
    pair.settle();

    let answer = pair.dialer.connection.accept().unwrap();
    services.accept(&mut pair.dialer.connection, pair.now, answer);
    describe(&mut services, &mut pair);
    assert!(services.push(&pair.dialer.connection));

    for second in 0..60 {
        if second == ended_at {
            pair.listener.connection.stream(query).finish().unwrap();
        }
        pair.settle();
        while let Some(event) = pair.dialer.events.pop_front() {
            services.handle_event(&mut pair.dialer.connection, pair.now, &event);
        }

        services.handle_timeout(&mut pair.dialer.connection, pair.now);
        assert!(services.poll_timeout().is_none_or(|due| due > pair.now), "a scheduler would spin");
        if pair.dialer.connection.stats().streams_opened > 0 {
            return second;
        }
        pair.run_for(Duration::from_secs(1));
    }
    panic!("the change was never pushed");
}

#[test]
fn a_push_waits_until_the_peer_has_ended_its_query_or_that_has_timed_out() {
    assert_eq!(second_of_push(0), 0);
    assert_eq!(second_of_push(3), 3);
    assert_eq!(second_of_push(u64::MAX), identify::TIMEOUT.as_secs());
}
