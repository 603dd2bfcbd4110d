//! Responses, and floods of requests.

use core::assert_matches;

use septa_core::machine::Arrival;

use super::*;
use crate::content::{serving::MAX_CROWD, uploads::UPLOAD_SLOTS};

#[test]
fn a_fetch_passes_on_verified_pieces_and_no_others() {
    let list = file(3);
    let rig = &mut Rig::fetching(1, &list);
    rig.disk = |job| sound_disk(job).filter(|_| job.piece.number != 1);
    rig.deliver(&list, 100);
    let Header { status, map, .. } = rig.ask(5, query(&list, Part::Piece(1))).unwrap();
    assert_eq!((status, map.unwrap().encode()[0]), (Status::NoData, 0b101));
    for (part, data) in [(Part::Piece(0), &list.pieces()[..1]), (Part::Top, list.top())] {
        assert_eq!(rig.ask(5, query(&list, part)), None);
        assert_eq!(rig.replies()[0].2, data.as_flattened());
    }
    assert_eq!(rig.machine.served_bytes(&list.id()), PIECE_SIZE as u64);
}

#[test]
fn parts_that_do_not_exist_cause_no_job() {
    let list = file(3);
    let rig = &mut Rig::holding(0, &list);
    for part in [3, 4096, u32::MAX].into_iter().flat_map(|n| [Part::Piece(n), Part::Hashes(n), Part::Have(n)]) {
        assert_eq!(rig.ask(0, query(&list, part)), Some(header(&list, Status::NoData)));
    }
    assert_eq!(rig.ask(0, query(&file(4), Part::Have(0))), Some(Header::default()));
    assert!(!rig.machine.has_jobs());
}

#[test]
fn content_up_to_64_kib_comes_whole() {
    for (size, is_whole) in [(0, true), (65_536, true), (65_537, false)] {
        let list = HashList::of(Kind::File, &vec![0; size]).unwrap();
        let rig = &mut Rig::holding(0, &list);
        rig.ask(0, query(&list, Part::Have(0)));
        assert_eq!(rig.machine.has_jobs(), is_whole);
    }
}

#[test]
fn a_changed_file_is_withdrawn_and_reported_once() {
    let list = file(3);
    let rig = &mut Rig::holding(0, &list);
    rig.disk = |_| Some(Outcome::Wrong);
    (0..2).for_each(|piece| _ = rig.ask(0, query(&list, Part::Piece(piece))));
    assert_matches!(rig.replies()[..], [(_, Status::Gone, _), (_, Status::Gone, _)]);
    assert_eq!(rig.results(), [Event::Lost(list.id())]);
}

#[test]
fn one_peer_gets_8_responses_in_memory_and_64_waiting_requests() {
    let list = file(3);
    for part in [Part::Piece(0), Part::Top] {
        let rig = &mut Rig::holding(0, &list);
        assert!((0..72).all(|_| rig.ask(0, query(&list, part)).is_none()));
        assert!((0..10_000).all(|_| rig.ask(0, query(&list, part)).unwrap().status == Status::Busy));
        assert_eq!(rig.replies().len(), 8);
        rig.machine.handle_sent(rig.now, Inquiry::numbered(1));
        assert_eq!(rig.replies().len(), 1);
    }
}

#[test]
fn stalled_peers_leave_the_last_64_of_256_responses_to_others_who_then_take_turns() {
    let list = file(3);
    let rig = &mut Rig::holding(0, &list);
    for request in 0..320 {
        rig.ask(request / 10, query(&list, Part::Piece(0)));
    }
    assert_eq!(rig.replies().len(), 192 + 8, "24 peers have 8 each, and the others 1");

    for peer in 32..=88 {
        rig.ask(peer, query(&list, Part::Piece(0)));
    }
    assert_eq!(rig.replies().len(), 56);

    rig.machine.handle_sent(rig.now, Inquiry::numbered(1));
    assert_eq!(Vec::from_iter(rig.replies().iter().map(|reply| reply.0)), [Inquiry::numbered(rig.inquiries)]);
}

#[test]
fn abandoned_requests_pile_up_no_reads_and_leave_nothing() {
    let list = file(3);
    let rig = &mut Rig::holding(0, &list);
    for request in 0..1000 {
        assert_eq!(rig.ask(0, query(&list, [Part::Piece(0), Part::Top][request % 2])), None);
        rig.machine.handle_abandoned(rig.now, Inquiry::numbered(rig.inquiries));
    }
    assert_eq!((rig.machine.jobs.len(), rig.replies()), (4, vec![]));
    assert!(rig.machine.uploads.is_empty());
}

#[test]
fn visitors_that_have_left_give_way_in_a_crowd_before_a_connected_peer() {
    let list = file(3);
    let rig = &mut Rig::holding(0, &list);
    for peer in 0..500 {
        rig.connect(peer);
        rig.ask(peer, query(&list, Part::Have(0)));
        if peer >= 10 {
            rig.machine.handle_disconnected(rig.now, &peer_id(peer));
        }
    }
    let crowd = &rig.machine.contents[&list.id()].crowd;
    assert!((0..10).chain([499]).all(|peer| crowd.contains(&peer_id(peer))));
}

#[test]
fn a_crowd_is_sent_to_each_other_unless_it_insists() {
    let list = file(100);
    let rig = &mut Rig::holding(100, &list);
    (0..100).for_each(|peer| _ = rig.ask(peer, query(&list, Part::Have(0))));
    assert_eq!(rig.machine.contents[&list.id()].crowd.len(), MAX_CROWD);
    let modest = |piece| Query { insists: false, ..query(&list, Part::Piece(piece as u32)) };
    assert!((0..UPLOAD_SLOTS).all(|peer| rig.ask(peer, modest(peer)).is_none()));
    let refusal = rig.ask(50, modest(50)).unwrap();
    assert_eq!((refusal.status, refusal.peers.len()), (Status::Busy, 16));
    rig.replies().into_iter().for_each(|(request_id, ..)| rig.machine.handle_sent(rig.now, request_id));
    // Neither a second piece for one peer, nor one piece for a second peer.
    for (peer, piece, is_served) in [(50, 50, true), (50, 51, false), (51, 50, false), (51, 51, true)] {
        assert_eq!(rig.ask(peer, modest(piece)).is_none(), is_served);
    }
    assert!((60..70).all(|peer| rig.ask(peer, query(&list, Part::Piece(50))).is_none()));
}

#[test]
fn neither_foreign_nor_private_addresses_are_passed_on() {
    let list = file(3);
    let rig = &mut Rig::holding(2, &list);
    // It announces an address in 10.0.0.0/8.
    let info = arrival(2, Role::Listener, 0).info;
    let distant = Arrival::new(peer_id(2), Role::Listener, "/ip4/1.2.3.4/tcp/5".parse().unwrap(), [0; 32], info);
    rig.machine.handle_connected(rig.now, &distant);
    let told = [0, 2, 1].map(|peer| rig.ask(peer, query(&list, Part::Have(0))).unwrap().peers);
    assert_eq!(told, [vec![], vec![], vec![(peer_id(0), arrival(0, Role::Dialer, 0).remote)]]);
}

#[test]
fn removal_drops_waiting_jobs_and_answers_their_requests() {
    let list = file(3);
    let rig = &mut Rig::holding(0, &list);
    (0..10).for_each(|_| _ = rig.ask(0, query(&list, Part::Piece(0))));
    rig.machine.remove(&list.id());
    assert!(!rig.machine.has_jobs());
    assert_eq!(Vec::from_iter(rig.replies().iter().map(|reply| reply.1)), [Status::Gone; 8]);
}
