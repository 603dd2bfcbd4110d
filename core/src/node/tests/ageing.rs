//! Dead addresses, departed peers and idle connections give way to live ones.

use core::time::Duration;
use std::vec::Vec;

use super::driver::{Driver, addr, endpoints, peer};
use crate::{
    ConnectionId, Multiaddr,
    connection::{CloseReason, DenyReason, Stats},
    link::Report,
    node::{Config, Intent, PeerState, Provenance, shutdown::Shutdown},
    protocol::identify::{ClaimedKey, ClaimedRecord, Info, Received},
};

const SECOND: Duration = Duration::from_secs(1);

impl Driver {
    fn announce(&mut self, connection: ConnectionId, addrs: &[u8]) {
        let info = Info { listen_addrs: addrs.iter().copied().map(addr).collect(), ..Info::default() };
        let received =
            Received { info, claimed_key: ClaimedKey::Absent, peer_record: ClaimedRecord::Absent, dropped: 0 };
        self.call(|node, now| node.identified(now, connection, &received));
    }

    /// A client connects, announces its addresses, and leaves.
    fn visit(&mut self, number: u8, addrs: &[u8]) {
        let id = self.incoming(number);
        self.open(id, peer(number));
        self.announce(id, addrs);
        self.close(id, CloseReason::Eof);
    }

    fn addrs_of(&self, number: u8) -> Vec<Multiaddr> {
        self.node.book().dial_addrs(&peer(number)).cloned().collect()
    }

    fn fail_every_dial(&mut self) {
        while let Some(attempt) = self.dials.keys().next().copied() {
            self.fail(attempt);
        }
    }

    fn answer_probes(&mut self, stats: impl Fn(ConnectionId) -> Stats) {
        self.answer_census(|id| Report { stats: stats(id), ..Report::default() });
    }
}

#[test]
fn a_failed_address_is_forgotten_once_its_peer_no_longer_announces_it() {
    let mut driver = Driver::new(Config::default());
    driver.call(|node, now| node.add_peer(now, peer(10), &[addr(1)], Intent::Dormant)).unwrap();
    driver.visit(10, &[2, 3]);
    driver.call(|node, now| node.connect(now, peer(10))).unwrap();
    driver.fail_every_dial();

    // A push can leave the addresses out.
    driver.visit(10, &[]);
    assert_eq!(driver.addrs_of(10), [1, 2, 3].map(addr));

    driver.visit(10, &[3, 4]);
    driver.visit(10, &[3, 5]);
    assert_eq!(driver.addrs_of(10), [1, 4, 5, 3].map(addr));
}

#[test]
fn hearsay_replaces_failed_addresses_but_not_the_better_half() {
    let mut driver = Driver::new(Config::default());
    driver.visit(10, &Vec::from_iter(1..=16));
    let hear = |driver: &mut Driver, number| {
        driver.call(|node, now| node.add_addr(now, peer(10), &addr(number), Provenance::Exchange))
    };
    assert!(hear(&mut driver, 100).is_err(), "no address has failed");

    driver.call(|node, now| node.connect(now, peer(10))).unwrap();
    driver.fail_every_dial();
    for number in 100..200 {
        hear(&mut driver, number).unwrap();
        assert!(driver.addrs_of(10).contains(&addr(number)));
    }
    assert_eq!(driver.addrs_of(10)[..8], Vec::from_iter((1..=8).map(addr)));
}

#[test]
fn hearsay_replaces_an_outdated_address_but_not_those_that_have_worked_since() {
    let mut driver = Driver::new(Config::default());
    driver.visit(10, &Vec::from_iter(1..=16));
    for number in (1..=16).rev() {
        driver.wait(SECOND);
        driver.call(|node, now| node.book.dial_succeeded(&peer(10), &addr(number), now));
    }

    for number in 100..200 {
        driver.call(|node, now| node.add_addr(now, peer(10), &addr(number), Provenance::Exchange)).unwrap();
    }
    assert_eq!(driver.addrs_of(10)[..8], Vec::from_iter((1..=8).map(addr)));
}

#[test]
fn a_backlog_shortens_the_backoff_of_a_kept_peer() {
    let mut driver = Driver::new(Config::default());
    driver.call(|node, now| node.add_peer(now, peer(10), &[addr(1)], Intent::Persistent)).unwrap();
    for _ in 0..10 {
        driver.fail_every_dial();
        driver.sleep();
    }
    driver.fail_every_dial();

    assert!(driver.call(|node, now| node.redial(now, peer(10))));
    assert_eq!(driver.node.state(&peer(10)), PeerState::Connecting);
}

#[test]
fn a_backlog_waits_out_only_the_first_backoff() {
    for backoffs in 0..4 {
        let mut driver = Driver::new(Config::default());
        driver.call(|node, now| node.add_peer(now, peer(10), &[addr(1)], Intent::Persistent)).unwrap();
        for _ in 0..backoffs {
            driver.fail_every_dial();
            driver.sleep();
        }
        driver.fail_every_dial();

        assert!(driver.call(|node, now| node.redial(now, peer(10))));
        assert_eq!(driver.dials.is_empty(), backoffs == 0, "after {backoffs} backoffs");
    }
}

#[test]
fn redials_of_departed_peers_leave_slots_to_the_application_and_each_get_a_turn() {
    let mut driver = Driver::new(Config { max_dials: 4, ..Config::default() });
    for number in 10..20 {
        driver.visit(number, &[number]);
        assert!(driver.call(|node, now| node.redial(now, peer(number))));
    }

    driver.visit(30, &[30]);
    for wanted in [30, 19] {
        driver.call(|node, now| node.connect(now, peer(wanted))).unwrap();
    }
    assert_eq!(Vec::from_iter(driver.dials.values().cloned()), [10, 11, 30, 19].map(addr));

    driver.fail_every_dial();
    assert_eq!(driver.node.stats().counters.dials_failed, 11);
}

#[test]
fn redials_that_keep_failing_share_a_rate_and_delay_no_other_peer() {
    let mut driver = Driver::new(Config { max_dials: 2, ..Config::default() });
    let redial = |driver: &mut Driver, number| driver.call(|node, now| node.redial(now, peer(number)));
    for number in 10..20 {
        driver.visit(number, &[number]);
        for _ in 0..4 {
            redial(&mut driver, number);
            driver.fail_every_dial();
        }
    }
    for number in 10..19 {
        redial(&mut driver, number);
    }
    driver.fail(driver.only_dial());
    assert!(driver.dials.is_empty());

    // Neither a protected peer nor one that has just left waits.
    driver.call(|node, now| node.protect(now, peer(19), true)).unwrap();
    driver.visit(30, &[30]);
    for number in [19, 30] {
        redial(&mut driver, number);
        assert_eq!(driver.dials[&driver.only_dial()], addr(number));
        driver.fail_every_dial();
    }

    for number in 11..16 {
        assert_eq!(driver.sleep(), Some(SECOND / 20));
        assert_eq!(driver.dials[&driver.only_dial()], addr(number));
        driver.fail_every_dial();
    }

    driver.sleep();
    let link = driver.dialed(driver.only_dial()).unwrap();
    driver.open(link.id().unwrap(), peer(16));
    assert_eq!(driver.dials[&driver.only_dial()], addr(17), "no pause follows a success");

    Shutdown::default().begin(crate::Instant::NEVER, &mut driver.node);
    driver.fail(driver.only_dial());
    assert_eq!(driver.dials.len(), 1, "no pause delays a shutdown");
}

#[test]
fn a_full_node_closes_idle_connections_but_no_protected_or_active_one() {
    let mut driver = Driver::new(Config { max_inbound: 20, reserved_connections: 0, ..Config::default() });
    let mut ids = Vec::new();
    for number in 10..30 {
        let id = driver.incoming(number);
        driver.open(id, peer(number));
        ids.push(id);
    }
    driver.call(|node, now| node.add_peer(now, peer(10), &[], Intent::Dormant)).unwrap();
    driver.call(|node, now| node.protect(now, peer(10), true)).unwrap();
    driver.wait(60 * SECOND);
    assert!(driver.sent.is_empty(), "no place is needed yet");

    let arrive = |driver: &mut Driver| driver.call(|node, now| node.handle_incoming(now, endpoints(40))).map(drop);
    assert_eq!(arrive(&mut driver), Err(DenyReason::Limit));
    let stats = |id, calls| Stats {
        streams: (id == ids[1]).into(),
        streams_accepted: if id == ids[2] { calls } else { 1 },
        ..Stats::default()
    };
    driver.answer_probes(|id| stats(id, 1));
    assert_eq!(arrive(&mut driver), Err(DenyReason::Limit));
    assert!(driver.sent.is_empty(), "a flood causes no further probes");

    assert_eq!(driver.sleep(), Some(2 * SECOND));
    driver.answer_probes(|id| stats(id, 2));
    assert_eq!(Vec::from_iter(driver.sent.iter().map(|(id, _)| *id)), ids[3..5]);
    assert_eq!(driver.node.state(&peer(13)), PeerState::Draining);

    driver.close(ids[3], CloseReason::Local);
    assert_eq!(arrive(&mut driver), Ok(()));
    assert_eq!(driver.node.poll_timeout(), None);
}

#[test]
fn an_idle_connection_gives_way_even_if_it_has_the_only_place() {
    let mut driver = Driver::new(Config { max_inbound: 1, reserved_connections: 0, ..Config::default() });
    let id = driver.incoming(10);
    driver.open(id, peer(10));
    driver.call(|node, now| node.handle_incoming(now, endpoints(11))).map(drop).unwrap_err();

    driver.answer_probes(|_| Stats::default());
    driver.wait(Config::default().trim_grace);
    driver.answer_probes(|_| Stats::default());
    assert_eq!(driver.node.state(&peer(10)), PeerState::Draining);
}

#[test]
fn a_dial_that_waits_at_an_old_address_tries_a_new_one_once() {
    let mut driver = Driver::new(Config::default());
    let source = driver.incoming(10);
    driver.open(source, peer(10));
    driver.call(|node, now| node.add_peer(now, peer(11), &[addr(11)], Intent::Persistent)).unwrap();

    for told in [11, 12, 12] {
        driver.call(|node, now| node.add_addr_from(now, &peer(10), peer(11), &addr(told)));
        driver.wait(SECOND);
    }
    assert_eq!(Vec::from_iter(driver.dials.values().cloned()), [addr(11), addr(12)]);
}
