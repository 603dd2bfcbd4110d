//! The tests that a client asks for, and its verdicts.

use alloc::{collections::BTreeSet, vec, vec::Vec};
use core::net::SocketAddr;

use septa_core::{machine::DialogueId, node::Scope};

use super::{HOUR, TICK, VIOLATION, addr, circuit_addr, client, multi, node, only, secs};
use crate::{
    Config, Reachability, Reason,
    autonat::{
        DIAL_BACK, DIAL_REQUEST,
        wire::{DIAL_BACK_ERROR, DIAL_ERROR, DIAL_REFUSED, Message, OK, REQUEST_REJECTED, encode_dial_back},
    },
    testing::{
        harness::{Harness, State},
        remote::{OUTSIDE, Remote, public_addr},
    },
};

/// The identity with which servers dial back.
const PROBE: usize = 900;

fn server(peer: usize) -> Remote {
    Remote::dialed(peer).seeing(OUTSIDE).serving(DIAL_REQUEST)
}

/// A node behind a NAT with servers in `count` networks.
fn with_servers(count: usize) -> Harness {
    let mut node = node(Config::default());
    (1..=count).for_each(|peer| node.connect(&server(peer)));
    node
}

fn request(node: &Harness, test: DialogueId) -> (SocketAddr, u64) {
    assert_eq!(node.streams[&test].protocol, DIAL_REQUEST);
    let Ok(Message::Request { addrs, nonce }) = Message::decode(&node.streams[&test].sent[0]) else { panic!() };
    (only(addrs).unwrap(), nonce)
}

/// Delivers a nonce on a connection of its own. True if the node has confirmed it.
fn dial_back(node: &mut Harness, probe: &Remote, nonce: u64) -> bool {
    node.connect(probe);
    let stream = node.ask(probe.peer, DIAL_BACK, encode_dial_back(nonce));
    node.disconnect(probe.peer);
    node.state(stream) == State::Closed && node.last_sent(stream).is_empty()
}

fn respond(node: &mut Harness, test: DialogueId, status: u64, dial_status: u64) {
    node.send(test, Message::Response { status, index: 0, dial_status }.encode());
}

/// Ends the oldest test as an honest server would. Returns its address.
fn conclude(node: &mut Harness, is_reachable: bool) -> SocketAddr {
    let test = node.opened.remove(0);
    let (addr, nonce) = request(node, test);
    if is_reachable {
        assert!(dial_back(node, &Remote::accepted(PROBE), nonce));
    }
    respond(node, test, OK, if is_reachable { OK } else { DIAL_ERROR });
    addr
}

fn reason(node: &Harness) -> Option<Reason> {
    match node.nat.reachability()? {
        Reachability::Public { reason, .. } | Reachability::BehindNat { reason, .. } => Some(reason),
        Reachability::Unknown => None,
    }
}

#[test]
fn an_address_is_announced_after_three_successes_or_those_of_all_servers() {
    for (servers, needed) in [(1, 1), (2, 2), (3, 3), (4, 3)] {
        let mut node = with_servers(servers);
        assert_eq!(node.opened.len(), needed);
        for _ in 0..needed {
            assert_eq!((reason(&node), &node.announced.public), (None, &vec![]));
            assert_eq!(conclude(&mut node, true), OUTSIDE);
        }
        assert_eq!(reason(&node), Some(Reason::DialedBack));
        assert_eq!((node.announced.public, node.opened), (vec![multi(OUTSIDE)], vec![]));
    }
}

#[test]
fn a_failure_takes_another_success_and_five_servers_are_asked() {
    for (answers, expected) in [
        ([true, false, true, true, true], Reason::DialedBack),
        ([true, false, true, false, true], Reason::PrivateAddresses),
        ([true, false, false, false, false], Reason::DialBackFailed),
    ] {
        let mut node = with_servers(7);
        answers.iter().for_each(|answer| _ = conclude(&mut node, *answer));
        assert_eq!((reason(&node), node.opened), (Some(expected), vec![]));
    }
}

#[test]
fn three_failures_withdraw_the_address_of_an_interface() {
    let mut node = node(Config::default());
    (1..=3).for_each(|peer| node.connect(&Remote { local: OUTSIDE, ..server(peer) }));
    for _ in 0..3 {
        assert_eq!(node.announced.public, [multi(OUTSIDE)]);
        conclude(&mut node, false);
    }
    assert_eq!((reason(&node), node.announced.public), (Some(Reason::DialBackFailed), vec![]));
}

#[test]
fn servers_of_one_network_have_one_vote_and_private_ones_none() {
    let mut node = node(Config::default());
    for (peer, at) in (1..).zip(["10.0.0.1:1", "8.8.8.1:1", "8.8.8.2:1", "8.8.9.1:1", "[2600::1]:1"]) {
        node.connect(&server(peer).at(addr(at)));
    }
    assert_eq!(Vec::from_iter(node.opened.iter().map(|test| node.streams[test].peer)), [2, 4]);
}

#[test]
fn a_success_counts_only_if_the_nonce_has_arrived() {
    let mut node = with_servers(1);
    let test = only(node.take_opened());
    respond(&mut node, test, OK, OK);
    assert_eq!((reason(&node), node.announced.public), (Some(Reason::PrivateAddresses), vec![]));
}

#[test]
fn a_nonce_counts_only_if_a_listener_of_the_right_family_has_accepted_its_connection() {
    let mut node = with_servers(1);
    let test = only(node.take_opened());
    let (_, nonce) = request(&node, test);
    let accepted = Remote::accepted(PROBE);
    assert!(!dial_back(&mut node, &accepted, nonce ^ 1));
    let others = [
        Remote::dialed(PROBE),
        accepted.clone().relayed(Scope::Global),
        Remote { local: addr("192.168.1.2:5"), ..accepted.clone() },
        Remote { local: addr("[fd00::1]:4001"), ..accepted.clone() },
    ];
    others.iter().for_each(|probe| assert!(!dial_back(&mut node, probe, nonce), "{probe:?}"));
    assert!(dial_back(&mut node, &accepted, nonce));
}

#[test]
fn refusals_and_timeouts_are_no_evidence_and_are_repeated_after_5_minutes() {
    let mut node = with_servers(1);
    let mut test = only(node.take_opened());
    for (status, dial_status) in [(REQUEST_REJECTED, 0), (DIAL_REFUSED, DIAL_ERROR), (OK, DIAL_BACK_ERROR)] {
        respond(&mut node, test, status, dial_status);
        assert_eq!(reason(&node), Some(Reason::PrivateAddresses));
        test = node.opened_after(secs(300));
    }
    node.pass(secs(20));
    assert_eq!(reason(&node), Some(Reason::PrivateAddresses));
    node.opened_after(secs(300));
}

#[test]
fn a_verdict_is_tested_again_after_an_hour_and_expires_5_minutes_later() {
    let mut node = with_servers(1);
    conclude(&mut node, true);
    node.opened_after(HOUR);
    node.pass(secs(300) - TICK);
    assert_eq!(node.announced.public, [multi(OUTSIDE)]);
    node.pass(TICK);
    assert_eq!(node.announced.public, []);
}

#[test]
fn a_new_interface_or_mapping_is_tested_at_once() {
    let changes = [
        (Remote { local: addr("10.0.0.2:4001"), ..Remote::accepted(2) }, 1),
        (Remote::dialed(2).seeing(addr("9.9.9.9:5")), 2),
    ];
    for (change, tests) in changes {
        let mut node = with_servers(1);
        conclude(&mut node, true);
        node.connect(&change);
        assert_eq!((node.opened.len(), node.announced.public), (tests, vec![multi(OUTSIDE)]));
    }
}

#[test]
fn a_confirmed_address_outlasts_its_last_observer_but_not_another_observation() {
    let mut node = with_servers(1);
    conclude(&mut node, true);
    node.disconnect(1);
    assert_eq!(node.announced.public, [multi(OUTSIDE)]);
    node.connect(&Remote::dialed(2).seeing(public_addr(7)));
    assert_eq!(node.announced.public, []);
}

#[test]
fn circuits_are_still_announced_after_a_confirmed_address_of_a_nat() {
    let mut node = client(&[5]);
    node.join(&Remote::dialed(5), None);
    node.connect(&server(1));
    conclude(&mut node, true);
    assert_eq!(node.announced.public, [multi(OUTSIDE), circuit_addr(5)]);
}

#[test]
fn at_most_60_tests_begin_in_an_hour() {
    let mut node = with_servers(1);
    for number in 1..=60 {
        conclude(&mut node, false);
        node.identify(&server(1).seeing(public_addr(number)));
    }
    node.opened_after(HOUR);
}

#[test]
fn the_8_addresses_with_the_most_observers_are_tested_two_at_a_time() {
    let mut node = node(Config::default());
    (10..20).for_each(|peer| node.connect(&Remote::dialed(peer).seeing(public_addr(peer.min(18)))));
    node.connect(&Remote::dialed(1).serving(DIAL_REQUEST));
    assert_eq!(node.opened.len(), 2);
    let tested = BTreeSet::from_iter((0..8).map(|_| conclude(&mut node, false)));
    assert_eq!((tested, node.opened), ([10, 11, 12, 13, 14, 15, 16, 18].map(public_addr).into(), vec![]));
}

#[test]
fn at_most_16_servers_are_remembered() {
    let (mut node, mut asked) = (with_servers(17), BTreeSet::new());
    while let Some(test) = node.opened.pop() {
        asked.insert(node.streams[&test].peer);
        respond(&mut node, test, REQUEST_REJECTED, 0);
    }
    assert_eq!(asked, (1..=16).collect());
}

#[test]
fn only_a_server_that_is_gone_or_useless_gives_way_and_not_to_a_stranger() {
    let reject_all = |node: &mut Harness| {
        let mut asked = BTreeSet::new();
        while let Some(test) = node.opened.pop() {
            asked.insert(node.streams[&test].peer);
            respond(node, test, REQUEST_REJECTED, 0);
        }
        asked
    };
    let mut node = with_servers(17);
    assert_eq!(reject_all(&mut node), (1..=16).collect());

    node.connect(&Remote::accepted(99).serving(DIAL_REQUEST));
    assert_eq!(node.opened, []);
    node.disconnect(1);
    assert_eq!(reject_all(&mut node), [17].into());
    node.connect(&server(18));
    assert_eq!(reject_all(&mut node), [18].into());
}

#[test]
fn the_client_pays_at_most_100_000_bytes_once_and_only_for_its_address() {
    let demand =
        |node: &mut Harness, test, index, bytes| node.send(test, Message::DataRequest { index, bytes }.encode());
    let mut node = with_servers(3);
    let [paid, too_much, other] = node.take_opened()[..] else { panic!("three servers are asked") };
    demand(&mut node, paid, 0, 100_000);
    let parts = node.streams[&paid].sent[1..].iter().map(|part| match Message::decode(part) {
        Ok(Message::Data(len)) if part.len() <= 4096 => len,
        other => panic!("rust-libp2p does not read {other:?}"),
    });
    assert_eq!(parts.sum::<usize>(), 100_000);

    demand(&mut node, paid, 0, 1);
    demand(&mut node, too_much, 0, 100_001);
    demand(&mut node, other, 1, 1);
    assert_eq!([paid, too_much, other].map(|test| node.state(test)), [VIOLATION; 3]);
}

#[test]
fn the_answers_of_the_remaining_servers_decide_when_one_leaves() {
    let mut node = with_servers(3);
    conclude(&mut node, true);
    conclude(&mut node, true);
    node.disconnect(3);
    assert_eq!((reason(&node), node.announced.public), (Some(Reason::DialedBack), vec![multi(OUTSIDE)]));
}

#[test]
fn a_mapped_address_is_announced_until_a_test_fails() {
    let mut node = node(Config::default());
    node.call(|nat, now| nat.set_mapped_addrs(now, &[multi(OUTSIDE)]));
    assert_eq!((reason(&node), &node.announced.public), (Some(Reason::PortMapped), &vec![multi(OUTSIDE)]));

    node.connect(&server(1));
    conclude(&mut node, false);
    node.call(|nat, now| nat.set_mapped_addrs(now, &[multi(OUTSIDE)]));
    assert_eq!((reason(&node), &node.announced.public), (Some(Reason::DialBackFailed), &vec![]));
}

#[test]
fn tests_from_before_a_mapping_or_its_removal_do_not_count() {
    let mut node = with_servers(1);
    node.call(|nat, now| nat.set_mapped_addrs(now, &[multi(OUTSIDE)]));
    conclude(&mut node, false);
    assert_eq!(node.announced.public, [multi(OUTSIDE)]);
    conclude(&mut node, true);
    assert_eq!(reason(&node), Some(Reason::DialedBack));

    node.call(|nat, now| nat.set_mapped_addrs(now, &[]));
    assert_eq!(node.announced.public, []);
}
