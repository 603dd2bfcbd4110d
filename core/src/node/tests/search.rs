//! Dials of peers without a working address, and addresses that come during a dial.

use core::time::Duration;
use std::{format, string::ToString, vec::Vec};

use super::driver::{Driver, addr, peer};
use crate::{
    Multiaddr, PeerId,
    machine::Wish,
    node::{
        Config, DialError, Event, EventKind, Intent, PeerState, Provenance, Scope,
        dial::{search::MAX_REPEATING, sources::MAX_PAUSES},
    },
    testing::swarm::peer_id,
};

const SECOND: Duration = Duration::from_secs(1);

fn relay(number: u8) -> Multiaddr {
    addr(number).with_peer(peer(number)).unwrap()
}

fn with_relays(numbers: impl IntoIterator<Item = u8>) -> Driver {
    let mut driver = Driver::new(Config::default());
    driver.node.set_relays(&Vec::from_iter(numbers.into_iter().map(relay)));
    driver
}

/// A node with a DHT, and a connection to one of its servers.
fn with_finder() -> Driver {
    let mut driver = Driver::new(Config::default());
    driver.node.add_finder();
    driver.reach(peer(9));
    driver.take_events();
    driver
}

impl Driver {
    fn dialing(&self) -> Vec<Multiaddr> {
        self.dials.values().cloned().collect()
    }

    fn searches(&mut self) -> usize {
        self.take_events().iter().filter(|event| matches!(event, Event::Searching { .. })).count()
    }

    fn fail_all(&mut self) {
        while let Some(attempt) = self.dials.keys().next().copied() {
            self.fail(attempt);
        }
    }

    fn connect_at(&mut self, id: PeerId, addrs: &[Multiaddr]) {
        self.call(|node, now| node.add_peer(now, id, addrs, Intent::Dormant)).unwrap();
        self.call(|node, now| node.connect(now, id)).unwrap();
    }
}

#[test]
fn without_relays_or_a_finder_an_id_is_not_enough() {
    let mut driver = Driver::new(Config::default());
    assert_eq!(driver.call(|node, now| node.connect(now, peer(5))), Err(DialError::NoAddresses));
    assert!(driver.call(|node, now| node.keep(now, peer(5))).is_err());
}

#[test]
fn the_first_four_relays_are_asked_and_named_in_the_failure() {
    let mut driver = with_relays(10..16);
    driver.call(|node, now| node.connect(now, peer(5))).unwrap();
    driver.fail_all();

    let Some(Event::DialFailed { attempts, .. }) =
        driver.take_events().into_iter().find(|it| it.kind() == EventKind::DialFailed)
    else {
        panic!("the dial has not failed")
    };
    let expected = Vec::from_iter((10..14).map(|number| relay(number).to_circuit().unwrap()));
    assert_eq!(Vec::from_iter(attempts.into_iter().map(|attempt| attempt.addr)), expected);
}

#[test]
fn neither_a_machine_nor_a_relay_causes_a_search() {
    let mut driver = with_relays([10, 11]);
    driver.call(|node, now| Wish::Connect(peer(5)).apply(now, node));
    assert_eq!(driver.call(|node, now| node.connect(now, peer(10))), Err(DialError::NoAddresses));
    assert_eq!(driver.dialing(), []);
}

#[test]
fn a_loop_of_calls_asks_the_relay_ever_more_rarely() {
    let mut driver = with_relays([10]);
    let mut pauses = Vec::new();
    for _ in 0..7 {
        driver.call(|node, now| node.connect(now, peer(5))).unwrap();
        let pause = if driver.dials.is_empty() { driver.sleep().unwrap() } else { Duration::ZERO };
        pauses.push(pause.as_millis());
        driver.fail(driver.only_dial());
    }
    assert_eq!(pauses, [0, 250, 500, 1000, 2000, 4000, 4000]);
}

#[test]
fn the_dial_of_a_backlog_waits_for_its_turn_and_fails_with_the_true_cause() {
    let mut driver = with_relays([10]);
    for _ in 0..4 {
        assert!(driver.call(|node, now| node.redial(now, peer(5))));
        while driver.dials.is_empty() {
            assert_eq!(driver.node.state(&peer(5)), PeerState::Connecting);
            driver.sleep().unwrap();
        }
        driver.fail_all();

        let failures = driver.take_events().into_iter().filter_map(|event| match event {
            Event::DialFailed { attempts, .. } => Some(attempts.len()),
            _ => None,
        });
        assert_eq!(Vec::from_iter(failures), [1]);
    }
}

#[test]
fn searches_for_many_peers_are_paced_and_remembered_within_bounds() {
    let mut driver = with_finder();
    for number in 0..2 * MAX_PAUSES {
        driver.call(|node, now| node.connect(now, peer_id(number + 100))).unwrap();
    }
    assert_eq!(driver.searches(), 101);
    driver.wait(SECOND);
    assert_eq!(driver.searches(), 100);
    assert_eq!(driver.node.sources.as_ref().unwrap().pauses(), MAX_PAUSES);
}

#[test]
fn a_dial_waits_for_every_finder_and_tries_what_they_learn() {
    let mut driver = with_finder();
    driver.node.add_finder();
    driver.call(|node, now| node.connect(now, peer(5))).unwrap();
    assert_eq!(driver.searches(), 1);

    driver.call(|node, now| Wish::Learn { peer: peer(5), addr: addr(5), source: Some(peer(9)) }.apply(now, node));
    assert_eq!(driver.dialing(), [addr(5)]);
    driver.fail_all();
    for state in [PeerState::Connecting, PeerState::Disconnected] {
        driver.call(|node, now| Wish::EndSearch(peer(5)).apply(now, node));
        assert_eq!(driver.node.state(&peer(5)), state);
    }
}

#[test]
fn a_finder_that_is_silent_or_gone_does_not_hold_the_dial() {
    for is_removed in [false, true] {
        let mut driver = with_finder();
        driver.call(|node, now| node.connect(now, peer(5))).unwrap();
        if is_removed {
            driver.call(|node, now| node.remove_finder(now));
        } else {
            driver.wait(35 * SECOND);
        }
        assert_eq!(driver.node.state(&peer(5)), PeerState::Disconnected);
    }
}

#[test]
fn a_known_address_has_a_head_start_and_is_repeated_during_the_lookup() {
    let mut driver = with_finder();
    driver.connect_at(peer(5), &[addr(5)]);
    assert_eq!(driver.searches(), 0);
    assert_eq!(driver.sleep(), Some(2 * SECOND));
    assert_eq!(driver.searches(), 1);

    for _ in 0..3 {
        driver.fail(driver.only_dial());
        assert_eq!(driver.sleep(), Some(SECOND / 2));
        assert_eq!(driver.dialing(), [addr(5)]);
    }
}

#[test]
fn the_relay_is_asked_again_while_a_known_address_is_silent() {
    let mut driver = with_relays([10]);
    driver.reach(peer(10));
    driver.connect_at(peer(5), &[addr(5)]);

    for pause in [2000, 1000, 1500, 2250] {
        assert_eq!(driver.sleep(), Some(Duration::from_millis(pause)));
        let circuit = driver.dials.iter().find(|(_, addr)| addr.is_circuit()).map(|(attempt, _)| *attempt);
        driver.fail(circuit.unwrap());
    }
    driver.fail(driver.only_dial());
    assert_eq!(driver.node.state(&peer(5)), PeerState::Disconnected);
}

#[test]
fn only_so_many_dials_repeat_their_addresses() {
    let mut driver = with_finder();
    for number in 0..=MAX_REPEATING {
        driver.connect_at(peer_id(number + 100), &[addr(5)]);
        driver.fail_all();
    }
    assert_eq!(driver.searches(), MAX_REPEATING);
}

#[test]
fn a_new_address_is_tried_at_once_beside_a_silent_one() {
    type Give = fn(&mut Driver);
    let ways: [Give; 3] = [
        |driver| _ = driver.call(|node, now| node.keep(now, addr(6).with_peer(peer(5)).unwrap())).unwrap(),
        |driver| driver.call(|node, now| node.add_peer(now, peer(5), &[addr(6)], Intent::Dormant)).unwrap(),
        |driver| driver.call(|node, now| node.add_addr(now, peer(5), &addr(6), Provenance::Local)).unwrap(),
    ];
    for give in ways {
        let mut driver = Driver::new(Config::default());
        driver.connect_at(peer(5), &[addr(5)]);
        give(&mut driver);
        assert_eq!(driver.dialing(), [addr(5), addr(6)]);

        // With all slots taken, one of the silent addresses gives way.
        let mut driver = Driver::new(Config::default());
        driver.connect_at(peer(5), &Vec::from_iter((20..26).map(addr)));
        (0..4).for_each(|_| driver.wait(SECOND / 4));
        give(&mut driver);
        driver.wait(SECOND);
        assert_eq!(driver.dialing(), [addr(20), addr(22), addr(23), addr(6)]);
    }
}

#[test]
fn keep_passes_the_address_of_a_carrier_on_unless_the_filter_refuses_it() {
    for carrier in ["/unix/run/p2p/app.sock", "/memory/1", "/ip4/192.0.2.1/sctp/9"] {
        let address = format!("{carrier}/p2p/{}", peer(5));
        let mut driver = Driver::new(Config::default());
        assert_eq!(driver.call(|node, now| node.keep(now, &address)), Ok(peer(5)));
        assert_eq!(driver.dialing(), [carrier.parse().unwrap()]);

        driver.node.set_dialable(|addr| addr.location().is_some());
        assert!(driver.call(|node, now| node.keep(now, &address)).unwrap_err().to_string().contains("dial_with"));
        assert!(driver.call(|node, now| node.keep(now, carrier)).unwrap_err().to_string().contains("ID is missing"));
    }
}

#[test]
fn behind_a_proxy_only_the_names_of_the_application_are_dialed() {
    let name: Multiaddr = "/dns/example.com/tcp/1".parse().unwrap();
    let mut driver = Driver::new(Config::default());
    driver.node.delegate_names();
    driver.call(|node, now| node.dial_addr(now, &name, Scope::Global)).unwrap();
    assert_eq!(driver.dialing(), []);

    driver.connect_at(peer(5), core::slice::from_ref(&name));
    assert_eq!((driver.dialing(), driver.resolves.len()), ([name].into(), 0));
}
