//! Who gets content, and from whom.

use futures_util::future::{join, try_join_all};
use septa_driver::{
    dht::{Config, Dht, Mode},
    mesh::{Group, Key},
};
use septa_sim::plan::{Fault, PathFault, Timed};

use super::*;

#[test]
fn pieces_are_passed_on_during_a_fetch_and_each_run_is_the_same() {
    let run = || {
        let row = Row::slow(3);
        let [alice, bob, carol] = [0, 1, 2].map(|node| row.without_store(node));
        row.nodes[2].ban(row.nodes[0].peer_id(), None).unwrap();
        let [_, source] = row.samples(40);
        let (id, mut early) = (row.run(alice.add(&source)).unwrap(), 0);
        let last = carol.fetch(id).progress(|now| early = if bob.has(id) { early } else { now.done });
        let (first, last) = row.run(join(bob.fetch(id).save(row.at("first")), last.save(row.at("to/copy"))));
        assert_eq!(first.unwrap(), last.unwrap());
        assert!(early > 5 * PIECE, "{early}");
        row.take_copy(&source);
        row.run(bob.copies(id, 2)).unwrap();
        assert!(row.run_for(5 * SECOND, bob.copies(id, 3)).is_none());
        row.simulation.trace()
    };
    assert_eq!(run(), run());
}

#[test]
fn a_closed_group_serves_only_its_members() {
    let row = Row::new(2);
    let closed = |node, key| row.open(node, |builder| builder.group(Group::new("us", Key::from_bytes([key; 32]))));
    let alice = closed(0, 1);
    let id = row.run(alice.add_bytes("secret")).unwrap();
    for key in [None, Some(2), Some(1)] {
        let bob = key.map_or_else(|| row.without_store(1), |key| closed(1, key));
        let result = row.run(bob.fetch(id).from(row.nodes[0].peer_id()).bytes());
        assert_eq!(result.is_ok(), key == Some(1), "{result:?}");
        row.run(bob.shutdown());
        row.simulation.reset_connections();
        row.simulation.run_for(SECOND).unwrap();
    }
}

#[test]
fn the_dht_finds_a_provider_that_is_no_neighbour() {
    let row = Row::new(3);
    let [alice, carol] = [0, 2].map(|node| row.without_store(node));
    // Clients are in no routing table, so Alice and Carol do not meet by the DHT's own queries.
    let dhts = [(0, Mode::Client), (1, Mode::Server), (2, Mode::Client)].map(|(node, mode)| {
        Dht::with_config(&row.nodes[node], Config { mode, ..Config::new("test").unwrap() }).unwrap()
    });
    alice.use_dht(&dhts[0]);
    let id = row.run(alice.add(row.write("file", 9))).unwrap();
    row.simulation.run_for(30 * SECOND).unwrap();
    assert_fails!(row.run(carol.fetch(id).save(row.at("to/copy"))), ContentError::Fetch(_));
    assert!(row.names("to").is_empty());
    carol.use_dht(&dhts[2]);
    row.run(carol.fetch(id).save(row.at("to/copy"))).unwrap();
}

#[test]
fn fetches_beyond_the_limit_wait_and_sizes_are_bounded() {
    let row = Row::new(2);
    let [alice, bob] = [0, 1].map(|node| row.without_store(node));
    let contents: Vec<_> = (1..=200).map(|byte| vec![byte; 10]).collect();
    let ids = row.run(try_join_all(contents.iter().map(|bytes| alice.add_bytes(bytes.clone())))).unwrap();
    for files in [&alice, &bob] {
        assert_fails!(
            row.run(files.fetch(ids[0]).max_size(9).bytes()),
            ContentError::Fetch(FetchError::TooLarge { .. })
        );
    }
    assert_eq!(row.run(try_join_all(ids.iter().map(|&id| bob.fetch(id).max_size(10).bytes()))).unwrap(), contents);
    let large = fs::File::create(row.at("large")).unwrap();
    large.set_len((64 << 20) + 1).unwrap();
    let id = row.run(alice.add(row.at("large"))).unwrap();
    assert_fails!(row.run(bob.fetch(id).bytes()), ContentError::Fetch(FetchError::TooLarge { max: 0x400_0000, .. }));
}

#[test]
fn a_fetch_outlasts_its_timeouts_while_bytes_flow() {
    // A piece takes more than two minutes.
    let link = LinkOptions { bandwidth: Some(2000), write_cut: septa_sim::Cut::Fixed(1400), ..LinkOptions::default() };
    let row = Row::with_link(2, link);
    let [alice, bob] = [0, 1].map(|node| row.without_store(node));
    let connection = row.nodes[1].connection(&row.nodes[0].peer_id()).unwrap();

    let id = row.run(alice.add_bytes(pattern(3 * PIECE_SIZE))).unwrap();
    assert_eq!(row.run(bob.fetch(id).bytes()).unwrap().len(), 3 * PIECE_SIZE);
    assert_eq!(connection.closed().now_or_never(), None);
    assert!(connection.stats().bytes_received < 3 * PIECE + PIECE / 4, "a piece was sent again");
}

#[test]
fn a_fetch_continues_within_10_seconds_after_its_path_has_died() {
    let row = Row::slow(2);
    let [alice, bob] = [0, 1].map(|node| row.without_store(node));
    let id = row.run(alice.add_bytes(pattern(14 * PIECE_SIZE))).unwrap();
    let mut fetch = Box::pin(bob.fetch(id).bytes());
    assert!(row.run_for(SECOND, &mut fetch).is_none());

    let fault = Fault::Path { host: 2.try_into().unwrap(), how: PathFault::RouterRestart };
    row.simulation.play(&[Timed { at: Duration::ZERO, length: SECOND, fault }]).unwrap();
    assert!(row.run_for(2 * SECOND, &mut fetch).is_none());
    row.run_for(8 * SECOND, fetch).unwrap().unwrap();
}
