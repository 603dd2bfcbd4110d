//! Which addresses of a peer a node takes, and in what order it tries them.

use std::{format, vec, vec::Vec};

use super::driver::{Driver, addr, ordered, peer};
use crate::{
    Instant, Multiaddr, PeerId, Seed,
    node::{
        Book, BookError, BookLimits, Config, DialError, Endpoints, Event, Intent, Node, Provenance, Snapshot, WallTime,
        alternate_families,
    },
};

fn listed(driver: &mut Driver, peer: PeerId, addrs: &[Multiaddr]) {
    driver.call(|node, now| node.add_peer(now, peer, addrs, Intent::Dormant)).unwrap();
}

fn known(driver: &Driver, peer: &PeerId) -> Vec<Multiaddr> {
    driver.node.book().dial_addrs(peer).cloned().collect()
}

fn numbers(numbers: impl IntoIterator<Item = u8>) -> Vec<Multiaddr> {
    numbers.into_iter().map(addr).collect()
}

/// What was refused, and why.
fn refused(driver: &mut Driver) -> Vec<(Multiaddr, BookError)> {
    let refusal = |event| match event {
        Event::AddrRefused { addr, error, .. } => Some((addr, error)),
        _ => None,
    };
    driver.take_events().into_iter().filter_map(refusal).collect()
}

#[test]
fn addresses_that_cannot_be_dialed_take_no_place_and_are_told_of() {
    let mut driver = Driver::new(Config::default());
    driver.node.set_dialable(|addr| addr.socket_addr().is_some());
    let other = ordered().0;
    let foreign: Vec<Multiaddr> =
        (0..16).map(|port| format!("/ip4/203.0.113.1/udp/{port}/quic-v1/p2p/{other}").parse().unwrap()).collect();
    let live = addr(1).with_peer(other).unwrap();
    driver.call(|node, now| node.add_peer(now, other, &[&foreign[..], &[live]].concat(), Intent::Persistent)).unwrap();
    assert_eq!(driver.dials.values().collect::<Vec<_>>(), [&addr(1)]);
    assert_eq!(known(&driver, &other), [addr(1)]);
    let expected = foreign.iter().map(|addr| (addr.clone(), BookError::NoTransport { addr: addr.clone() }));
    assert_eq!(refused(&mut driver), expected.collect::<Vec<_>>());

    // One by one it is the same, but what a peer says is its own affair.
    for provenance in [Provenance::Manual, Provenance::Identify] {
        driver.call(|node, now| node.add_addr(now, peer(9), &foreign[0].without_peer().unwrap(), provenance)).unwrap();
        assert_eq!(known(&driver, &peer(9)), []);
        assert!(driver.node.book().contains(&peer(9)));
        assert_eq!(refused(&mut driver).len(), usize::from(provenance == Provenance::Manual));
    }
}

#[test]
fn addresses_are_tried_in_the_order_of_the_user() {
    let mut driver = Driver::new(Config::default());
    let other = ordered().0;
    listed(&mut driver, other, &numbers([9, 3, 5]));
    assert_eq!(known(&driver, &other), numbers([9, 3, 5]));
    // What is added later comes later. A later list decides about what it names, and changes nothing else.
    listed(&mut driver, other, &numbers([9, 5]));
    listed(&mut driver, other, &numbers([3]));
    assert_eq!(known(&driver, &other), numbers([9, 3, 5]));
    listed(&mut driver, other, &numbers([5, 7, 9]));
    driver.call(|node, now| node.add_addr(now, other, &addr(1), Provenance::Manual)).unwrap();
    driver.call(|node, now| node.add_addr(now, other, &addr(5), Provenance::Manual)).unwrap();
    assert_eq!(known(&driver, &other), numbers([3, 5, 7, 9, 1]));
    // That is kept over a restart.
    let wall = WallTime::from_secs(1_700_000_000);
    let snapshot = driver.node.snapshot(driver.now, wall);
    let (book, _) = Book::restore(Config::default().book, snapshot.peers, driver.now, wall);
    assert_eq!(book.dial_addrs(&other).cloned().collect::<Vec<_>>(), numbers([3, 5, 7, 9, 1]));

    driver.call(|node, now| node.connect(now, other)).unwrap();
    let mut tried = vec![];
    while let Some((attempt, addr)) = driver.dials.pop_first() {
        tried.push(addr);
        driver.fail(attempt);
    }
    assert_eq!(tried, numbers([3, 5, 7, 9, 1]));
}

#[test]
fn a_list_that_is_too_long_keeps_its_beginning_whatever_was_known_before() {
    let other = ordered().0;
    let mut book = Book::new(BookLimits::default());
    let now = Instant::EPOCH;
    for addr in numbers(100..116) {
        book.add_addr(other, &addr, Provenance::Manual, now).unwrap();
        // So that it ranks before every new one.
        book.dial_succeeded(&other, &addr, now);
    }
    let wall = WallTime::from_secs(1_700_000_000);
    let snapshot = Snapshot { peers: book.snapshot(now, wall), bans: vec![] };
    let seed = Seed::from_bytes([9; 32]);
    let mut driver = Driver::new(Config::default());
    driver.node = Node::restored(Config::default(), ordered().1, now, seed, snapshot, wall).unwrap().0;

    listed(&mut driver, other, &numbers(1..=18));
    assert_eq!(known(&driver, &other), numbers(1..=16));
    let full = BookError::TooManyAddrs { limit: 16 };
    assert_eq!(refused(&mut driver), [(addr(17), full.clone()), (addr(18), full)]);
}

#[test]
fn an_address_of_another_peer_is_an_error_at_once() {
    let mut driver = Driver::new(Config::default());
    let (other, me) = ordered();
    let addrs = [addr(1), addr(2).with_peer(me).unwrap()];
    let added = driver.call(|node, now| node.add_peer(now, other, &addrs, Intent::Persistent));
    assert_eq!(added, Err(DialError::OtherPeer { other: me }));
    assert!(!driver.node.book().contains(&other) && driver.dials.is_empty(), "nothing changes");
    let relayed = format!("/ip4/10.0.0.1/tcp/1/p2p/{me}/p2p-circuit").parse().unwrap();
    driver.call(|node, now| node.add_peer(now, other, &[relayed], Intent::Dormant)).unwrap();
}

#[test]
fn the_addresses_of_a_name_are_tried_with_families_in_turns() {
    let mut driver = Driver::new(Config::default());
    let other = ordered().0;
    listed(&mut driver, other, &["/dns/example.org/tcp/4001".parse().unwrap()]);
    driver.call(|node, now| node.connect(now, other)).unwrap();
    let (id, _) = driver.resolves.pop_first().unwrap();
    let ip6 = |number: u8| format!("/ip6/2001:db8::{number}/tcp/4001").parse::<Multiaddr>().unwrap();
    // Past the limit of one effort, and yet the last one is among the first.
    let found: Vec<Multiaddr> = (1..=99).map(ip6).chain([addr(1)]).collect();
    driver.call(|node, now| node.handle_resolved(now, id, &found));
    driver.sleep();
    driver.sleep();
    assert_eq!(driver.dials.into_values().collect::<Vec<_>>(), [ip6(1), addr(1), ip6(2)]);
}

#[test]
fn families_alternate_from_the_first_one_on_and_keep_their_order() {
    for (addrs, expected) in
        [("", ""), ("a", "a"), ("ABCDx", "AxBCD"), ("xABCy", "xAyBC"), ("Axyz", "Axyz"), ("xyA", "xAy"), ("AB", "AB")]
    {
        let ordered = alternate_families(addrs.chars().collect(), |char| char.is_uppercase());
        assert_eq!(ordered.into_iter().collect::<std::string::String>(), expected);
    }
}

#[test]
fn a_third_party_cannot_add_an_address_of_narrower_scope_than_its_own() {
    let mut driver = Driver::new(Config::default());
    let (neighbour, local) = ordered();
    driver.reach(neighbour);
    assert_eq!([neighbour, peer(3)].map(|peer| driver.node.connection_count(&peer)), [1, 0]);
    let addrs: [Multiaddr; 3] =
        ["127.0.0.1", "10.0.0.9", "198.51.100.1"].map(|ip| format!("/ip4/{ip}/tcp/1").parse().unwrap());
    for (source, subject, dropped) in [(neighbour, peer(4), 1), (peer(3), peer(5), 2), (neighbour, local, 3)] {
        for addr in &addrs {
            driver.call(|node, now| node.add_addr_from(now, &source, subject, addr));
        }
        assert_eq!(known(&driver, &subject), addrs[dropped..]);
    }
    assert!(driver.dials.is_empty());
}

#[test]
fn a_peer_at_an_address_of_unknown_scope_counts_as_public() {
    let addrs: [Multiaddr; 3] =
        ["127.0.0.1", "10.0.0.9", "198.51.100.1"].map(|ip| format!("/ip4/{ip}/tcp/1").parse().unwrap());
    for remote in ["/ip4/203.0.113.1/tcp/1/ws", "/dns4/example.org/tcp/1", "/ip4/0.0.0.0/tcp/0", "/memory/1"] {
        let (mut driver, source) = (Driver::new(Config::default()), ordered().0);
        let endpoints = Endpoints { local: addr(200), remote: remote.parse().unwrap() };
        let id = driver.call(|node, now| node.handle_incoming(now, endpoints)).unwrap().id().unwrap();
        driver.open(id, source);
        for addr in &addrs {
            driver.call(|node, now| node.add_addr_from(now, &source, peer(4), addr));
        }
        assert_eq!(known(&driver, &peer(4)), addrs[2..], "{remote}");
    }
}
