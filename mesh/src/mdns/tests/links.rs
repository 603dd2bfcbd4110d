//! What is sent where and when, and how a lack of multicast is reported.

use alloc::format;

use super::*;
use crate::mdns::{MAX_ADDRS, MAX_INTERFACES, Problem};

fn announced(rig: &Rig, on: Interface) -> Vec<SocketAddr> {
    let sent = rig.sent.iter().filter(|(_, interface, _)| *interface == on);
    sent.flat_map(|(.., contents)| &contents.claims).map(|claim| claim.addr).collect()
}

#[test]
fn each_network_learns_only_the_listeners_that_it_reaches() {
    let used = [(2, "10.1.0.1/24"), (2, "10.3.0.1/24"), (2, "fd01::1/64"), (3, "10.2.0.9/24")];
    let unused = [(1, "127.0.0.1/8"), (1, "::1/128"), (2, "fe80::1/64"), (3, "10.2.0.1/24")];
    let [used, unused] = [used, unused].map(|list| list.map(|(index, subnet)| interface(index, subnet)));
    let mut rig = Rig::on(&[unused, used].concat(), "0.0.0.0:4 [::]:6 10.2.0.9:9 127.0.0.1:1");
    rig.run(500);
    assert!(rig.mdns.interfaces().eq(used));
    let expected = ["10.1.0.1:4", "10.3.0.1:4", "[fd01::1]:6", "10.2.0.9:4 10.2.0.9:9 10.2.0.1:4"];
    assert_eq!(used.map(|on| announced(&rig, on)), expected.map(addrs));
}

#[test]
fn sockets_and_announced_addresses_are_bounded() {
    let interfaces: Vec<_> = (0..=MAX_INTERFACES).map(|n| interface(1, &format!("10.{n}.0.1/24"))).collect();
    let mut rig = Rig::on(&interfaces, &(0..=MAX_ADDRS).map(|n| format!("0.0.0.0:1{n} ")).collect::<String>());
    rig.run(500);
    assert_eq!((rig.mdns.interfaces().count(), announced(&rig, rig.first()).len()), (MAX_INTERFACES, MAX_ADDRS));
}

#[test]
fn a_late_listener_is_announced_once_without_a_query() {
    let lan = interface(1, "10.1.0.1/24");
    let mut rig = Rig::on(&[lan], "127.0.0.1:7");
    rig.run(40_000);
    assert!(!rig.mdns.is_announcing());
    for _ in 0..3 {
        rig.mdns.handle_interfaces(rig.now, &[lan], &addrs("0.0.0.0:7"));
        rig.run(2000);
    }
    assert_eq!((announced(&rig, lan), rig.mdns.is_announcing()), (addrs("10.1.0.1:7"), true));
}

#[test]
fn queries_slow_down_and_are_answered_by_the_node_itself() {
    let mut rig = Rig::new();
    rig.run(110_000);
    let (queries, answers) = (rig.times(|sent| sent.asks_for_peers), rig.times(|sent| !sent.claims.is_empty()));
    assert_eq!((queries.len(), answers.len(), queries[0], (queries[8] - queries[7]) / 1000), (9, 9, 0, 30));
    assert!(queries.iter().zip(answers).all(|(query, answer)| (20..=120).contains(&(answer - query))));
}

#[test]
fn a_flood_of_queries_gets_one_answer_a_second_and_replaces_ours() {
    let mut rig = Rig::new();
    for _ in 0..1000 {
        rig.hear(NEIGHBOUR, &packet::query(&Service::default()).unwrap());
        rig.run(10);
    }
    assert_eq!((rig.times(|sent| !sent.claims.is_empty()).len(), rig.sent.len()), (10, 10));
}

#[test]
fn only_relevant_queries_from_the_link_are_answered() {
    for (from, name, answers) in [
        (NEIGHBOUR, "\x04_P2P", 1),
        (NEIGHBOUR, "\x09_services\x07_dns-sd", 1),
        (NEIGHBOUR, "\x04_ipp", 0),
        ("10.1.1.2", "\x04_p2p", 0),
    ] {
        let mut rig = Rig::new();
        rig.run(45_000);
        rig.sent.clear();
        rig.hear(from, format!("\0\0\0\0\0\x01\0\0\0\0\0\0{name}\x04_udp\x05local\0\0\x0c\0\x01").as_bytes());
        rig.run(120);
        assert_eq!(rig.sent.len(), answers, "{name:?} from {from}");
    }
}

#[test]
fn a_problem_lasts_until_a_packet_arrives() {
    let lan = interface(2, "10.1.0.1/24");
    let mut rig = Rig::on(&[interface(1, "127.0.0.1/8")], "");
    rig.mdns.handle_interfaces(rig.now, &[lan], &[]);
    assert_eq!(rig.mdns.problem(), Some(&Problem::NoInterface));
    rig.mdns.handle_io(rig.now, lan, Err("denied".into()));
    rig.mdns.handle_io(rig.now, lan, Ok(()));
    assert_eq!(rig.mdns.problem(), Some(&Problem::Socket { ip: lan.ip, cause: "denied".into() }));
    rig.run(20_000);
    rig.mdns.handle_io(rig.now, lan, Ok(()));
    assert_eq!(rig.mdns.problem(), Some(&Problem::Blocked { ip: lan.ip }));
    rig.hear("10.1.0.1", &packet::query(&Service::default()).unwrap());
    assert_eq!(rig.mdns.problem(), None);
}

#[test]
fn one_failing_interface_of_two_is_no_problem() {
    let mut rig = Rig::on(&[interface(1, "10.1.0.1/24"), interface(2, "10.2.0.1/24")], "");
    rig.mdns.handle_io(rig.now, rig.first(), Err("denied".into()));
    assert_eq!(rig.mdns.problem(), None);
}

#[test]
fn a_shutdown_says_goodbye_and_empties_the_book() {
    let mut rig = Rig::new();
    rig.hear(NEIGHBOUR, &answer(2, "10.1.0.2:7"));
    let goodbye = packet::decode(&Service::default(), &rig.mdns.shutdown()[0].1).unwrap();
    rig.drain();
    assert_eq!((goodbye.claims[0].ttl, rig.book.len()), (Duration::ZERO, 0));
}
