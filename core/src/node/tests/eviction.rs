//! Who makes room when the node is full.

use core::time::Duration;
use std::vec::Vec;

use super::driver::{Driver, addr, endpoints, ordered, peer};
use crate::{
    ConnectionId,
    connection::{CloseReason, DenyReason, codes},
    link::ConnectionMessage,
    node::{Config, Event, Intent, PeerState},
};

const MINUTE: Duration = Duration::from_secs(60);
const ROOM: ConnectionMessage = ConnectionMessage::Close { code: codes::connection::RESOURCE_LIMIT };

/// Connections that were told to make room since the last look.
fn gone(driver: &mut Driver) -> Vec<ConnectionId> {
    let sent = core::mem::take(&mut driver.sent);
    sent.into_iter().filter(|(_, message)| message.0 == ROOM).map(|(id, _)| id).collect()
}

#[test]
fn a_quarter_of_the_handshakes_outlast_newcomers_for_five_seconds() {
    let mut driver = Driver::new(Config { max_pending_inbound: 4, ..Config::default() });
    let [first, second, third, _] = [1, 2, 3, 4].map(|number| driver.incoming(number));
    driver.incoming(5);
    assert_eq!(gone(&mut driver), [second]);

    driver.wait(Duration::from_millis(4999));
    driver.incoming(6);
    assert_eq!(gone(&mut driver), [third]);
    driver.wait(Duration::from_millis(1));
    driver.incoming(7);
    assert_eq!(gone(&mut driver), [first]);
}

#[test]
fn the_oldest_silent_connection_makes_room_for_a_newcomer_and_is_told_why() {
    let mut driver = Driver::new(Config { max_pending_inbound: 3, ..Config::default() });
    let [first, second, third] = [1, 2, 3].map(|number| driver.incoming(number));
    // One that has proved who it is does not have to go.
    driver.secure(first, peer(10));
    assert_eq!(gone(&mut driver), []);
    driver.incoming(4);
    assert_eq!(gone(&mut driver), [second]);
    driver.incoming(5);
    assert_eq!(gone(&mut driver), [third]);
    assert_eq!(driver.node.stats().pending_inbound, 3);
    driver.take_events();
    driver.close(second, CloseReason::Local);
    let reason = CloseReason::Denied(DenyReason::Limit);
    assert_eq!(driver.take_events(), [Event::Closed { peer: None, connection: second, was_open: false, reason }]);
    assert_eq!(driver.node.stats().counters.pending_evicted, 2);
}

#[test]
fn where_nobody_is_silent_the_oldest_unknown_peer_that_does_not_continue_makes_room() {
    let mut driver = Driver::new(Config { max_pending_inbound: 2, ..Config::default() });
    let friend = driver.incoming(10);
    driver.call(|node, now| node.add_peer(now, peer(10), &[], Intent::Persistent)).unwrap();
    driver.secure(friend, peer(10));
    let stranger = driver.incoming(11);
    driver.secure(stranger, peer(11));
    assert_eq!(gone(&mut driver), []);
    let next = driver.incoming(3);
    assert_eq!(gone(&mut driver), [stranger]);
    driver.call(|node, now| node.add_peer(now, peer(12), &[], Intent::Persistent)).unwrap();
    driver.secure(next, peer(12));
    let refused = driver.call(|node, now| node.handle_incoming(now, endpoints(3)));
    assert_eq!(refused.err(), Some(DenyReason::Limit), "both are kept");
}

#[test]
fn four_silent_networks_cannot_hold_all_places() {
    let mut driver = Driver::new(Config::default());
    for number in 0..128 {
        driver.incoming(1 + number % 4);
    }
    assert_eq!((driver.node.stats().pending_inbound, gone(&mut driver).len()), (128, 0));
    for number in 10..30 {
        let id = driver.incoming(number);
        driver.open(id, peer(number));
    }
    assert_eq!(driver.node.stats().open, 20);
}

#[test]
fn a_network_that_has_its_share_replaces_its_own() {
    let config = Config { max_pending_inbound: 4, max_pending_per_prefix: 2, ..Config::default() };
    let mut driver = Driver::new(config);
    let honest = [driver.incoming(1), driver.incoming(2)];
    let greedy = [driver.incoming(9), driver.incoming(9)];
    driver.incoming(9);
    driver.incoming(9);
    assert_eq!(gone(&mut driver), greedy, "those of others are older");
    // One more than its share goes first.
    driver.close(honest[0], CloseReason::Eof);
    let third = driver.incoming(9);
    assert_eq!(gone(&mut driver), []);
    driver.incoming(3);
    assert_eq!(gone(&mut driver).len(), 1);
    assert!(
        driver.node.connections.pending().contains(&honest[1]) && driver.node.connections.pending().contains(&third)
    );
}

/// A node that strangers fill, and their connections.
fn crowded(config: Config) -> (Driver, Vec<ConnectionId>) {
    let full = config.max_inbound;
    let mut driver = Driver::of(ordered().1, config);
    let mut strangers = Vec::new();
    for number in 0..full as u8 {
        let id = driver.incoming(10 + number);
        driver.open(id, peer(10 + number));
        strangers.push(id);
        driver.wait(MINUTE);
    }
    driver.sent.clear();
    (driver, strangers)
}

fn small() -> Config {
    let limits =
        Config { max_connections: 4, max_inbound: 4, high_watermark: 4, low_watermark: 4, ..Config::default() };
    Config { reserved_connections: 2, ..limits }
}

#[test]
fn a_stranger_makes_room_for_a_peer_that_is_kept() {
    for is_persistent in [true, false] {
        let (mut driver, strangers) = crowded(small());
        let friend = ordered().0;
        let intent = if is_persistent { Intent::Persistent } else { Intent::Dormant };
        driver.call(|node, now| node.add_peer(now, friend, &[], intent)).unwrap();
        driver.call(|node, now| node.protect(now, friend, !is_persistent)).unwrap();
        let id = driver.incoming(1);
        driver.open(id, friend);
        assert_eq!(driver.node.state(&friend), PeerState::Established);
        assert_eq!(gone(&mut driver), [strangers[3]], "the newest of those whose grace is over");
        driver.close(strangers[3], CloseReason::Local);
        assert_eq!(driver.node.stats().connections, 4);
        assert_eq!(driver.node.stats().counters.connections_trimmed, 1);
    }
}

#[test]
fn a_stranger_is_refused_by_a_full_node_and_costs_nobody_a_place() {
    let (mut driver, _) = crowded(small());
    driver.call(|node, now| node.add_peer(now, ordered().0, &[], Intent::Persistent)).unwrap();
    let id = driver.incoming(1);
    driver.secure(id, peer(99));
    assert_eq!(gone(&mut driver), []);
    assert_eq!(driver.node.stats().counters.refused.limit, 1);
    assert!(driver.node.connections.get(&id).unwrap().is_leaving());
}

#[test]
fn beyond_the_limits_there_are_as_many_as_are_reserved_and_the_silent_ones_make_room() {
    let (mut driver, _) = crowded(small());
    assert!(driver.call(|node, now| node.handle_incoming(now, endpoints(1))).is_err(), "nobody is kept");
    driver.call(|node, now| node.add_peer(now, ordered().0, &[], Intent::Persistent)).unwrap();
    let [first, second] = [driver.incoming(1), driver.incoming(2)];
    assert_eq!(driver.node.stats().connections, 6);
    assert_eq!(gone(&mut driver), [first], "a place is free for the next one");
    let friend = driver.incoming(3);
    assert_eq!(gone(&mut driver), [second]);
    driver.open(friend, ordered().0);
    assert_eq!(driver.node.state(&ordered().0), PeerState::Established);
}

#[test]
fn strangers_that_are_being_denied_do_not_hold_the_reserve() {
    let (mut driver, _) = crowded(Config { max_pending_inbound: 5, ..small() });
    let friend = ordered().0;
    driver.call(|node, now| node.add_peer(now, friend, &[], Intent::Persistent)).unwrap();
    // None of them closes its connection.
    for number in 30..35 {
        let id = driver.incoming(number);
        driver.secure(id, peer(number));
        assert!(driver.node.connections.get(&id).unwrap().is_leaving());
    }
    let id = driver.incoming(1);
    driver.open(id, friend);
    assert_eq!(driver.node.state(&friend), PeerState::Established);
    // Their own number has a limit, too.
    let id = driver.incoming(35);
    driver.secure(id, peer(35));
    assert!(driver.call(|node, now| node.handle_incoming(now, endpoints(2))).is_err());
}

#[test]
fn a_persistent_peer_can_be_dialed_by_a_full_node() {
    let (mut driver, strangers) = crowded(small());
    let friend = ordered().0;
    driver.call(|node, now| node.add_peer(now, friend, &[addr(1)], Intent::Persistent)).unwrap();
    let attempt = driver.only_dial();
    let id = driver.dialed(attempt).expect("there is a place").id().unwrap();
    driver.close(id, CloseReason::Eof);
    assert_eq!(gone(&mut driver), [], "somebody else who answers at its address costs nobody a place");

    driver.sleep().unwrap();
    let attempt = driver.only_dial();
    let id = driver.dialed(attempt).expect("there is a place").id().unwrap();
    driver.open(id, friend);
    assert_eq!(driver.node.state(&friend), PeerState::Established);
    assert_eq!(gone(&mut driver), [strangers[3]]);
}
