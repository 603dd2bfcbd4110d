//! The penalty counter and its two thresholds.

use super::*;

fn forge(s: &mut Script, times: u64) {
    (0..times).for_each(|n| s.relay(0, &forged(signed(1000 + n))));
}

#[test]
fn a_penalty_decays_and_survives_reconnecting() {
    let mut s = joined(Config::default(), 1);
    forge(&mut s, 1);
    s.disconnect(0);
    s.wait(5 * SECOND);
    s.join(0);
    assert_eq!(s.penalty(0), 15);
    s.disconnect(0);
    s.wait(16 * SECOND);
    assert_eq!(s.node.memory(), Memory::default());
}

#[test]
fn from_30_points_a_peer_is_kept_out_of_the_mesh() {
    let mut s = joined(Config::default(), 2);
    forge(&mut s, 2);
    s.wait(SECOND);
    assert_eq!((s.pruned(60), s.mesh()), (vec![0], vec![1]));
    for (pause, topic, points, members) in [(9, "a", 30, 0), (1, "b", 29, 1)] {
        s.wait(pause * SECOND);
        s.node.subscribe(s.now, topic).unwrap();
        s.send(0, rpc().subscription(topic.as_bytes(), true).graft(topic.as_bytes()));
        assert_eq!((s.penalty(0), s.node.mesh(topic).count()), (points, members));
    }
}

#[test]
fn from_100_points_a_peer_costs_no_verification_and_gets_nothing() {
    let mut s = joined(Config::default(), 2);
    forge(&mut s, 20);
    assert_eq!((s.penalty(0), s.node.stats().verifications), (100, 5));
    s.relay(1, &signed(1));
    s.send(0, rpc().message(&signed(2)).iwant([id(1)]).ihave(NEWS, [id(3)]));
    assert_eq!((s.publish(4, 8), s.take(0), s.delivered()), (Ok(1), vec![], vec![1]));
    assert!(s.node.diagnose(TOPIC).contains(&Reason::Ignored { peer: peer_id(0) }));
    s.wait(SECOND);
    s.relay(0, &signed(2));
    assert_eq!(s.delivered(), [2]);
}

#[test]
fn the_penalties_of_at_most_4096_departed_peers_are_kept() {
    let mut s = joined(Config::default(), 0);
    for n in 1..=4100 {
        s.connect_as(0, septa_core::testing::swarm::peer_id(n), Role::Listener, &MESHSUB_1_2);
        s.relay(0, &sized(1, 50));
        s.disconnect(0);
        assert_eq!(s.node.memory().penalties, n.min(4096));
    }
}

/// All scripted peers have one address, so this also shows that there is no rule for colocation.
#[test]
fn silent_mesh_peers_are_replaced_only_where_a_rate_is_expected() {
    for expected_interval in [None, Some(SECOND / 10)] {
        let mut s = joined(unsigned(), 20);
        s.subscribe_with(TopicConfig { expected_interval, ..TopicConfig::default() });
        for n in 0..100 {
            s.send(0, rpc().message(&sized(2 * n, 50)));
            s.send(19, rpc().message(&sized(2 * n + 1, 50)));
            s.wait(SECOND / 10);
        }
        let has_acted = [s.node.stats().penalties > 0, !s.mesh().contains(&1), s.mesh().contains(&19)];
        assert_eq!(has_acted, [expected_interval.is_some(); 3]);
        assert_eq!((s.mesh()[0], s.penalty(0), s.penalty(19)), (0, 0, 0));
    }
}
