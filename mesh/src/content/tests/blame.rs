//! Peers that lie.

use blake3::hazmat::{Mode, merge_subtrees_non_root};

use super::*;

fn corrupt(list: &HashList, part: Part) -> Option<Response> {
    if matches!(part, Part::Piece(_)) { response(&header(list, Status::Data), b"wrong") } else { honest(list, part) }
}

#[test]
fn a_list_of_parents_costs_no_honest_provider() {
    let list = file(8);
    let parents = list.top().chunks(2).map(|pair| merge_subtrees_non_root(&pair[0], &pair[1], Mode::Hash)).collect();
    let half = HashList::new(Kind::File, file(4).layout(), parents).unwrap();
    assert_eq!(half.id(), list.id());
    for liar_answers in [true, false] {
        let rig = &mut Rig::fetching(1, &list);
        rig.deliver(&half, 2);
        assert_eq!(rig.ask(0, query(&list, Part::Top)).unwrap().layout, None, "an unproven size is passed on");
        rig.connect(1);
        rig.settle(
            |peer, part| if peer == 1 { honest(&list, part) } else { corrupt(&half, part).filter(|_| liar_answers) },
        );
        assert_eq!(rig.results(), [Event::Fetched(list.clone())]);
    }
}

#[test]
fn wrong_hashes_or_bytes_exclude_their_sender() {
    let list = file(4100);
    for forged in [Part::Top, Part::Hashes(1), Part::Piece(4099), Part::Hashes(0), Part::Piece(17)] {
        let rig = &mut Rig::fetching(1, &list);
        rig.settle(|_, part| {
            let mut bytes = honest(&list, part)?.unwrap().to_vec();
            *bytes.last_mut()? ^= u8::from(part == forged);
            Some(Ok(bytes.into()))
        });
        assert!(rig.asked_pieces().iter().all(|piece| Part::Hashes(piece / 4096) != forged), "wrong hashes are used");
        rig.machine.handle_disconnected(rig.now, &peer_id(0));
        rig.connect(0);
        rig.run(12 * SECOND, |_, part| panic!("{part:?} is asked after a wrong {forged:?}"));
        assert_eq!(rig.results(), [Event::Failed(list.id(), FetchError::Corrupt(peer_id(0)))]);
    }
}

#[test]
fn the_third_forgery_in_an_hour_is_reported() {
    let (list, rig) = (file(20), &mut Rig::new(1));
    for (minutes, is_reported) in [(0, false), (30, false), (30, false), (29, true)] {
        rig.now = rig.now.saturating_add(minutes * 60 * SECOND);
        rig.fetch(&list, Request::default());
        rig.deliver(&list, 3);
        rig.settle(|_, part| corrupt(&list, part));
        rig.machine.remove(&list.id());
        assert_eq!(rig.commands(), Vec::from_iter(is_reported.then_some(Wish::ReportForgery(peer_id(0)))));
    }
}

#[test]
fn the_oldest_forgery_leaves_a_full_table() {
    for (others, is_reported) in [(neighbours::MAX_STRIKES - 3, true), (neighbours::MAX_STRIKES - 2, false)] {
        let table = &mut Neighbours::default();
        assert!(![0, 0].into_iter().chain(1..=others).any(|peer| table.strike(Instant::EPOCH, peer_id(peer))));
        assert_eq!(table.strike(Instant::EPOCH, peer_id(0)), is_reported);
    }
}

#[test]
fn ever_new_sizes_fill_no_memory() {
    let (list, mut size) = (file(2), crate::hash::MAX_SIZE);
    let rig = &mut Rig::fetching(1, &list);
    rig.run(8 * SECOND, |_, part| {
        size -= 1;
        let layout = Layout::new(size).filter(|_| part != Part::Top);
        response(&Header { layout, ..header(&list, Status::NoData) }, &[])
    });
    assert!(rig.asked.len() > 10);
    assert_eq!(rig.machine.fetches[&list.id()].claims.len(), 1);
}
