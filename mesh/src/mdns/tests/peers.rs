//! Which addresses are believed, kept and dialed.

use alloc::format;

use super::*;
use crate::mdns::peers::MAX_EVENTS;

fn flood(rig: &mut Rig, count: u16) {
    (0..count).for_each(|number| rig.hear("10.1.0.66", &answer(100 + number, "10.1.0.66:7")));
}

fn dial_times(rig: &Rig) -> Vec<u64> {
    rig.dials.iter().map(|(at, _)| *at).collect()
}

#[test]
fn a_packet_cannot_aim_dials_beyond_the_link() {
    for (own, from, claimed, expected) in [
        ("10.1.0.1/24", NEIGHBOUR, "192.0.2.1:1 10.1.0.3:1 0.0.0.0:2", "10.1.0.2:1 10.1.0.2:2"),
        ("10.1.0.1/24", NEIGHBOUR, "127.0.0.1:1 [fd01::2]:2 10.1.0.2:0", ""),
        ("10.1.0.1/24", "10.1.1.2", "10.1.0.2:1", ""),
        ("10.1.0.1/24", "fe80::2", "10.1.0.2:1", ""),
        ("fd01::1/64", "fe80::2", "[fd01::2]:1 [fd02::2]:2 [fe80::2]:3 [::1]:4 [::]:5 10.1.0.2:6", "[fd01::2]:1"),
        ("fd01::1/64", "fd01::2", "[fd01::3]:1 [fe80::2]:2", "[fd01::2]:1"),
        ("fd01::1/64", "fd02::2", "[fd01::2]:1", ""),
    ] {
        let mut rig = Rig::on(&[interface(1, own)], "");
        rig.hear(from, &answer(LOCAL, claimed));
        rig.hear(from, &answer(2, claimed));
        assert_eq!(rig.found(), expected, "{claimed} from {from}");
    }
}

#[test]
fn an_address_expires_two_minutes_after_its_last_answer() {
    // A longer one counts as zero, by RFC 2181.
    let longest_ttl = Duration::from_secs((1 << 31) - 1);
    let mut rig = Rig::new();
    for _ in 0..2 {
        rig.hear(NEIGHBOUR, &packet::answer(&Service::default(), 0, peer(2), &tcp("10.1.0.2:7"), longest_ttl).unwrap());
        rig.run(119_999);
        assert_eq!(rig.found(), "10.1.0.2:7");
    }
    rig.run(1);
    assert_eq!((rig.book.len(), rig.dials.len()), (0, 2));
}

#[test]
fn only_its_own_host_withdraws_an_address() {
    let mut rig = Rig::new();
    rig.hear(NEIGHBOUR, &answer(2, "10.1.0.2:7"));
    for (from, left) in [("10.1.0.66", 1), (NEIGHBOUR, 0)] {
        rig.hear(from, &packet::answer(&Service::default(), 0, peer(2), &tcp("10.1.0.2:7"), Duration::ZERO).unwrap());
        assert_eq!(rig.book.len(), left);
    }
}

#[test]
fn a_peer_keeps_its_eight_newest_addresses() {
    let mut rig = Rig::new();
    rig.hear(NEIGHBOUR, &answer(2, &(1..=9).map(|port| format!("10.1.0.2:{port} ")).collect::<String>()));
    assert!(rig.book.iter().map(|(_, addr)| addr.port()).eq(1..=8));
    rig.run(1);
    rig.hear(NEIGHBOUR, &answer(2, "10.1.0.2:9"));
    assert!(rig.book.iter().map(|(_, addr)| addr.port()).eq(2..=9));
}

#[test]
fn invented_peers_neither_displace_nor_delay_a_real_one() {
    let mut rig = Rig::new();
    flood(&mut rig, 513);
    assert_eq!(rig.book.len(), 512);
    rig.hear(NEIGHBOUR, &answer(2, "10.1.0.2:7"));
    flood(&mut rig, 5120);
    rig.run(999);
    assert_eq!((rig.book.len(), rig.dials.len(), rig.dials[1].1.peer_id()), (512, 20, Some(peer(2))));
}

#[test]
fn unread_events_are_bounded() {
    let Rig { mut mdns, now, .. } = Rig::new();
    for ttl in [TTL, Duration::ZERO].repeat(MAX_EVENTS) {
        let packet = packet::answer(&Service::default(), 0, peer(2), &tcp("10.1.0.2:7"), ttl).unwrap();
        mdns.handle_packet(now, interface(1, "10.1.0.1/24"), NEIGHBOUR.parse().unwrap(), &packet);
    }
    assert_eq!(core::iter::from_fn(|| mdns.poll_event(now)).count(), MAX_EVENTS);
}

#[test]
fn sixteen_dials_run_at_once() {
    let mut rig = Rig { dials_hang: true, ..Rig::new() };
    flood(&mut rig, 20);
    for expected in [16, 17] {
        rig.run(5000);
        assert_eq!(rig.dials.len(), expected);
        rig.mdns.handle_dialed(rig.now, &rig.dials[0].1);
    }
}

#[test]
fn dialing_stops_at_32_connected_local_peers() {
    for (connected, dials) in [(31, 2), (32, 0)] {
        let mut rig = Rig { connected: (2..100 + connected).map(peer).collect(), ..Rig::new() };
        flood(&mut rig, 33);
        rig.run(5000);
        assert_eq!(rig.dials.len(), dials);
    }
}

#[test]
fn a_failing_address_backs_off_but_a_new_one_does_not() {
    let mut rig = Rig::new();
    for _ in 0..200 {
        rig.hear(NEIGHBOUR, &answer(2, "10.1.0.2:7"));
        rig.run(1000);
    }
    rig.hear(NEIGHBOUR, &answer(2, "10.1.0.2:8"));
    assert!(dial_times(&rig).iter().map(|at| at / 1000).eq([0, 1, 3, 7, 15, 31, 63, 127, 191, 200]), "{:?}", rig.dials);
}

#[test]
fn the_lower_id_dials_first() {
    for (number, at) in [(LOCAL + 1, 0), (LOCAL - 1, 500)] {
        let mut rig = Rig::new();
        rig.hear(NEIGHBOUR, &answer(number, "10.1.0.2:7"));
        rig.run(5000);
        assert_eq!(dial_times(&rig), [at]);
    }
}
