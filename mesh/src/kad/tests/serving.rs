//! Responses, and the store.

use alloc::collections::BTreeSet;

use septa_core::metrics::{Metrics, Value};

use super::*;

impl Scene {
    fn tell(&mut self, from: usize, key: &[u8], provider: &Contact) {
        let request = wire::encode(Kind::AddProvider, key, &[], &[provider], Scope::Machine);
        assert_eq!(self.node.answer(self.now, peer_id(from), Inquiry::numbered(0), &request), Ok(Reply::Never));
    }

    fn announce_keys(&mut self, peer: usize, count: u16) {
        let provider = contact(peer);
        for [high, low] in (0..count).map(u16::to_be_bytes) {
            self.tell(peer, &[peer as u8, high, low], &provider);
        }
    }

    /// The numbers of records that were dropped: `store_full`, `displaced`, `peer_limit` and `key_full`.
    fn dropped(&self) -> [u64; 4] {
        let mut metrics = Metrics::default();
        self.node.collect_metrics(self.now, &mut metrics);
        ["store_full", "displaced", "peer_limit", "key_full"].map(|reason| {
            match metrics.get("septa_dht_records_dropped_total", &[("reason", reason)]) {
                Some(Value::Count(count)) => count,
                other => panic!("{other:?}"),
            }
        })
    }

    fn providers(&mut self, key: &[u8]) -> Vec<usize> {
        numbers(&self.ask(1, Kind::GetProviders, key).1)
    }
}

#[test]
fn a_response_names_the_20_closest_without_the_asker() {
    let peers = by_distance(25);
    let s = &mut Scene::knowing(&peers);
    for kind in [Kind::FindNode, Kind::GetValue, Kind::GetProviders] {
        assert_eq!(numbers(&s.ask(peers[0], kind, key().as_bytes()).0), peers[1..21]);
    }
}

#[test]
fn a_request_that_is_not_served_is_refused_and_only_a_malformed_one_is_a_violation() {
    let s = &mut Scene::knowing(&[1]);
    for (request, is_refused) in [
        (wire::encode_bare(Kind::PutValue, b"k"), true),
        (wire::encode(Kind::AddProvider, &[1; 512], &[], &[&contact(1)], Scope::Machine), false),
        (wire::encode(Kind::AddProvider, &[1; 513], &[], &[&contact(1)], Scope::Machine), true),
        (wire::encode_bare(Kind::GetProviders, b""), true),
        (b"\x08\x63\x12\x01k"[..].into(), true),
    ] {
        assert_eq!(s.node.answer(s.now, peer_id(1), Inquiry::numbered(0), &request), Ok(Reply::Never), "{request:?}");
        assert_eq!(s.node.has_refused, is_refused, "{request:?}");
    }
    for malformed in [&b"\x08\x04\x12\x05k"[..], b"\x0a\x00"] {
        assert_eq!(s.node.answer(s.now, peer_id(1), Inquiry::numbered(0), malformed), Err(Violation));
    }
}

#[test]
fn a_server_that_is_asked_for_its_own_id_names_itself() {
    let s = &mut Scene::knowing(&[1]);
    s.node.set_addrs(s.now, &contact(0).addrs);
    assert_eq!(s.ask(1, Kind::FindNode, peer_id(0).as_bytes()).0, [contact(0)]);
}

#[test]
fn a_public_peer_is_told_no_private_address() {
    let s = &mut Scene::knowing(&[1]);
    s.connect(at(2, [198, 51, 100, 1]));
    assert_eq!(s.ask(2, Kind::FindNode, b"k").0[0].addrs, []);
}

#[test]
fn behind_nat_public_peers_are_served_only_once_they_can_dial_the_node() {
    let (private, public, circuit) = (contact(0), at(0, [203, 0, 113, 9]), relayed(0, [198, 51, 100, 7]));
    for (own, interface, second_role, is_served) in [
        (&private, &private, Role::Dialer, false),
        (&private, &private, Role::Listener, true),
        (&private, &public, Role::Dialer, true),
        (&public, &private, Role::Dialer, true),
        (&circuit, &private, Role::Listener, false),
    ] {
        let s = &mut Scene::knowing(&[1]);
        s.node.set_addrs(s.now, &own.addrs);
        for (peer, role) in [(2, Role::Dialer), (3, second_role)] {
            let arrival = Arrival::new(peer_id(peer), role, addr([198, 51, 100, peer as u8]), [0; 32], None);
            s.node.handle_connected(s.now, &arrival.with_path(interface.addrs[0].clone(), Default::default()));
        }
        let request = wire::encode_bare(Kind::FindNode, b"k");
        let served =
            [1, 2].map(|peer| s.node.answer(s.now, peer_id(peer), Inquiry::numbered(0), &request) != Ok(Reply::Never));
        assert_eq!(
            (served, s.node.has_refused),
            ([true, is_served], !is_served),
            "{own:?} {interface:?} {second_role:?}"
        );
    }
}

#[test]
fn a_forwarded_port_counts_until_its_own_address_is_lost() {
    let (s, [forwarded, other]) = (&mut Scene::knowing(&[]), [[10, 0, 0, 1], [172, 17, 0, 1]].map(addr));
    s.node.set_addrs(s.now, &[forwarded.clone(), other.clone()]);
    let arrival = Arrival::new(peer_id(2), Role::Listener, addr([198, 51, 100, 2]), [0; 32], None);
    s.node.handle_connected(s.now, &arrival.with_path(forwarded.clone(), Default::default()));
    let is_served = [forwarded, other].map(|left| {
        s.node.set_addrs(s.now, &[left]);
        s.node.answer(s.now, peer_id(2), Inquiry::numbered(0), &wire::encode_bare(Kind::FindNode, b"k"))
            != Ok(Reply::Never)
    });
    assert_eq!(is_served, [true, false]);
}

#[test]
fn a_peer_announces_only_itself_and_only_short_keys() {
    let s = &mut Scene::knowing(&[1, 2]);
    s.tell(1, b"k", &contact(2));
    s.tell(1, &[1; 513], &contact(1));
    assert_eq!(s.node.records(), 0);
    s.tell(2, &[1; 512], &at(2, [127, 0, 0, 1]));
    assert_eq!(s.ask(1, Kind::GetProviders, &[1; 512]).1, [contact(2)]);
}

#[test]
fn a_key_keeps_its_oldest_100_providers_and_tells_a_random_20() {
    let s = &mut Scene::knowing(&Vec::from_iter(1..=101));
    (1..=101).for_each(|peer| s.tell(peer, b"k", &contact(peer)));
    assert!(!s.node.has_refused);
    assert_eq!(s.dropped(), [0, 0, 0, 1]);
    assert_eq!(s.providers(b"k").len(), 20);
    assert_eq!(BTreeSet::from_iter((0..100).flat_map(|_| s.providers(b"k"))), (1..=100).collect());
}

#[test]
fn departed_providers_do_not_hide_a_connected_one_nor_the_reverse() {
    for connected in [1, 30] {
        let s = &mut Scene::knowing(&Vec::from_iter(1..=100));
        for peer in 1..=100 {
            s.tell(peer, b"k", &contact(peer));
            if peer > connected {
                s.node.handle_disconnected(s.now, &peer_id(peer));
            }
        }
        for _ in 0..10 {
            let named = BTreeSet::from_iter(s.providers(b"k"));
            assert_eq!(named.len(), 20);
            assert!(named.first() <= Some(&connected) && named.last() > Some(&connected), "{named:?}");
        }
    }
}

#[test]
fn a_public_group_has_three_providers_of_a_key_whatever_they_claim() {
    let s = &mut Scene::knowing(&[]);
    s.node.limit_ip_groups(true);
    for peer in 1..=4 {
        s.connect(at(peer, [198, 51, peer as u8, 1]));
        s.tell(peer, b"k", &at(peer, [203, peer as u8, 113, 1]));
    }
    assert_eq!(s.node.records(), 3);
}

#[test]
fn only_ipfs_limits_the_peers_and_providers_of_one_hosting_provider() {
    let hosted = |peer: usize| at(peer, [198, 51, 100, peer as u8]);
    for (network, expected) in [("team", [15, 15, 15]), ("ipfs/lan", [15, 15, 15]), ("ipfs", [3, 3, 3])] {
        let s = &mut Scene::knowing(&[]);
        s.node = Kademlia::new(Config::new(network).unwrap(), peer_id(0), Seed::from_bytes([1; 32]));
        for peer in 1..=15 {
            s.connect(hosted(peer));
            s.tell(peer, b"k", &hosted(peer));
        }
        s.run(SECOND, nothing);
        let (table, named) = (s.table().len(), Vec::from_iter((101..=115).map(hosted)));
        s.find(Target::Peer(peer_id(200)), 1);
        s.run(SECOND, |peer, _| Some(if peer < 100 { Ok(message(&named, &[])) } else { Err(Failure::Unreachable) }));
        assert_eq!([table, s.node.records(), s.learned.len()], expected, "{network}");
    }
}

#[test]
fn a_flooded_store_stays_within_its_limits_and_still_renews() {
    let s = &mut Scene::knowing(&Vec::from_iter(1..=101));
    for peer in 1..=101 {
        s.announce_keys(peer, 1000);
        assert_eq!((s.node.records(), s.node.has_refused), (peer.min(100) * 1000, peer > 100));
    }
    assert_eq!(s.dropped(), [1000, 0, 0, 0]);
    s.run(48 * HOUR - MILLI, nothing);
    s.tell(7, &[7, 0, 0], &contact(7));
    assert_eq!(s.node.records(), 100_000);
    s.run(MILLI, nothing);
    assert_eq!((s.node.records(), s.providers(&[7, 0, 0])), (1, [7].into()));
    assert_eq!(s.node.providers.contact(&peer_id(8)), None);
}

#[test]
fn a_record_has_expired_when_the_clock_has_jumped() {
    for jump in [8760 * HOUR, Duration::MAX] {
        let s = &mut Scene::knowing(&[1, 2]);
        s.tell(2, b"k", &contact(2));
        s.now = s.now.saturating_add(jump);
        assert!(s.providers(b"k").is_empty());
    }
}

#[test]
fn a_provider_uses_free_room_and_gives_it_up_down_to_1000_records() {
    let s = &mut Scene::knowing(&[1, 2, 3, 4]);
    s.node.config.max_records = 3000;
    s.announce_keys(1, 3001);
    assert_eq!((s.node.records(), s.node.has_refused, s.dropped()), (3000, true, [1, 0, 0, 0]));
    // Renewals displace nothing.
    s.announce_keys(1, 500);

    // Two large providers end up with equal parts.
    s.announce_keys(2, 1501);
    assert_eq!(s.dropped(), [2, 1500, 0, 0]);
    s.announce_keys(3, 1000);
    assert_eq!((s.node.has_refused, s.dropped()), (false, [2, 2500, 0, 0]));
    s.announce_keys(4, 1);
    assert_eq!((s.node.records(), s.node.has_refused, s.dropped()), (3000, true, [3, 2500, 0, 0]));

    s.run(48 * HOUR, nothing);
    s.announce_keys(4, 1001);
    assert_eq!((s.node.records(), s.node.has_refused), (1001, false));
}

#[test]
fn a_limit_for_each_provider_holds_while_the_store_has_room() {
    let s = &mut Scene::knowing(&[1]);
    s.node.config.max_records_per_peer = 10;
    s.announce_keys(1, 11);
    assert_eq!((s.node.records(), s.node.has_refused, s.dropped()), (10, true, [0, 0, 1, 0]));
}

#[test]
fn in_a_full_key_a_disconnected_provider_gives_way_if_it_is_junior_or_has_missed_its_renewal() {
    for limits_groups in [false, true] {
        let s = &mut Scene::knowing(&[]);
        s.node.limit_ip_groups(limits_groups);
        s.node.config.max_records_per_key = if limits_groups { 100 } else { 3 };
        let mut visit = |pause, peer: usize| {
            s.run(pause, nothing);
            let provider = at(peer, [198, 51, 100, peer as u8]);
            s.connect(provider.clone());
            s.tell(peer, b"k", &provider);
            if peer != 1 {
                s.node.handle_disconnected(s.now, &provider.id);
            }
            BTreeSet::from_iter(s.providers(b"k"))
        };

        for peer in 1..=3 {
            visit(SECOND, peer);
        }
        assert_eq!(visit(SECOND, 4), [1, 2, 4].into());
        assert_eq!(visit(5 * HOUR, 5), [1, 2, 5].into());
        assert_eq!(visit(22 * HOUR, 6), [1, 5, 6].into());
    }
}

#[test]
fn the_latest_provider_is_named_among_any_number_of_dead_ones() {
    let s = &mut Scene::knowing(&[]);
    for peer in 1..=300 {
        s.run(SECOND, nothing);
        s.connect(contact(peer));
        s.tell(peer, b"k", &contact(peer));
        s.node.handle_disconnected(s.now, &peer_id(peer));
        assert!(s.providers(b"k").contains(&peer), "{peer}");
    }
    assert_eq!(s.node.records(), 100);
}
