//! Searches among slow, dead and lying peers.

use alloc::{collections::BTreeSet, format};
use septa_core::multiaddr::Transport;

use super::*;

#[test]
fn the_soft_deadline_is_four_round_trips_within_its_bounds() {
    let peers = by_distance(4);
    for (round_trip, deadline) in [(1, 250), (100, 400), (900, 1000)] {
        let s = &mut Scene::knowing(&[]);
        peers.iter().for_each(|peer| s.connect(contact(*peer)));
        s.run(round_trip * MILLI, |_, _| None);
        core::mem::take(&mut s.unanswered).iter().for_each(|(_, probe)| s.deliver(probe, Ok(message(&[], &[]))));
        s.find(Target::Closest(key()), 1);
        s.run(2 * SECOND, |peer, kind| nothing(peer, kind).filter(|_| peer != peers[0]));
        assert_eq!((&*s.found, s.finished), (&peers[1..2], Some(((round_trip + deadline) * MILLI, true))));
        // The silent peer does not cost the next query a request.
        s.find(Target::Closest(key()), 1);
        s.run(SECOND, nothing);
        assert!(s.asked.iter().map(|(peer, _)| peer).eq(&peers[1..]));
    }
}

#[test]
fn a_dial_adds_its_median_time_to_the_soft_deadline() {
    let (mut pending, time) =
        (pending::Pending::default(), |millis: u32| Instant::EPOCH.saturating_add(millis * MILLI));
    for (needs_dial, deadline, took) in [(false, 1000, 100), (true, 1000, 450), (true, 850, 450), (false, 400, 100)] {
        let id = pending.insert(time(0), peer_id(1), pending::Purpose::Probe, needs_dial);
        assert_eq!(pending.next_deadline(), Some(time(deadline)));
        pending.remove(time(took), id, true);
    }
}

#[test]
fn a_small_network_waits_for_the_slow_peer_that_knows() {
    let s = &mut Scene::knowing(&by_distance(5));
    s.find(Target::Providers(key()), 1);
    s.run(9 * SECOND, |peer, kind| nothing(peer, kind).filter(|_| peer != 1));
    let (_, late) = s.unanswered.remove(0);
    s.deliver(&late, naming(&[], &[0, 8, 9]).unwrap());
    s.run(SECOND, nothing);
    assert_eq!((&*s.found, s.finished), (&[8][..], Some((9 * SECOND, true))));
    assert_eq!(s.learned, [(peer_id(8), contact(8).addrs.remove(0))]);
}

#[test]
fn a_server_is_asked_once_more_if_its_connection_breaks() {
    for (breaks, found) in [(1, &[1][..]), (2, &[])] {
        let s = &mut Scene::knowing(&[1]);
        s.find(Target::Closest(key()), 1);
        let mut failures = (0..breaks).map(|_| Err(Failure::Disconnected));
        let asked = s.run(SECOND, |peer, kind| failures.next().or_else(|| nothing(peer, kind)));
        assert_eq!((asked, &*s.found), (2, found));
    }
}

#[test]
fn twenty_are_asked_unless_the_three_closest_know_a_provider() {
    let peers = by_distance(25);
    for (knower, expected) in [(2, (3, 1)), (3, (20, 1)), (19, (20, 1)), (20, (20, 0))] {
        let s = &mut Scene::knowing(&peers);
        s.find(Target::Providers(key()), usize::MAX);
        let asked = s.run(SECOND, |peer, _| naming(&[], if peer == peers[knower] { &[99, 99] } else { &[] }));
        assert_eq!((asked, s.found.len()), expected);
    }
}

#[test]
fn a_query_waits_five_seconds_for_its_first_server() {
    for (wait, complete) in [(5 * SECOND - MILLI, true), (5 * SECOND, false)] {
        let s = &mut Scene::knowing(&[]);
        s.find(Target::Closest(key()), 0);
        s.run(wait, nothing);
        s.connect(contact(1));
        s.run(SECOND, nothing);
        assert_eq!(s.finished, Some((wait, complete)));
    }
}

#[test]
fn there_are_32_queries_with_10_requests_each_and_256_in_all() {
    let s = &mut Scene::knowing(&by_distance(25));
    let first = s.find(Target::Providers(key()), 1);
    assert_eq!(s.run(MILLI, |_, _| None), 10);
    (1..32).for_each(|_| _ = s.find(Target::Providers(key()), 1));
    assert_eq!(s.run(MILLI, |_, _| None), 246);
    assert_eq!(s.node.find(s.now, Target::Providers(key()), 1), Err(Error::TooManyQueries));
    assert_eq!(s.node.provide(s.now, key()), Err(Error::TooManyQueries));
    s.node.cancel(first);
    assert!(s.node.provide(s.now, key()).is_ok());
}

#[test]
fn liars_that_always_know_closer_peers_get_200_requests_and_512_candidates() {
    let mut peers = by_distance(9000);
    let s = &mut Scene::knowing(&peers[8999..]);
    let mut lookup = lookup::Lookup::new(key().point());
    peers[..513].iter().rev().for_each(|peer| lookup.add(&contact(*peer), None));
    assert_eq!([511, 512].map(|rank| lookup.get_mut(&peer_id(peers[rank])).is_some()), [true, false]);

    s.find(Target::Closest(key()), 20);
    assert_eq!(s.run(SECOND, |_, _| naming(&peers.split_off(peers.len() - 40), &[])), 200);
    assert_eq!((s.learned.len(), s.found.len(), s.finished), (199, 20, Some((Duration::ZERO, false))));
}

#[test]
fn a_query_returns_what_it_has_after_30_seconds() {
    let s = &mut Scene::knowing(&[1]);
    s.find(Target::Closest(key()), 20);
    s.node.config.max_questions = 1;
    s.run(HOUR, |peer, _| naming(&[2, 3, 4, 5], &[]).filter(|_| peer == 1));
    assert_eq!((&*s.found, s.finished), (&[1][..], Some((30 * SECOND, false))));
}

#[test]
fn a_public_liar_aims_three_dials_at_a_network_and_none_at_a_private_one() {
    let s = &mut Scene::knowing(&[]);
    s.node.limit_ip_groups(true);
    s.connect(at(1, [198, 51, 100, 1]));
    s.find(Target::Providers(key()), 9);
    let name = with_addr(8, "/dns4/localhost/tcp/1");
    let private = [contact(6), at(7, [127, 0, 0, 1]), name, relayed(9, [10, 0, 0, 1])];
    let victims = (2..6).map(|peer| at(peer, [203, 0, 113, peer as u8])).chain([relayed(10, [203, 0, 113, 1])]);
    let closer = Vec::from_iter(victims.chain(private.clone()));
    s.run(HOUR, |peer, _| (peer == 1).then(|| Ok(message(&closer, &private))));
    assert_eq!(BTreeSet::from_iter(s.asked.iter().map(|(peer, _)| *peer)), [1, 2, 3, 4, 8].into());
    assert!(!s.dials.is_empty() && s.dials.iter().all(|(_, scope)| *scope == Scope::Global));
    s.learned.sort();
    s.learned.dedup();
    assert_eq!(s.learned, [2, 3, 4].map(|peer| (peer_id(peer.into()), addr([203, 0, 113, peer]))));
}

#[test]
fn false_addresses_do_not_hide_a_peer() {
    let lie = Contact { id: peer_id(9), addrs: (1..=16).map(|host| addr([10, 9, 9, host])).collect() };
    for first_dial in [None, Some(Err(Failure::Unreachable))] {
        let (s, mut dials) = (&mut Scene::knowing(&[1]), [first_dial, Some(Err(Failure::Unsupported))].into_iter());
        s.find(Target::Peer(peer_id(9)), 1);
        s.run(HOUR, |peer, _| match peer {
            1 => Some(Ok(message(&[lie.clone(), contact(2)], &[]))),
            2 => naming(&[9], &[]),
            _ => dials.next().unwrap(),
        });
        assert_eq!((&*s.found, &s.learned.last().unwrap().1), (&[9][..], &contact(9).addrs[0]));
    }
}

#[test]
fn circuits_of_peers_and_providers_enter_the_book() {
    let (s, [peer, provider]) = (&mut Scene::knowing(&[1]), [2, 3].map(|peer| [relayed(peer, [10, 9, 9, 9])]));
    s.find(Target::Providers(key()), 2);
    s.run(SECOND, |_, _| Some(Ok(message(&peer, &provider))));
    assert_eq!(s.learned, [provider, peer].map(|[contact]| (contact.id, contact.addrs[0].clone())));
}

#[test]
fn four_names_are_dialed_in_turn_within_the_scope_of_their_source() {
    let name = |port: usize| format!("/dns/example.org/tcp/{port}").parse::<Multiaddr>().unwrap();
    for (working, found) in [(4, &[9][..]), (5, &[])] {
        let (s, named) = (&mut Scene::knowing(&[1]), [Contact { id: peer_id(9), addrs: (1..=5).map(name).collect() }]);
        s.find(Target::Peer(peer_id(9)), 1);
        s.run(SECOND, |peer, _| Some(if peer == 1 { Ok(message(&named, &[])) } else { Err(Failure::Unreachable) }));
        for port in 1..=4 {
            let addr = name(port).with_peer(peer_id(9)).unwrap();
            assert_eq!((core::mem::take(&mut s.dials), s.finished), ([(addr.clone(), Scope::Network)].into(), None));
            let mut outcome = Dialed::failure(addr, DialFailure::ResolveFailed);
            outcome.reached.extend((port == working).then_some(peer_id(9)));
            s.node.handle_dialed(s.now, &outcome);
            s.run(SECOND, nothing);
        }
        assert_eq!((&*s.found, s.finished, s.learned.len()), (found, Some((4 * SECOND, true)), 0));
    }
}

#[test]
fn a_circuit_through_a_name_is_dialed_like_a_name() {
    let circuit = format!("/dns4/example.org/tcp/1/p2p/{}/p2p-circuit", peer_id(999));
    let (s, providers) = (&mut Scene::knowing(&[1]), [with_addr(9, &circuit)]);
    s.find(Target::Providers(key()), 1);
    s.run(SECOND, |peer, _| Some(if peer == 1 { Ok(message(&[], &providers)) } else { Err(Failure::Unreachable) }));
    assert_eq!(s.dials, [(providers[0].addrs[0].with_peer(peer_id(9)).unwrap(), Scope::Network)]);
    assert_eq!(s.learned, []);
}

#[test]
fn at_most_64_names_are_dialed_at_once() {
    let (s, named) = (&mut Scene::knowing(&[1]), Vec::from_iter((2..42).map(|peer| with_addr(peer, "/dns/a/tcp/1"))));
    (0..10).for_each(|_| _ = s.find(Target::Closest(key()), 20));
    s.run(HOUR, |peer, _| Some(if peer == 1 { Ok(message(&named, &[])) } else { Err(Failure::Unreachable) }));
    assert_eq!(s.dials.len(), 64);
}

fn without_addr(peer: usize) -> Contact {
    Contact { id: peer_id(peer), addrs: Vec::new() }
}

#[test]
fn providers_that_cannot_be_dialed_do_not_end_a_search_and_come_last() {
    let (peers, quic) = (by_distance(25), |peer| with_addr(peer, "/ip4/10.0.0.9/udp/1/quic-v1"));
    let (near, far) = (Vec::from_iter((100..250).map(quic)), Vec::from_iter((100..250).map(quic).chain([contact(99)])));
    for (enough, expected) in [(1, &[99][..]), (3, &[99, 100, 101])] {
        let s = &mut Scene::knowing(&peers);
        s.find(Target::Providers(key()), enough);
        s.run(SECOND, |peer, _| Some(Ok(message(&[], if peer == peers[19] { &far } else { &near }))));
        assert_eq!((&*s.found, s.asked.len(), s.finished), (expected, 20, Some((Duration::ZERO, true))));
    }
}

#[test]
fn a_provider_with_only_quic_ends_the_search_of_a_node_that_has_it() {
    let (s, provider) = (&mut Scene::knowing(&by_distance(25)), with_addr(100, "/ip4/10.0.0.9/udp/1/quic-v1"));
    s.node.set_transports([Transport::Tcp, Transport::Quic].into_iter().collect());
    s.find(Target::Providers(key()), 1);
    s.run(SECOND, |_, _| Some(Ok(message(&[], core::slice::from_ref(&provider)))));
    assert_eq!((&*s.found, s.learned.len()), (&[100][..], 1));
    assert!(s.asked.len() < 20, "{:?}", s.asked);
}

#[test]
fn up_to_20_providers_without_an_address_are_looked_up() {
    for (alive, expected) in [(119, 119), (120, 100)] {
        let (s, providers) = (&mut Scene::knowing(&[1]), Vec::from_iter((100..130).map(without_addr)));
        s.find(Target::Providers(key()), 1);
        // The lookups run one after another, in the order of the providers.
        let mut sought = 100..;
        s.run(SECOND, |peer, kind| match kind {
            Kind::GetProviders => Some(Ok(message(&[], &providers))),
            _ if peer == 1 && sought.next() == Some(alive) => naming(&[alive], &[]),
            _ => naming(&[], &[]),
        });
        assert_eq!((&*s.found, sought.start), (&[expected][..], 120));
        assert_eq!((s.finished, s.learned.len()), (Some((Duration::ZERO, true)), usize::from(alive == expected)));
    }
}

#[test]
fn the_lookups_of_providers_end_with_their_search() {
    let s = &mut Scene::knowing(&[1]);
    let search = s.find(Target::Providers(key()), 2);
    let response = message(&[], &[7, 8, 9].map(without_addr));
    s.run(SECOND, |_, kind| (kind == Kind::GetProviders).then(|| Ok(response.clone())));
    assert_eq!(s.node.queries.len(), 3);
    s.node.cancel(search);
    assert_eq!(s.node.queries.len(), 0);
}

#[test]
fn the_node_learns_the_new_address_of_a_sought_peer_while_it_dials_the_old_one() {
    let s = &mut Scene::knowing(&[1, 2]);
    s.node.handle_disconnected(s.now, &peer_id(2));
    s.find(Target::Peer(peer_id(2)), 1);

    let moved = message(&[at(2, [10, 0, 9, 9])], &[]);
    s.run(SECOND, |peer, _| (peer == 1).then(|| Ok(moved.clone())));
    assert_eq!(s.unanswered.len(), 1);
    assert!(s.learned.contains(&(peer_id(2), addr([10, 0, 9, 9]))));
}
