//! The order and the pace of requests.

use core::assert_matches;

use super::*;

#[test]
fn each_piece_is_asked_once_and_the_last_first() {
    for pieces in [1, 2, 3, 64, 65, 4096, 4097, 3 * 4096 + 2] {
        let list = file(pieces);
        let rig = &mut Rig::fetching(3, &list);
        rig.settle(|_, part| honest(&list, part));
        let mut asked = rig.asked_pieces();
        assert_eq!(asked[0], pieces - 1);
        assert!(pieces < 64 || !asked[1..].is_sorted());
        asked.sort_unstable();
        assert_eq!(asked, Vec::from_iter(0..pieces));
        assert_eq!(rig.results(), [Event::Fetched(list)]);
        assert_eq!((rig.machine.poll_timeout(), rig.machine.in_flight), (None, 0));
    }
}

#[test]
fn small_content_takes_one_request() {
    let list = HashList::of(Kind::File, b"").unwrap();
    let rig = &mut Rig::fetching(1, &list);
    rig.settle(|_, _| honest(&list, Part::Piece(0)));
    assert_eq!((rig.asked.len(), rig.results()), (1, vec![Event::Fetched(list)]));
}

#[test]
fn the_listing_of_a_folder_comes_before_its_files() {
    let list = content(Kind::Folder, 50);
    let rig = &mut Rig::fetching(2, &list);
    rig.disk = |job| if job.piece.number == 0 { Some(Outcome::Listing { pieces: 3 }) } else { sound_disk(job) };
    rig.settle(|_, part| honest(&list, part).filter(|_| part != Part::Piece(2)));
    assert_matches!(rig.asked_pieces()[..], [49, 0, 1, 2] | [49, 0, 2, 1]);
    rig.settle(|_, part| honest(&list, part));
    assert_eq!(rig.results(), [Event::Fetched(list)]);
}

#[test]
fn a_resumed_fetch_asks_only_for_the_missing_pieces() {
    let (list, rig) = (file(9000), &mut Rig::new(1));
    rig.fetch(&list, Request { resume: true, ..Request::default() });
    rig.disk = |job| sound_disk(job).filter(|_| job.action != Action::Check);
    // A slow disk is no reason to give up.
    rig.run(200 * SECOND, |_, part| honest(&list, part));
    assert_eq!(rig.jobs.len(), pieces::MAX_CHECKS);
    rig.disk = |job| if job.piece.number == 7 { sound_disk(job) } else { Some(Outcome::Good) };
    rig.settle(|_, part| stalling(&list, part));
    let bytes = |pieces| pieces * PIECE_SIZE as u64;
    let progress = Progress { size: Some(bytes(9000)), done: bytes(8999), resumed: bytes(8998), holders: 1 };
    assert_eq!(rig.machine.progress(&list.id()), Some(progress));
    rig.deliver(&list, 1);
    assert_eq!((rig.asked_pieces(), rig.results()), (vec![8999, 7], vec![Event::Fetched(list)]));
}

#[test]
fn two_halves_make_a_whole() {
    let list = file(2 * 4096 + 100);
    let rig = &mut Rig::fetching(2, &list);
    let mut halves = [Map::default(), Map::default()];
    (0..4096).for_each(|piece| halves[piece as usize % 2].insert(piece));
    rig.run(SECOND, |peer, part| {
        assert!(!matches!(part, Part::Piece(n) if n as usize % 2 != peer && n != list.layout().last_piece()));
        let whole = honest(&list, part)?.unwrap();
        let (header, data) = Header::decode(&whole).unwrap();
        response(&Header { map: Some(halves[peer].clone()), ..header }, data)
    });
    assert_eq!(rig.results(), [Event::Fetched(list)]);
}

#[test]
fn the_window_grows_with_fast_answers_and_halves_with_slow_ones() {
    let list = file(500);
    let rig = &mut Rig::fetching(1, &list);
    rig.machine.config.max_bytes_in_flight = usize::MAX;
    for (wait, responses, open) in [(0, 3, 3), (1000, 1, 4), (1, 1, 4), (3999, 1, 4), (1001, 3, 1), (0, 200, 64)] {
        rig.now = rig.now.saturating_add(Duration::from_millis(wait));
        rig.deliver(&list, responses);
        assert_eq!(rig.open.len(), open, "after {wait} ms");
    }
}

#[test]
fn overdue_parts_are_asked_of_another_peer() {
    for responses in [1, 2, 10] {
        let list = file(40);
        let rig = &mut Rig::fetching(1, &list);
        rig.deliver(&list, responses);
        rig.connect(1);
        for (time, is_done) in [(SECOND / 2, false), (2 * SECOND, true)] {
            rig.run(time, |peer, part| honest(&list, part).filter(|_| peer == 1));
            assert_eq!(rig.machine.holds(&list.id()), is_done);
        }
    }
}

#[test]
fn the_fastest_neighbours_are_asked_first_and_every_fourth_is_unknown() {
    let rig = &mut Rig::new(7);
    let speeds =
        [(5, usize::MAX, Duration::ZERO), (4, 9, SECOND), (2, 9, SECOND), (0, 0, Duration::MAX), (1, 8, SECOND)];
    speeds.into_iter().for_each(|(peer, bytes, took)| rig.machine.neighbours.measure(peer_id(peer), bytes, took));
    rig.fetch(&file(2), Request { from: vec![peer_id(50)], ..Request::default() });
    rig.settle(|_, _| gone());
    let order = Vec::from_iter(rig.asked.iter().map(|(peer, _)| *peer));
    assert_matches!(order[..], [50, 5, 2, 4, 3 | 6, 1, 0, 3 | 6], "{order:?}");
}

#[test]
fn the_only_provider_among_many_neighbours_is_found_and_remembered() {
    let list = file(3);
    let rig = &mut Rig::fetching(500, &list);
    rig.settle(|peer, part| if peer == 321 { honest(&list, part) } else { gone() });
    assert_eq!(rig.results(), [Event::Fetched(list)]);
    rig.fetch(&file(4), Request::default());
    assert_eq!(rig.machine.poll_question(rig.now).unwrap().to, peer_id(321));
}

#[test]
fn providers_are_wanted_after_a_second() {
    let list = file(3);
    let rig = &mut Rig::fetching(1, &list);
    for event in [None, Some(Event::ProvidersWanted(list.id()))] {
        rig.run(SECOND / 2, |_, _| gone());
        assert_eq!(rig.machine.poll_event(), event);
    }
    rig.machine.add_provider(rig.now, &list.id(), peer_id(7), &[]);
    rig.settle(|_, part| honest(&list, part));
    assert_eq!(rig.results(), [Event::Fetched(list)]);
}

#[test]
fn a_busy_provider_is_asked_ever_less_often_and_with_insistence() {
    let list = file(1);
    let rig = &mut Rig::fetching(1, &list);
    rig.run(60 * SECOND, |_, _| response(&header(&list, Status::Busy), &[]));
    assert!((60..160).contains(&rig.asked.len()), "{}", rig.asked.len());
    assert_eq!([1, 59].map(|index| rig.asked[index].1.insists), [false, true]);
}

#[test]
fn only_whole_copies_of_connected_peers_count() {
    let list = file(3);
    let rig = &mut Rig::holding(5, &list);
    (0..2).for_each(|_| rig.machine.ask_copies(&list.id()));
    rig.settle(|peer, part| match peer {
        0 => gone(),
        1 => response(&Header { map: Some(Map::default()), ..header(&list, Status::NoData) }, &[]),
        _ => honest(&list, part),
    });
    rig.machine.handle_disconnected(rig.now, &peer_id(4));
    assert_eq!((rig.asked.len(), rig.machine.copies(&list.id())), (5, 2));
}
