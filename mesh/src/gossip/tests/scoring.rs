//! Peer scoring: each term, each threshold, and the limits of its tables.

use core::assert_matches;

use septa_core::{machine::Arrival, testing::swarm};

use super::*;

/// Nothing decays before this.
const INTERVAL: Duration = Duration::from_secs(100);

/// A topic on which no term counts.
fn neutral() -> TopicScoring {
    TopicScoring {
        topic_weight: 1.0,
        time_in_mesh_weight: 0.0,
        first_message_deliveries_weight: 0.0,
        mesh_message_deliveries_weight: 0.0,
        mesh_failure_penalty_weight: 0.0,
        invalid_message_deliveries_weight: 0.0,
        ..TopicScoring::default()
    }
}

fn strict() -> TopicScoring {
    TopicScoring { invalid_message_deliveries_weight: -1.0, invalid_message_deliveries_decay: 0.5, ..neutral() }
}

fn scoring(topic: TopicScoring) -> Scoring {
    Scoring {
        topics: [(TOPIC.into(), topic)].into(),
        app_specific_weight: 1.0,
        ip_colocation_factor_weight: 0.0,
        decay_interval: INTERVAL,
        ..Scoring::default()
    }
}

fn scored(config: Config, scoring: Scoring, peers: u8) -> Script {
    joined_with(config, peers, |node| node.with_scoring(scoring).unwrap())
}

impl Script {
    fn score(&self, peer: u8) -> f64 {
        self.node.score(&peer_id(peer)).unwrap()
    }

    pub(super) fn set_score(&mut self, peer: u8, score: f64) {
        self.run(|node, now| node.set_application_score(now, &peer_id(peer), score)).unwrap();
    }

    fn set_scoring(&mut self, topic: TopicScoring) {
        self.run(|node, now| node.set_topic_scoring(now, TOPIC, topic)).unwrap();
    }

    fn judge_last(&mut self, verdict: Verdict) {
        let Some(Event::Validate { ticket, .. }) = self.events.pop() else { panic!("no message waits") };
        assert!(self.run(|node, now| node.judge(now, ticket, verdict)));
    }
}

#[test]
fn time_in_the_mesh_counts_up_to_its_cap_even_if_the_parameters_come_later() {
    let mut s = scored(Config::default(), Scoring { topics: [].into(), ..scoring(neutral()) }, 6);
    let topic = TopicScoring { time_in_mesh_quantum: SECOND, time_in_mesh_cap: 150.0, ..neutral() };
    s.set_scoring(TopicScoring { time_in_mesh_weight: 2.0, ..topic });
    s.wait(INTERVAL);
    assert_eq!([s.score(0), s.score(5)], [190.0, 0.0]);
    s.wait(INTERVAL);
    s.send(1, rpc().prune(NEWS, 60));
    assert_eq!([s.score(0), s.score(1)], [300.0, 0.0]);
}

#[test]
fn first_deliveries_are_capped_and_decay_and_follow_new_parameters() {
    let topic = TopicScoring { first_message_deliveries_weight: 1.0, first_message_deliveries_cap: 4.0, ..neutral() };
    let mut s = scored(unsigned(), Scoring { topic_score_cap: 30.0, ..scoring(topic) }, 2);
    for number in 0..6 {
        s.relay(0, &sized(number, 50));
        s.relay(1, &sized(number, 50));
    }
    assert_eq!([s.score(0), s.score(1)], [4.0, 0.0]);
    s.wait(INTERVAL);

    for (changed, score) in [
        (topic, 2.0),
        (TopicScoring { topic_weight: 100.0, ..topic }, 30.0),
        (TopicScoring { first_message_deliveries_cap: 1.0, ..topic }, 1.0),
        (TopicScoring { topic_weight: 0.0, ..topic }, 0.0),
        (topic, 0.0),
    ] {
        s.set_scoring(changed);
        assert_eq!(s.score(0), score, "{changed:?}");
    }
}

#[test]
fn a_mesh_peer_that_is_late_repeats_or_echoes_is_pruned_and_keeps_its_deficit() {
    let topic = TopicScoring {
        mesh_message_deliveries_weight: -1.0,
        mesh_message_deliveries_threshold: 2.0,
        mesh_failure_penalty_weight: -2.0,
        ..neutral()
    };
    let mut s = scored(unsigned(), scoring(topic), 5);
    s.subscribe_with(TopicConfig { validate: true, ..TopicConfig::default() });
    for number in 0..4 {
        let message = sized(number, 50);
        s.relay(0, &message);
        s.wait(SECOND / 2);
        s.relay(1, &message);
        s.judge_last(Verdict::Accept);
        s.wait(topic.mesh_message_deliveries_window);
        s.relay(2, &message);
        if number < 2 {
            s.send(3, rpc().message(&message).message(&message));
        }
        s.wait(TICK);
        s.relay(4, &message);
    }
    s.publish(9, 8).unwrap();
    s.relay(4, &wire::unsigned(NEWS, &payload(9, 8)));
    assert_eq!(s.score(4), 0.0, "the deficit counts before its activation");

    s.wait(INTERVAL);
    assert_eq!([0, 1, 2, 3, 4].map(|peer| s.score(peer)), [0.0, 0.0, 0.0, -2.0, -8.0]);
    assert_eq!(s.pruned(60), [3, 4]);
}

#[test]
fn a_rejected_message_counts_for_each_sender_even_if_it_has_left() {
    let mut s = scored(unsigned(), scoring(strict()), 4);
    s.subscribe_with(TopicConfig { validate: true, ..TopicConfig::default() });
    s.relay(3, &sized(1, 50));
    s.judge_last(Verdict::Ignore);

    s.relay(0, &sized(2, 50));
    s.relay(1, &sized(2, 50));
    s.disconnect(0);
    s.judge_last(Verdict::Reject);
    s.relay(2, &sized(2, 50));
    assert_eq!([0, 1, 2, 3].map(|peer| s.score(peer)), [-1.0, -1.0, -1.0, 0.0]);
}

#[test]
fn a_forger_is_stopped_by_its_score_or_else_by_its_penalty() {
    for (topic, score, penalty, verifications) in [(strict(), -81.0, 0, 9), (neutral(), 0.0, 100, 5)] {
        let mut s = scored(Config::default(), scoring(topic), 1);
        for seqno in 1..20 {
            s.relay(0, &forged(signed(seqno)));
        }
        assert_eq!((s.score(0), s.penalty(0), s.node.stats().verifications), (score, penalty, verifications));
    }
}

#[test]
fn peers_on_one_address_are_penalised_unless_it_is_exempt() {
    let circuit = format!("/ip4/192.0.2.1/tcp/1/p2p/{}/p2p-circuit", peer_id(9));
    for (pattern, factor) in [
        ("/ip4/192.0.2.1/tcp/#", 1.0),
        ("/ip6/2001:db8::#/tcp/1", 1.0),
        ("/ip4/192.0.2.#/tcp/1", 0.0),
        ("/ip4/10.1.2.3/tcp/#", 0.0),
        ("/ip4/127.0.0.1/tcp/#", 0.0),
        (&circuit, 0.0),
    ] {
        let scoring = Scoring {
            ip_colocation_factor_threshold: 2.0,
            ip_colocation_factor_whitelist: vec!["10.0.0.0/8".parse().unwrap()],
            ..Scoring::default()
        };
        let mut s = scored(Config::default(), scoring, 0);
        for peer in 1..=4 {
            let remote = pattern.replace('#', &format!("{peer}")).parse().unwrap();
            s.arrive(peer, &MESHSUB_1_2, &Arrival::new(peer_id(peer), Role::Listener, remote, [0; 32], None));
        }
        assert_eq!(s.score(1), -20.0 * factor, "{pattern}");
        s.disconnect(4);
        assert_eq!([s.score(1), s.score(4)], [-5.0 * factor, 0.0], "{pattern}");
    }
}

#[test]
fn an_early_graft_counts_twice_at_first_unless_it_can_have_crossed_the_prune() {
    let mut s = scored(Config::default(), scoring(neutral()), 1);
    s.send(0, rpc().prune(NEWS, 60));
    for (pause, score) in [(0, 0.0), (0, -40.0), (11, -90.0)] {
        s.wait(pause * SECOND);
        s.send(0, rpc().graft(NEWS));
        assert_eq!((s.score(0), s.penalty(0)), (score, 0));
    }
}

#[test]
fn a_promise_is_broken_only_if_no_peer_delivers_and_this_node_is_not_to_blame() {
    let mut s = scored(Config { max_seen: 1, ..Config::default() }, scoring(neutral()), 5);
    s.send(0, rpc().ihave(NEWS, ids(10..20)));
    s.send(1, rpc().ihave(NEWS, [id(1)]));
    s.send(2, rpc().ihave(NEWS, [id(2)]));
    s.send(3, rpc().ihave(NEWS, [b"a foreign id"]));
    s.send(4, rpc().ihave(NEWS, [id(4)]));
    s.relay(4, &forged(signed(4)));
    s.send(2, rpc().message(&signed(1)).message(&signed(2)));
    assert_eq!(s.losses(), [Loss::Invalid, Loss::SeenFull]);

    s.wait(3 * SECOND);
    assert_eq!(s.score(0), 0.0);
    s.wait(SECOND);
    assert_eq!([0, 1, 2, 3, 4].map(|peer| s.score(peer)), [-10.0, 0.0, 0.0, 0.0, -10.0]);
}

#[test]
fn at_most_32_promises_of_a_peer_are_followed_up() {
    let mut s = scored(Config::default(), scoring(neutral()), 1);
    for (count, id) in (1..).zip(ids(1..40)) {
        s.send(0, rpc().ihave(NEWS, [id]));
        assert_eq!(s.node.memory().promises, count.min(32));
    }
}

#[test]
fn each_threshold_takes_away_one_right() {
    for (score, rights) in [(0.0, 4), (-0.1, 3), (-10.0, 3), (-10.1, 2), (-50.0, 2), (-50.1, 1), (-80.0, 1), (-80.1, 0)]
    {
        let mut s = scored(Config::default(), scoring(neutral()), 2);
        s.set_score(0, score);
        s.wait(SECOND);
        assert_eq!(s.mesh().contains(&0), rights == 4, "mesh at {score}");

        s.relay(1, &signed(1));
        s.wait(SECOND);
        assert_eq!(!s.take(0).iter().all(|sent| matches!(sent, Sent::Prune(..))), rights >= 3, "offers at {score}");
        s.send(0, rpc().iwant([id(1)]).ihave(NEWS, [id(2)]));
        assert_eq!(s.take(0).len(), if rights >= 3 { 2 } else { 0 }, "gossip at {score}");
        assert_eq!(s.node.diagnose(TOPIC) == [Reason::LowScore { peer: peer_id(0) }], rights < 3);

        s.publish(3, 8).unwrap();
        assert_eq!(s.copies(0) == [3], rights >= 2, "publishing at {score}");
        s.relay(0, &signed(4));
        assert_eq!(s.delivered().contains(&4), rights >= 1, "receiving at {score}");
    }
}

#[test]
fn a_graft_is_refused_until_a_delivery_has_made_up_for_a_negative_score() {
    let mut s = scored(unsigned(), scoring(TopicScoring { first_message_deliveries_weight: 1.0, ..neutral() }), 7);
    s.set_score(5, -1.0);
    s.set_score(6, -1.0);
    s.send(5, rpc().graft(NEWS));
    s.send(6, rpc().message(&sized(1, 50)).graft(NEWS));
    assert_eq!((s.pruned(60), s.mesh()), (vec![5], vec![0, 1, 2, 3, 4, 6]));
}

#[test]
fn an_overfull_mesh_keeps_its_four_best_peers() {
    let mut s = scored(Config::default(), scoring(neutral()), 12);
    s.connect_as(12, peer_id(12), Role::Dialer, &MESHSUB_1_2);
    for peer in 0..=12 {
        s.set_score(peer, f64::from(12 - peer));
        s.send(peer, rpc().graft(NEWS));
    }
    s.wait(SECOND);
    assert_matches!(s.mesh()[..], [0, 1, 2, 3, _, 12], "{:?}", s.mesh());
}

#[test]
fn a_mesh_with_a_low_median_grafts_two_better_peers_a_minute() {
    for (median, expected) in [(19.0, 2), (20.0, 0)] {
        let mut s = scored(Config::default(), scoring(neutral()), 20);
        for peer in 2..20 {
            s.set_score(peer, if peer < 17 { median } else { 30.0 });
        }
        s.wait(60 * SECOND);
        let grafted = s.grafted();
        assert!(grafted.len() == expected && grafted.iter().all(|peer| *peer >= 17), "{grafted:?}");
    }
}

#[test]
fn penalties_are_retained_for_a_while_and_credit_is_not() {
    let topic = TopicScoring { first_message_deliveries_weight: 1.0, ..strict() };
    let mut s = scored(Config::default(), Scoring { retain_score: 2 * INTERVAL, ..scoring(topic) }, 3);
    s.send(0, rpc().message(&signed(1)).message(&forged(signed(2))).message(&forged(signed(3))));
    s.relay(1, &signed(4));
    s.set_score(2, 7.0);
    for peer in 0..3 {
        s.disconnect(peer);
    }
    s.wait(INTERVAL);
    s.join(0);
    assert_eq!(([0, 1, 2].map(|peer| s.score(peer)), s.mesh()), ([-4.0, 0.0, 7.0], vec![]));

    s.disconnect(0);
    s.wait(3 * INTERVAL);
    assert_eq!(([s.score(0), s.score(2)], s.node.memory().retained_scores), ([0.0, 7.0], 1));
}

#[test]
fn at_most_4096_scores_are_retained_and_the_smallest_go_first() {
    let mut s = scored(Config::default(), scoring(strict()), 0);
    s.set_score(1, -100.0);
    s.set_score(2, 100.0);
    for count in 3..=4100 {
        s.connect_as(0, swarm::peer_id(count), Role::Listener, &MESHSUB_1_2);
        s.relay(0, &sized(1, 50));
        s.disconnect(0);
        assert_eq!(s.node.memory().retained_scores, count.min(4096));
    }
    assert_eq!([s.score(1), s.score(2)], [-100.0, 100.0]);
}

#[test]
fn each_invalid_parameter_is_refused_by_its_name() {
    let assert_refused = |scoring, name: &str| {
        let error = node(Config::default(), OWN, 1).with_scoring(scoring).unwrap_err();
        assert!(format!("{error}").contains(&format!(": `{name}` must")), "{name}: {error}");
    };
    macro_rules! refused {
        ($type:ident, $wrap:expr, $values:expr => $($field:ident)*) => {$(
            for value in $values {
                assert_refused($wrap($type { $field: value, ..$type::default() }), stringify!($field));
            }
        )*};
    }

    refused!(Scoring, Scoring::from, [-1.0, f64::NAN] => topic_score_cap app_specific_weight accept_px_threshold
        ip_colocation_factor_threshold behaviour_penalty_threshold opportunistic_graft_threshold publish_threshold
        graylist_threshold);
    refused!(Scoring, Scoring::from, [1.0, f64::NAN] => ip_colocation_factor_weight behaviour_penalty_weight
        gossip_threshold behaviour_penalty_decay decay_to_zero);
    refused!(Scoring, Scoring::from, [Duration::ZERO] => decay_interval iwant_followup_time);
    refused!(Scoring, Scoring::from, [0] => opportunistic_graft_ticks);
    refused!(TopicScoring, scoring, [-1.0, f64::MAX, f64::NAN] => topic_weight time_in_mesh_weight
        first_message_deliveries_weight mesh_message_deliveries_threshold);
    refused!(TopicScoring, scoring, [1.0, f64::MIN, f64::NAN] => mesh_message_deliveries_weight
        mesh_failure_penalty_weight invalid_message_deliveries_weight);
    refused!(TopicScoring, scoring, [0.0, 1.0, f64::NAN] => first_message_deliveries_decay
        mesh_message_deliveries_decay mesh_failure_penalty_decay invalid_message_deliveries_decay);
    refused!(TopicScoring, scoring, [0.0, f64::NAN] => time_in_mesh_cap first_message_deliveries_cap
        mesh_message_deliveries_cap);
    refused!(TopicScoring, scoring, [Duration::ZERO] => time_in_mesh_quantum);
}

#[test]
fn commands_need_scoring_and_finite_numbers_but_no_parameters_for_unused_terms() {
    let mut s = joined(Config::default(), 1);
    assert_eq!(s.node.score(&peer_id(0)), None);
    assert!(s.node.set_topic_scoring(s.now, TOPIC, neutral()).is_err());
    assert!(s.node.set_application_score(s.now, &peer_id(0), 1.0).is_err());

    let zeros = TopicScoring {
        time_in_mesh_quantum: Duration::ZERO,
        mesh_message_deliveries_decay: 0.0,
        mesh_message_deliveries_cap: 0.0,
        ..neutral()
    };
    let mut s = scored(Config::default(), scoring(zeros), 1);
    assert!(s.node.set_application_score(s.now, &peer_id(0), f64::NAN).is_err());
    s.wait(INTERVAL);
    assert_eq!(s.score(0), 0.0);
}
