//! The limits of fetches.

use alloc::collections::BTreeSet;

use super::*;
use crate::content::sources::{MAX_LISTED, MAX_REFERRED, MAX_SOURCES, Sources};

fn without_pieces(peers: impl Iterator<Item = usize>) -> Option<Response> {
    let peers = peers.map(|peer| (peer_id(peer), arrival(peer, Role::Dialer, 0).remote)).collect();
    response(&Header { status: Status::NoData, peers, ..Header::default() }, &[])
}

#[test]
fn the_seventeenth_fetch_is_refused() {
    let rig = &mut Rig::new(0);
    (1..=16).for_each(|pieces| rig.fetch(&file(pieces), Request::default()));
    for (pieces, error) in [(17, FetchError::TooManyFetches), (1, FetchError::Duplicate)] {
        assert_eq!(rig.machine.fetch(rig.now, file(pieces).id(), Request::default()), Err(error));
    }
    rig.machine.remove(&file(1).id());
    rig.fetch(&file(17), Request::default());
}

#[test]
fn pieces_come_from_eight_peers_at_a_time() {
    let list = file(100);
    let rig = &mut Rig::fetching(9, &list);
    rig.settle(|_, part| stalling(&list, part));
    assert_eq!(BTreeSet::from_iter(rig.open.iter().map(|(_, peer, _)| peer)).len(), 8);
}

#[test]
fn a_slow_disk_stops_the_requests_at_16_mib() {
    let list = file(100);
    let rig = &mut Rig::fetching(1, &list);
    rig.deliver(&list, 3);
    rig.disk = |_| None;
    rig.deliver(&list, 100);
    assert_eq!((rig.jobs.len(), rig.open.len()), (64, 0));
}

#[test]
fn a_peer_that_stalls_with_a_full_window_blocks_no_other_fetch() {
    let (large, small) = (file(500), file(30));
    let rig = &mut Rig::fetching(1, &large);
    rig.deliver(&large, 200);
    rig.fetch(&small, Request { from: vec![peer_id(1)], ..Request::default() });
    rig.settle(|peer, part| if peer == 1 { honest(&small, part) } else { None });
    assert_eq!(rig.results(), [Event::Fetched(small)]);
}

#[test]
fn peers_without_pieces_fill_the_table_but_do_not_keep_it() {
    let list = file(2);
    let rig = &mut Rig::fetching(60, &list);
    rig.settle(|_, _| None);
    assert_eq!(rig.open.len(), fetch::MAX_PROBES);
    rig.settle(|_, _| without_pieces(0..0));
    assert_eq!(rig.asked.len(), MAX_SOURCES);
    rig.connect(60);
    rig.run(3 * SECOND, |peer, part| if peer == 60 { honest(&list, part) } else { without_pieces(0..0) });
    assert_eq!(rig.results(), [Event::Fetched(list)]);
}

#[test]
fn a_peer_cannot_cause_dials_without_end() {
    let (rig, invented) = (&mut Rig::fetching(1, &file(2)), &mut (1..));
    rig.run(SECOND / 2, |_, _| without_pieces(invented.take(16)));
    assert_eq!(rig.commands().len(), MAX_REFERRED - 1);
    let rig = &mut Rig::fetching(1, &file(2));
    rig.run(9 * SECOND, |peer, _| if peer == 0 { without_pieces(invented.take(16)) } else { gone() });
    assert_eq!(rig.commands().len(), source::REFERRALS_PER_SOURCE);
}

#[test]
fn lists_of_peers_are_bounded() {
    for add in [Sources::add_named, Sources::add_neighbour] {
        let sources = &mut Sources::default();
        (0..=MAX_LISTED).for_each(|peer| add(sources, peer_id(peer)));
        assert_eq!(iter::from_fn(|| sources.promote().map(|_| sources.active.clear())).count(), MAX_LISTED);
        (0..=MAX_LISTED).for_each(|peer| sources.exclude(peer_id(peer)));
        assert_eq!((0..=MAX_LISTED).filter(|peer| sources.is_excluded(&peer_id(*peer))).count(), MAX_LISTED);
    }
    let (count, id) = (&mut CopyCounter::default(), file(1).id());
    (0..=copy_counter::MAX_COUNTED).for_each(|peer| count.push(id, peer_id(peer)));
    assert_eq!(iter::from_fn(|| count.ask(Instant::EPOCH)).count(), copy_counter::MAX_COUNTED);
    (0..=copy_counter::MAX_COUNTED).for_each(|peer| count.record(id, peer_id(peer), true));
    assert_eq!(count.providers(id).count(), copy_counter::MAX_COUNTED);
}
