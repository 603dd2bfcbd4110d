//! The announced addresses, without AutoNAT servers.

use alloc::{vec, vec::Vec};
use core::{assert_matches, net::SocketAddr};

use septa_core::{
    Instant,
    machine::Protocol,
    multiaddr::Transport,
    node::{Prefix, Scope},
    testing::swarm::peer_id,
};

use super::{HOUR, TICK, addr, circuit_addr, client, multi, node, secs};
use crate::{
    Config, Reachability, Reason,
    addresses::Addresses,
    is_public,
    socket::Socket,
    testing::{
        harness::Harness,
        remote::{HOME, OUTSIDE, PORT, Remote, public_addr, relay_addr},
    },
};

fn public(addr: SocketAddr, reason: Reason) -> Option<Reachability> {
    Some(Reachability::Public { addrs: vec![multi(addr).with_peer(peer_id(0)).unwrap()], reason })
}

#[test]
fn public_means_routed_on_the_internet() {
    // The neighbours of the ranges below.
    let routed = "1.0.0.0 9.255.255.255 11.0.0.0 100.63.255.255 100.128.0.0 172.15.255.255 172.32.0.0 192.0.0.64 \
        192.88.98.255 198.17.255.255 198.20.0.0 223.255.255.255 2000:: 2001:db9:: 3ffe:: 64:ff9b::808:808 \
        ::ffff:8.8.8.8";
    let special = "0.0.0.0 0.255.255.255 10.0.0.0 100.64.0.0 100.127.255.255 127.0.0.1 169.254.0.1 172.16.0.0 \
        172.31.255.255 192.0.0.63 192.0.2.1 192.88.99.1 192.168.0.1 198.18.0.0 198.19.255.255 198.51.100.1 203.0.113.1 \
        224.0.0.0 240.0.0.0 255.255.255.255 :: ::1 1fff:: 2001:db8::1 4000:: 64:ff9b:1:: fc00:: fe80::1 ff02::1 \
        ::ffff:10.0.0.1";
    for (ips, expected) in [(routed, true), (special, false)] {
        ips.split(' ').for_each(|ip| assert_eq!(is_public(ip.parse().unwrap()), expected, "{ip}"));
    }
}

#[test]
fn an_address_is_not_announced_because_observers_agree_on_it() {
    let mut node = node(Config::default());
    (1..=5).for_each(|peer| node.connect(&Remote::dialed(peer).seeing(OUTSIDE)));
    assert_eq!(node.announced.public, []);
    let behind_nat = Reachability::BehindNat { relays: Vec::new(), symmetric: false, reason: Reason::PrivateAddresses };
    assert_eq!(node.nat.reachability(), Some(behind_nat));
}

#[test]
fn a_public_interface_is_announced_in_place_of_circuits() {
    let mut node = client(&[1]);
    node.join(&Remote { local: OUTSIDE, ..Remote::dialed(1) }.seeing(OUTSIDE), None);
    assert_eq!((&node.announced.public, &node.announced.private), (&vec![multi(OUTSIDE)], &vec![]));
    assert_eq!(node.nat.reachability(), public(OUTSIDE, Reason::PublicInterface));
}

#[test]
fn an_untested_address_of_quic_shares_the_verdict_of_tcp() {
    for is_reachable in [true, false] {
        let (mut addresses, tcp) = (Addresses::new(&[], 0), Socket::tcp(OUTSIDE));
        addresses.set_listeners([tcp, Socket { transport: Transport::Quic, ..tcp }].into_iter());
        let verdict = addresses.candidates.get_mut(&tcp).unwrap();
        verdict.end(Instant::EPOCH, Prefix::host(public_addr(1).ip()), Some(is_reachable), 1);
        verdict.decide(1);
        assert_eq!(
            (addresses.public().0.len(), addresses.needs_relays()),
            if is_reachable { (2, false) } else { (0, true) }
        );
    }
}

#[test]
fn the_users_list_replaces_all_public_addresses() {
    let announce = vec![multi(public_addr(7)).with_peer(peer_id(0)).unwrap()];
    let mut node =
        Harness::new(Config { announce, relays: Some(vec![relay_addr(1)]), ..Config::default() }, &[OUTSIDE]);
    node.join(&Remote::dialed(1).seeing(OUTSIDE), None);
    assert_eq!(node.announced.public, [multi(public_addr(7))]);
    assert_eq!(node.nat.reachability(), public(public_addr(7), Reason::Announced));
}

#[test]
fn private_addresses_are_only_for_peers_in_a_private_network_or_behind_the_same_nat() {
    let mut node = client(&[1]);
    node.join(&Remote::dialed(1).seeing(OUTSIDE), None);
    let addrs_for = |ip: &str| node.announced.addrs(node.announced.is_near(ip.parse().unwrap()));
    assert_eq!(addrs_for("9.9.9.8"), [circuit_addr(1)]);
    for near in ["9.9.9.9", "192.168.1.3", "127.0.0.1"] {
        assert_eq!(addrs_for(near), [multi(HOME), circuit_addr(1)]);
    }
}

#[test]
fn only_peers_that_the_node_has_dialed_directly_are_observers() {
    let mut node = node(Config { hole_punching: false, ..Config::default() });
    node.connect(&Remote::accepted(2).seeing(OUTSIDE));
    node.connect(&Remote::dialed(3).seeing(OUTSIDE).relayed(Scope::Global));
    assert_eq!((node.nat.reachability(), node.announced.own_ips), (Some(Reachability::Unknown), vec![]));
}

#[test]
fn the_reachability_waits_2_seconds_for_the_first_observation() {
    let mut node = Harness::new(Config::default(), &[]);
    node.connect(&Remote::dialed(1));
    node.pass(secs(2) - TICK);
    assert_eq!(node.nat.reachability(), None);
    node.pass(TICK);
    assert_eq!(node.nat.reachability(), Some(Reachability::Unknown));
    node.identify(&Remote::dialed(1).seeing(OUTSIDE));
    assert_matches!(node.nat.reachability(), Some(Reachability::BehindNat { reason: Reason::NotListening, .. }));
}

#[test]
fn a_nat_is_symmetric_while_two_observers_see_different_ports_for_one_local_port() {
    let mut node = node(Config::default());
    node.connect(&Remote::dialed(1).seeing(OUTSIDE));
    node.connect(&Remote::dialed(2).seeing(OUTSIDE));
    // Another uplink, and two sockets that have only happened to get the same port.
    node.connect(&Remote::dialed(3).seeing(addr("9.9.9.8:5")));
    for (peer, seen) in [(4, "9.9.9.9:6"), (5, "9.9.9.9:7")] {
        node.connect(&Remote { local: addr("192.168.1.2:50000"), ..Remote::dialed(peer) }.seeing(addr(seen)));
    }
    assert!(!node.nat.is_symmetric());
    node.connect(&Remote::dialed(6).seeing(addr("9.9.9.9:5")));
    assert_matches!(node.nat.reachability(), Some(Reachability::BehindNat { symmetric: true, .. }));
    node.disconnect(6);
    assert!(!node.nat.is_symmetric());
}

#[test]
fn at_most_16_listeners_and_16_interfaces_count() {
    let addrs = Vec::from_iter((1..=17).map(|host| SocketAddr::from(([10, 0, 0, host], PORT))));
    let first = Vec::from_iter(addrs[..16].iter().copied().map(multi));
    assert_eq!(Harness::new(Config::default(), &addrs).announced.private, first);

    let mut node = node(Config::default());
    (1..).zip(addrs).for_each(|(peer, local)| node.connect(&Remote { local, ..Remote::accepted(peer) }));
    assert_eq!(node.announced.private, first);
}

#[test]
fn at_most_32_observers_count_and_each_can_change_its_mind() {
    let mut node = node(Config::default());
    (1..=33).for_each(|peer| node.connect(&Remote::dialed(peer).seeing(public_addr(peer))));
    assert_eq!(node.announced.own_ips, Vec::from_iter((1..=32).map(|peer| public_addr(peer).ip())));
    node.identify(&Remote::dialed(1).seeing(public_addr(2)));
    assert_eq!(node.announced.own_ips.len(), 31);
}

#[test]
fn only_an_observer_that_is_gone_or_stale_gives_way_and_not_to_a_stranger() {
    let observer = |peer| Remote::dialed(peer).seeing(public_addr(peer));
    let mut node = node(Config::default());
    for peer in 1..=33 {
        node.connect(&observer(peer));
    }
    let mut info = observer(2).remote_info().unwrap();
    info.mark_observation_stale();
    node.call(|nat, now| nat.handle_identified(now, &peer_id(2), &info));

    node.connect(&Remote::accepted(99).seeing(OUTSIDE));
    node.disconnect(1);
    assert_eq!(node.announced.own_ips, Vec::from_iter((2..=33).map(|peer| public_addr(peer).ip())));

    node.connect(&observer(34));
    node.connect(&observer(35));
    assert_eq!(node.announced.own_ips, Vec::from_iter((3..=34).map(|peer| public_addr(peer).ip())));
}

#[test]
fn only_an_interface_without_connections_gives_way_and_not_to_a_stranger() {
    let local = |host: usize| SocketAddr::from(([10, 0, 0, host as u8], PORT));
    let mut node = node(Config::default());
    for peer in 1..=16 {
        node.connect(&Remote { local: local(peer), ..Remote::dialed(peer) });
    }
    node.disconnect(1);

    node.connect(&Remote { local: local(99), ..Remote::accepted(99) });
    for peer in [17, 18] {
        node.connect(&Remote { local: local(peer), ..Remote::dialed(peer) });
    }
    assert_eq!(node.announced.private, Vec::from_iter((2..=17).map(local).map(multi)));
}

#[test]
fn an_interface_is_forgotten_at_the_first_hourly_check_that_finds_no_connection() {
    let mut node = node(Config::default());
    node.connect(&Remote::accepted(1));
    node.pass(HOUR);
    node.disconnect(1);
    node.pass(HOUR - TICK);
    assert_eq!(node.announced.private, [multi(HOME)]);
    node.pass(TICK);
    assert_eq!(node.announced.private, []);
}

#[test]
fn relays_are_dialed_from_a_listening_port_or_else_from_one_that_the_system_does_not_assign() {
    let mut node = Harness::new(Config { relays: Some(vec![relay_addr(1)]), ..Config::default() }, &[]);
    assert!(node.pins[&peer_id(1)] > 60_999);
    node.call(|nat, now| nat.set_listeners(now, &[addr("127.0.0.1:1"), HOME]));
    assert_eq!(node.pins[&peer_id(1)], PORT);
}
