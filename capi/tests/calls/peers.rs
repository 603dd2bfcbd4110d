//! Dialing, admission, ping, identify and the shutdown.

use std::{assert_matches, io, time::Duration};

use septa_capi::{ErrorKind::*, Event, InfoField, MAX_LOOKUPS, parse_ip};

use crate::pair::{ECHO, MINUTE, Pair, SECOND, assert_fails, remote};

#[test]
fn wrong_addresses_are_explained() {
    let Pair { mut a, b } = Pair::apart(&[]);
    for (address, words) in [
        ("12D3KooW".to_owned(), "like /ip4/"),
        ("192.0.2.1:4001".to_owned(), "must end in /p2p/"),
        ("192.0.2.1:4001/p2p/12D3KooW".to_owned(), "cut off or mistyped"),
        ("/ip4/192.0.2.1/tcp/1".to_owned(), "must end in /p2p/"),
        (format!("/dns/example.com/tcp/1/tls/ws/p2p/{}", b.id), "use TCP"),
        (format!("/ip4/192.0.2.1/tcp/1/p2p/{}\n", a.id), "itself"),
        (b.id.clone(), "no known address"),
    ] {
        assert_fails(a.host.connect(0, &address), Invalid, words);
        assert_fails(a.host.keep(0, &address), Invalid, words);
    }
    assert_fails(a.host.open(0, &b.id, ECHO, 0), NotConnected, "connect first");
    assert_eq!(parse_ip("::ffff:192.0.2.1"), Ok(remote().ip()));
    assert_eq!(parse_ip("fe80::1%eth0").unwrap().to_string(), "fe80::1");
}

#[test]
fn a_peer_is_dialed_at_an_address_as_people_type_it() {
    for (typed, dialed) in [("localhost:7", "127.0.0.1:7"), ("tcp://[2001:db8::1]:7", "[2001:db8::1]:7")] {
        let mut pair = Pair::apart(&[]);
        pair.a.host.connect(0, &format!("{typed}/p2p/{}", pair.b.id)).unwrap();
        pair.settle();
        assert_eq!(take!(pair.a, Event::Connect { address, .. } => address.to_string()), dialed);
    }
}

#[test]
fn a_failed_dial_has_its_reason_and_only_a_kept_peer_is_dialed_again() {
    for is_kept in [false, true] {
        let mut pair = Pair::apart(&[]);
        if is_kept {
            pair.a.host.keep(0, &pair.address()).unwrap();
        }
        let socket = pair.dial();
        pair.a.host.set_socket_user(socket, 9).unwrap();
        assert_fails(pair.a.host.recv(0, socket, &mut [0]), State, "connected first");
        pair.a.host.failed(0, socket, &io::Error::other("no cable")).unwrap();
        pair.settle();
        take!(pair.a, Event::Close { user: 9, .. } => ());
        let failure = take!(pair.a, Event::DialFailed { will_retry, error, .. } => (will_retry, error.to_string()));
        assert_eq!(failure, (is_kept, "/ip4/192.0.2.2/tcp/4001: no cable".to_owned()));
        assert_fails(pair.a.host.connected(0, socket), Unknown, "socket");
        pair.settle_at(60 * SECOND);
        assert_eq!(matches!(pair.a.events[..], [Event::Connect { .. }]), is_kept);
    }
}

#[test]
fn lookups_are_bounded_and_keep_to_their_family() {
    let mut pair = Pair::apart(&[]);
    let mut lookups = Vec::new();
    for _ in 0..=MAX_LOOKUPS {
        pair.a.host.disconnect(0, &pair.b.id).unwrap();
        pair.a.host.connect(0, &format!("/dns6/example.com/tcp/7/p2p/{}", pair.b.id)).unwrap();
        pair.settle();
        lookups.push(take!(pair.a, Event::Resolve { lookup, .. } => lookup));
    }
    assert_fails(pair.a.host.resolved(0, lookups[0], &[]), Unknown, "lookup");
    pair.a.host.resolved(0, lookups[1], &[]).unwrap();
    pair.a.host.resolved(0, lookups[MAX_LOOKUPS], &[remote().ip(), parse_ip("2001:db8::1").unwrap()]).unwrap();
    pair.settle_at(SECOND);
    assert_eq!(take!(pair.a, Event::Connect { address, .. } => address.to_string()), "[2001:db8::1]:7");
    pair.settle_at(2 * SECOND);
    assert_eq!(pair.a.events, []);
}

#[test]
fn denied_peers_reach_the_program() {
    let mut pair = Pair::apart(&[("connect_burst", 2)]);
    pair.b.host.ban(0, &pair.a.id, None).unwrap();
    pair.join();
    let reason = take!(pair.b, Event::PeerDenied { peer: Some(_), error } => error.to_string());
    assert_eq!(reason, "/ip4/192.0.2.1/tcp/5000: the peer is banned");
    pair.b.host.unban(0, &pair.a.id).unwrap();
    pair.join();
    take!(pair.b, Event::Opened { is_dialer: false, .. } => ());
    assert_fails(pair.b.host.accepted(0, remote()), Denied, "too short a time");
    pair.settle();
    take!(pair.b, Event::PeerDenied { peer: None, .. } => ());
}

#[test]
fn peers_learn_of_later_protocols_and_addresses() {
    let mut pair = Pair::joined(&[]);
    assert!(take!(pair.a, Event::Identified { agent, .. } => agent).starts_with("septa/"));
    let refused = pair.open("/late/1").unwrap();
    take!(pair.a, Event::StreamRefused { user: 7, .. } => ());
    assert_fails(pair.a.read(refused), Refused, "does not support");
    assert_eq!(pair.b.host.serve("/late/1"), Ok(1));
    pair.b.host.announce([pair.address()]).unwrap();
    pair.settle_at(5 * SECOND);
    let socket = take!(pair.a, Event::Identified { socket, .. } => socket);
    let mut list = |field| (0..9).map_while(|i| pair.a.host.peer_info(socket, field, i).unwrap()).collect::<Vec<_>>();
    assert_eq!(list(InfoField::ListenAddress), ["/ip4/192.0.2.2/tcp/4001"]);
    assert_eq!(list(InfoField::ObservedAddress), ["/ip4/192.0.2.1/tcp/5000"]);
    assert!(list(InfoField::Protocol).contains(&"/late/1".to_owned()));
    pair.open("/late/1").unwrap();
    take!(pair.b, Event::Accepted { number: 1, .. } => ());
}

#[test]
fn a_connected_peer_is_pinged_and_stopped_comes_last() {
    let mut pair = Pair::joined(&[]);
    assert_eq!(pair.b.host.connect(0, &pair.a.id), Ok(true));
    pair.a.host.ping(0, &pair.address()).unwrap();
    pair.settle();
    take!(pair.a, Event::Pong { outcome: Ok(_), .. } => ());
    pair.a.host.shutdown_gracefully(0, MINUTE).unwrap();
    pair.settle();
    assert_matches!(pair.a.events[..], [.., Event::Closed { was_open: true, .. }, Event::Stopped]);
    assert_fails(pair.a.host.connect(0, &pair.address()), Denied, "shutting down");
}

#[test]
fn the_settings_of_keep_alive_decide_when_a_silent_peer_is_given_up() {
    let short = [("keep_alive_interval_ms", 1000), ("keep_alive_timeout_ms", 2000)];
    for (settings, is_closed) in [(&short[..], true), (&short[..1], false), (&short[1..], false)] {
        let mut pair = Pair::joined(settings);
        pair.a.room = 0;
        for second in 1..10 {
            pair.settle_at(second * SECOND);
        }
        assert_eq!(pair.b.events.iter().any(|event| matches!(event, Event::Closed { .. })), is_closed, "{settings:?}");
    }
}

#[test]
fn calls_that_are_told_not_to_wait_fail_with_their_dial_of_a_kept_peer() {
    for wait_for_ready in [false, true] {
        let mut pair = Pair::apart(&[]);
        let address = pair.address();
        let host = &mut pair.a.host;
        let requests = host.requests(0, "job").unwrap();
        host.keep(0, &address).unwrap();
        let request = host.request(0, requests, &address, b"", Duration::from_secs(60)).unwrap();
        let stream = host.connect_and_open(0, &address, "/echo/1", 0).unwrap();
        for call in [request, stream] {
            host.set_wait_for_ready(call, wait_for_ready).unwrap();
        }
        assert_fails(host.set_wait_for_ready(requests, true), Unknown, "request or stream");

        pair.settle();
        let socket = take!(pair.a, Event::Connect { socket, .. } => socket);
        pair.a.host.failed(0, socket, &io::Error::other("no cable")).unwrap();
        pair.settle();

        let is_refused = pair.a.events.iter().any(|event| matches!(event, Event::StreamRefused { .. }));
        assert_eq!(is_refused, !wait_for_ready);
        match pair.a.host.receive(request) {
            Err(error) if wait_for_ready => assert_eq!(error.kind(), Blocked),
            outcome => assert_fails(outcome, NotConnected, "no cable"),
        }
    }
}
