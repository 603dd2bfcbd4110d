//! The tests that a server runs for others.

use alloc::{vec, vec::Vec};
use core::net::SocketAddr;

use septa_core::{
    Multiaddr,
    machine::{DialogueId, Failure},
    node::Scope,
    testing::swarm::peer_id,
};

use super::{TICK, VIOLATION, addr, only, secs, server};
use crate::{
    DialBack, DialBackOutcome, Event, RelayConfig,
    autonat::{DIAL_REQUEST, v1, wire::Message},
    testing::{
        harness::{Harness, State},
        remote::{OUTSIDE, Remote, public_addr},
    },
};

const REJECTED: Message = Message::Response { status: 100, index: 0, dial_status: 0 };
const REFUSED: Message = Message::Response { status: 101, index: 0, dial_status: 0 };

fn ask(server: &mut Harness, peer: usize, addrs: &[SocketAddr]) -> DialogueId {
    if !server.connected.contains(&peer) {
        server.connect(&Remote { local: OUTSIDE, ..Remote::accepted(peer) });
    }
    let addrs = addrs.iter().copied().map(Some).collect();
    server.ask(peer, DIAL_REQUEST, Message::Request { addrs, nonce: 0x1122_3344_5566_7788 }.encode())
}

fn sent(server: &Harness, stream: DialogueId) -> Option<Message> {
    server.streams[&stream].sent.last().map(|message| Message::decode(message).unwrap())
}

fn dial(server: &mut Harness) -> DialBack {
    let Event::DialBack(dial) = only(server.take_events()) else { panic!("no dial") };
    dial
}

/// Whether the server tests a peer's own address. The test ends at once.
fn is_served(server: &mut Harness, peer: usize) -> bool {
    let stream = ask(server, peer, &[public_addr(peer)]);
    if sent(server, stream) == Some(REJECTED) {
        return false;
    }
    let id = dial(server).id;
    server.call(|nat, now| nat.handle_dialed_back(now, id, DialBackOutcome::Answered));
    true
}

/// Asks for the test of another peer's address, and returns the price.
fn ask_foreign(server: &mut Harness, peer: usize) -> (DialogueId, usize) {
    let stream = ask(server, peer, &[public_addr(999)]);
    let Some(Message::DataRequest { index: 0, bytes }) = sent(server, stream) else { panic!("no price") };
    (stream, bytes as usize)
}

#[test]
fn the_first_public_address_is_dialed_and_the_outcome_reported() {
    let mut server = server(RelayConfig::default());
    for (outcome, status, dial_status) in [
        (DialBackOutcome::Answered, 200, 200),
        (DialBackOutcome::Unanswered, 200, 101),
        (DialBackOutcome::Unreachable, 200, 100),
        (DialBackOutcome::NotDialed, 101, 0),
    ] {
        let stream = ask(&mut server, 1, &[addr("10.0.0.1:1"), public_addr(1), public_addr(2)]);
        let DialBack { id, peer, addr, message } = dial(&mut server);
        assert_eq!((peer, addr, sent(&server, stream)), (peer_id(1), public_addr(1), None));
        assert_eq!(hex::encode(message), "09098877665544332211");
        server.call(|nat, now| nat.handle_dialed_back(now, id, outcome));
        assert_eq!(sent(&server, stream), Some(Message::Response { status, index: 1, dial_status }));
        assert_eq!(server.state(stream), State::Closed);
    }
}

#[test]
fn private_and_special_addresses_and_the_servers_own_ip_are_refused() {
    let mut server = server(RelayConfig::default());
    server.connect(&Remote::accepted(1).at(addr("10.0.0.1:1")));
    for text in ["10.0.0.1:1", "127.0.0.1:1", "[fd00::1]:1", "224.0.0.1:1", "8.8.8.8:0", "9.9.9.9:22"] {
        let stream = ask(&mut server, 1, &[addr(text)]);
        assert_eq!(sent(&server, stream), Some(REFUSED), "{text}");
    }
    assert_eq!(server.events, []);
}

#[test]
fn a_relayed_client_is_rejected() {
    let mut server = server(RelayConfig::default());
    server.connect(&Remote::dialed(2).relayed(Scope::Global));
    assert!(!is_served(&mut server, 2));
}

#[test]
fn another_ip_is_dialed_within_3_seconds_of_the_last_byte_of_its_price() {
    let mut server = server(RelayConfig::default());
    let (stream, mut left) = ask_foreign(&mut server, 1);
    while left > 1 {
        let len = if left > 5000 { 4000 } else { left - 1 };
        server.send(stream, Message::Data(len).encode());
        left -= len;
    }
    server.pass(secs(5));
    assert_eq!(server.events, []);
    server.send(stream, Message::Data(1).encode());
    assert_eq!(server.events, [], "the dial must wait");
    server.pass(secs(3));
    assert_eq!(dial(&mut server).addr, public_addr(999));
}

#[test]
fn a_part_of_a_payment_has_at_least_100_bytes() {
    let mut server = server(RelayConfig::default());
    let (stream, _) = ask_foreign(&mut server, 1);
    server.send(stream, Message::Data(100).encode());
    assert_eq!(server.state(stream), State::Receiving);
    server.send(stream, Message::Data(99).encode());
    assert_eq!(server.state(stream), VIOLATION);
}

#[test]
fn a_message_out_of_turn_is_a_violation() {
    let mut server = server(RelayConfig::default());
    let (paying, _) = ask_foreign(&mut server, 1);
    server.send(paying, Message::Request { addrs: vec![Some(public_addr(1))], nonce: 1 }.encode());
    let unasked = server.ask(1, DIAL_REQUEST, Message::Data(100).encode());
    assert_eq!(([server.state(paying), server.state(unasked)], server.events), ([VIOLATION; 2], vec![]));
}

#[test]
fn the_server_takes_60_requests_a_minute() {
    let mut server = server(RelayConfig::default());
    assert!((1..=60).all(|peer| is_served(&mut server, peer)));
    server.pass(secs(60) - TICK);
    assert!(!is_served(&mut server, 61));
    server.pass(TICK);
    assert!(is_served(&mut server, 61));
}

#[test]
fn the_server_takes_12_requests_a_minute_of_one_peer() {
    let mut server = server(RelayConfig::default());
    assert!((0..12).all(|_| is_served(&mut server, 1)));
    assert_eq!([1, 2].map(|peer| is_served(&mut server, peer)), [false, true]);
}

#[test]
fn the_server_takes_12_requests_a_minute_for_other_ips_each_for_30_000_to_100_000_bytes() {
    let mut server = server(RelayConfig::default());
    let prices = Vec::from_iter((1..=12).map(|peer| ask_foreign(&mut server, peer).1));
    assert!(prices.iter().all(|price| (30_000..=100_000).contains(price)), "{prices:?}");
    let stream = ask(&mut server, 13, &[public_addr(999)]);
    assert_eq!(sent(&server, stream), Some(REJECTED));
    assert!(is_served(&mut server, 13));
}

#[test]
fn two_requests_of_a_peer_run_at_once_and_a_dial_keeps_its_place_after_a_reset() {
    let mut server = server(RelayConfig::default());
    let dialing = ask(&mut server, 1, &[public_addr(1)]);
    let id = dial(&mut server).id;
    let (paying, _) = ask_foreign(&mut server, 1);
    server.fail(dialing, Failure::Reset);
    assert!(!is_served(&mut server, 1));
    server.fail(paying, Failure::Reset);
    assert!(is_served(&mut server, 1));

    ask_foreign(&mut server, 1);
    server.call(|nat, now| nat.handle_dialed_back(now, id, DialBackOutcome::Unreachable));
    assert!(is_served(&mut server, 1));
}

#[test]
fn the_servers_own_ip_is_refused_in_its_ipv6_form() {
    let mut server = server(RelayConfig::default());
    server.connect(&Remote::accepted(1));
    // `/ip6/::ffff:9.9.9.9/tcp/22`, which the encoder would write as IPv4.
    let request = hex::decode("0a160a142900000000000000000000ffff09090909060016").unwrap();
    let stream = server.ask(1, DIAL_REQUEST, request.into());
    assert_eq!(sent(&server, stream), Some(REFUSED));
}

const V1_REFUSED: &str = "08011a020865";

fn ask_v1(server: &mut Harness, peer: usize, addrs: &[&str]) -> DialogueId {
    if !server.connected.contains(&peer) {
        server.connect(&Remote { local: OUTSIDE, ..Remote::accepted(peer) });
    }
    let addrs: Vec<Multiaddr> = addrs.iter().map(|addr| addr.parse().unwrap()).collect();
    server.ask(peer, v1::PROTOCOL, v1::request(&addrs))
}

fn sent_v1(server: &Harness, stream: DialogueId) -> alloc::string::String {
    hex::encode(server.streams[&stream].sent.last().unwrap())
}

#[test]
fn version_1_dials_only_the_observed_ip_and_reports_the_outcome() {
    let (mut server, ip) = (server(RelayConfig::default()), public_addr(1).ip());
    let own = alloc::format!("/ip4/{ip}/tcp/7");
    let reached = alloc::format!("08011a0c08001a08{}", hex::encode(own.parse::<Multiaddr>().unwrap().as_bytes()));
    for (addrs, outcome, response) in [
        (["/ip4/10.0.0.1/tcp/1", &own], DialBackOutcome::Answered, &*reached),
        (["/ip6/::1/tcp/1", "/ip4/10.0.0.1/tcp/7"], DialBackOutcome::Unreachable, "08011a020864"),
        (["/ip4/10.0.0.1/udp/1/quic-v1", "/ip4/8.8.8.8/tcp/7"], DialBackOutcome::NotDialed, V1_REFUSED),
    ] {
        let stream = ask_v1(&mut server, 1, &addrs);
        let DialBack { id, addr, message, .. } = dial(&mut server);
        assert_eq!((addr, message.len()), (SocketAddr::new(ip, 7), 0));
        server.call(|nat, now| nat.handle_dialed_back(now, id, outcome));
        assert_eq!((&*sent_v1(&server, stream), server.state(stream)), (response, State::Closed));
    }
}

#[test]
fn version_1_without_an_address_dials_the_observed_one() {
    let mut server = server(RelayConfig::default());
    ask_v1(&mut server, 1, &[]);
    assert_eq!(dial(&mut server).addr.ip(), public_addr(1).ip());
}

#[test]
fn version_1_is_refused_beyond_the_rate_of_both_versions() {
    let mut server = server(RelayConfig::default());
    while is_served(&mut server, 1) {}
    let late = ask_v1(&mut server, 1, &["/ip4/10.0.0.1/tcp/1"]);
    assert_eq!(sent_v1(&server, late), V1_REFUSED);
    assert!(server.take_events().is_empty());
}
