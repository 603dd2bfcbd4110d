//! The table.

use super::*;

/// Peers in one bucket of peer 0.
fn in_bucket(bucket: u32, count: usize) -> Vec<usize> {
    (1..).filter(|peer| Key::from(peer_id(0)).distance(&peer_id(*peer)).bucket() == bucket).take(count).collect()
}

#[test]
fn only_a_peer_that_answers_and_listens_enters() {
    let s = &mut Scene::knowing(&[]);
    (1..=4).for_each(|peer| s.connect(contact(peer)));
    s.node.handle_connected(s.now, &Arrival::new(peer_id(5), Role::Listener, addr([10, 0, 0, 6]), [0; 32], None));
    s.node.handle_connected(s.now, &arrival(6, Role::Listener, 1));
    s.ask(2, Kind::FindNode, b"k");
    s.run(HOUR, |peer, _| match peer {
        2 => None,
        3 => Some(Err(Failure::Unsupported)),
        4 => Some(Ok("garbage".into())),
        _ => naming(&[7], &[]),
    });
    assert_eq!(s.table(), [1, 6]);
}

#[test]
fn a_full_bucket_takes_a_newcomer_only_after_a_failed_dial() {
    let peers = in_bucket(0, 21);
    let s = &mut Scene::knowing(&peers);
    for (failure, expected) in [(Failure::Reset, 0..20), (Failure::Disconnected, 0..20), (Failure::Unreachable, 1..21)]
    {
        s.find(Target::Closest(peer_id(peers[0]).into()), 1);
        s.run(SECOND, |peer, _| if peer == peers[0] { Some(Err(failure)) } else { naming(&peers[20..], &[]) });
        s.ask(peers[20], Kind::Ping, b"");
        s.run(SECOND, nothing);
        assert_eq!(s.table(), peers[expected], "{failure}");
    }
}

#[test]
fn a_public_group_has_two_places_in_a_bucket_and_three_in_the_table() {
    for ([a, b], expected) in [([198, 51], [2, 3]), ([10, 1], [3, 6])] {
        let s = &mut Scene::knowing(&[]);
        s.node.limit_ip_groups(true);
        let sizes = [0, 1].map(|bucket| {
            in_bucket(bucket, 3).into_iter().for_each(|peer| s.connect(at(peer, [a, b, peer as u8, 1])));
            s.run(SECOND, nothing);
            s.table().len()
        });
        assert_eq!(sizes, expected);
    }
}

#[test]
fn silent_strangers_hold_32_requests() {
    let s = &mut Scene::knowing(&[]);
    (1..=33).for_each(|peer| s.connect(contact(peer)));
    assert_eq!([9, 2].map(|seconds| s.run(seconds * SECOND, |_, _| None)), [32, 1]);
}

#[test]
fn a_node_joins_although_its_first_request_is_reset() {
    let s = &mut Scene::knowing(&[]);
    s.refreshes = true;
    s.connect(contact(1));
    s.run(SECOND, |_, _| Some(Err(Failure::Reset)));
    s.run(10 * SECOND, nothing);
    assert_eq!(s.table(), [1]);
}

#[test]
fn a_node_joins_soon_after_a_stall_of_its_first_server() {
    for response in [None, Some(Err(Failure::Reset))] {
        let s = &mut Scene::knowing(&[]);
        s.refreshes = true;
        s.connect(contact(1));
        s.run(25 * SECOND, |_, _| response.clone());
        s.run(25 * SECOND, nothing);
        assert_eq!(s.table(), [1]);
    }
}

#[test]
fn a_node_joins_again_after_a_stall_of_its_last_server() {
    let s = &mut Scene::knowing(&[]);
    s.refreshes = true;
    s.connect(contact(1));
    s.run(60 * SECOND, nothing);

    s.find(Target::Providers(key()), 1);
    s.run(25 * SECOND, |_, _| None);
    assert!(s.table().is_empty());
    s.run(25 * SECOND, nothing);
    assert_eq!(s.table(), [1]);
}

#[test]
fn a_server_that_always_fails_is_asked_ever_more_rarely() {
    let s = &mut Scene::knowing(&[]);
    s.refreshes = true;
    s.connect(contact(1));
    let reset = |_, _| Some(Err(Failure::Reset));
    assert!((10..20).contains(&s.run(HOUR, reset)));
    assert_eq!(s.run(HOUR, reset), 6);
}

#[test]
fn a_refresh_every_ten_minutes_replaces_dead_peers() {
    let s = &mut Scene::knowing(&[]);
    s.refreshes = true;
    s.connect(contact(1));
    s.run(10 * SECOND, |_, _| naming(&[2], &[]));
    assert_eq!((s.run(580 * SECOND, nothing), s.table()), (0, [1, 2].into()));
    s.run(20 * SECOND, |peer, _| if peer == 1 { None } else { naming(&[3], &[]) });
    s.run(10 * SECOND, nothing);
    assert_eq!(s.table(), [2, 3]);
}
