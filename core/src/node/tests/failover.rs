//! The dial beside a silent connection.

use core::assert_matches;
use std::{boxed::Box, time::Duration, vec::Vec};

use super::driver::{Driver, addr, peer};
use crate::{
    ConnectionId,
    connection::CloseReason,
    link::{ConnectionMessage, NodeMessage, Query, Report, Silence},
    node::{Config, Intent, PeerState, Scope, paths::failover::MAX_INBOUND_FAILOVERS},
};

fn report(driver: &mut Driver, id: ConnectionId, silence: Option<Silence>) {
    driver.tell(id, NodeMessage::Report(Box::new(Report { silence, ..Report::default() })));
}

fn connected() -> (Driver, ConnectionId) {
    let mut driver = Driver::new(Config::default());
    let old = driver.reach(peer(3));
    driver.take_events();
    (driver, old)
}

/// Returns a silent connection, and a new one that has authenticated the same peer.
fn holding(silence: Silence) -> (Driver, ConnectionId, ConnectionId) {
    let (mut driver, old) = connected();
    report(&mut driver, old, Some(silence));
    let new = driver.dialed(driver.only_dial()).unwrap().id().unwrap();
    driver.secure(new, peer(3));
    assert_eq!((driver.take(new), driver.take(new)), (Some(ConnectionMessage::Held), None));
    (driver, old, new)
}

#[test]
fn a_peer_that_had_paused_never_sees_a_second_connection() {
    let (mut driver, old, new) = holding(Silence::Unexplained);
    report(&mut driver, old, None);
    assert_matches!(driver.take(new), Some(ConnectionMessage::Close { .. }));
    assert_eq!((driver.take(old), driver.node.poll_timeout()), (None, None));
}

#[test]
fn the_old_connection_is_abandoned_unless_a_slow_line_explains_its_silence() {
    for (silence, last) in [(Silence::Unexplained, Some(ConnectionMessage::Abandon)), (Silence::Backlogged, None)] {
        let (mut driver, old, new) = holding(silence);
        driver.sleep();
        assert_eq!(driver.take(new), Some(ConnectionMessage::Admission(Ok(()))));

        driver.tell(new, NodeMessage::Opened { is_ready: true, is_shutting_down: false });
        assert_matches!(driver.take(old), Some(ConnectionMessage::Retire { .. }));
        assert_eq!(driver.node.connection_to(&peer(3)), Some(new));

        driver.sleep();
        assert_eq!((driver.take(old), driver.node.poll_timeout()), (last, None));
    }
}

#[test]
fn a_connection_that_still_receives_data_has_longer_for_its_acknowledgement() {
    for (silence, millis) in [(Silence::Unexplained, 2500), (Silence::Unacknowledged, 5000)] {
        let (mut driver, ..) = holding(silence);
        assert_eq!(driver.sleep(), Some(Duration::from_millis(millis)));
    }
}

#[test]
fn a_retired_connection_that_falls_silent_is_abandoned_unless_the_peer_has_paused() {
    let (mut driver, old, new) = holding(Silence::Backlogged);
    driver.sleep();
    driver.tell(new, NodeMessage::Opened { is_ready: true, is_shutting_down: false });
    report(&mut driver, old, None);
    driver.take(old);
    driver.take(new);

    report(&mut driver, old, Some(Silence::Unexplained));
    driver.take(new);
    driver.sleep();
    assert_eq!(driver.take(old), None);

    let Some(ConnectionMessage::Query(Query::UrgentProbe(probe))) = driver.take(new) else { panic!("no probe") };
    driver.tell(new, NodeMessage::Report(Box::new(Report { probe, ..Report::default() })));
    driver.sleep();
    assert_eq!((driver.take(old), driver.node.poll_timeout()), (Some(ConnectionMessage::Abandon), None));
}

#[test]
fn a_held_connection_opens_at_once_if_the_old_one_ends() {
    let (mut driver, old, new) = holding(Silence::Unexplained);
    driver.close(old, CloseReason::Io);
    assert_eq!(driver.take(new), Some(ConnectionMessage::Admission(Ok(()))));
}

#[test]
fn the_last_of_16_addresses_is_dialed_within_4_seconds() {
    let (mut driver, old) = connected();
    let addrs: Vec<_> = (1..=16).map(addr).collect();
    driver.call(|node, now| node.add_peer(now, peer(3), &addrs, Intent::Persistent)).unwrap();

    report(&mut driver, old, Some(Silence::Unexplained));
    let mut passed = Duration::ZERO;
    while !driver.dials.values().any(|dialed| *dialed == addr(16)) {
        passed += driver.sleep().unwrap();
        assert!(passed < Duration::from_secs(4) && driver.dials.len() <= 4);
    }
}

#[test]
fn failed_dials_slow_down_and_end_with_the_connection() {
    let (mut driver, old) = connected();
    report(&mut driver, old, Some(Silence::Unexplained));
    for seconds in [1, 1, 2, 3, 4, 4] {
        driver.fail(driver.only_dial());
        assert_eq!(driver.sleep(), Some(Duration::from_secs(seconds)));
    }
    assert_eq!(driver.take_events(), []);

    driver.close(old, CloseReason::KeepAliveTimeout);
    assert_eq!((driver.dials.len(), driver.node.state(&peer(3))), (0, PeerState::Backoff));
}

#[test]
fn silent_strangers_get_only_a_share_of_the_dial_slots() {
    let mut driver = Driver::new(Config::default());
    for number in (10..).take(MAX_INBOUND_FAILOVERS + 1) {
        driver.call(|node, now| node.add_peer(now, peer(number), &[addr(number)], Intent::Dormant)).unwrap();
        let id = driver.incoming(number);
        driver.open(id, peer(number));
        report(&mut driver, id, Some(Silence::Unexplained));
    }
    assert_eq!(driver.dials.len(), MAX_INBOUND_FAILOVERS);
}

#[test]
fn the_dial_of_a_relay_falls_back_to_its_known_addresses() {
    let mut driver = Driver::new(Config::default());
    driver.call(|node, now| node.add_peer(now, peer(3), &[addr(2)], Intent::Dormant)).unwrap();
    driver.call(|node, now| node.pin(now, peer(3), Some(4001)));

    driver.call(|node, now| node.dial_addr(now, &addr(1).with_peer(peer(3)).unwrap(), Scope::Machine)).unwrap();
    driver.sleep();
    assert_eq!(Vec::from_iter(driver.dials.into_values()), [addr(1), addr(2)]);
}

#[test]
fn after_a_reset_dead_addresses_give_way_but_only_in_the_first_dial() {
    let (mut driver, old) = connected();
    let addrs: Vec<_> = (1..=16).map(addr).collect();
    driver.call(|node, now| node.add_peer(now, peer(3), &addrs, Intent::Persistent)).unwrap();
    driver.close(old, CloseReason::Io);

    let time_to_last = |driver: &mut Driver| {
        driver.sleep();
        let best = driver.only_dial();
        let mut passed = Duration::ZERO;
        while !driver.dials.values().any(|dialed| *dialed == addr(16)) {
            passed += driver.sleep().unwrap();
        }
        (passed.as_secs(), driver.dials.contains_key(&best))
    };
    assert_eq!(time_to_last(&mut driver), (6, true));

    while !driver.dials.is_empty() {
        driver.sleep();
    }
    assert_eq!(time_to_last(&mut driver), (30, false));
}
