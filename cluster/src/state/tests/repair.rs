use super::*;

const ALL: usize = usize::MAX;

#[test]
fn equal_states_cost_one_message_a_round_and_a_lost_write_costs_its_leaf() {
    let mut net = linked(2);
    net.fill(0, 2560);
    net.settle();
    assert_eq!(net.round(), 2);
    net.set(0, "lost", b"v").unwrap();
    net.take_all(0, 1);
    assert!(net.round() < 50);
    assert!(net.all_have("lost", Some("v")));
}

#[test]
fn a_newcomer_gets_the_map_once_and_wipes_nothing() {
    let mut net = apart(5);
    (1..4).for_each(|member| net.link(0, member));
    net.fill(0, 1000);
    net.settle();
    assert!(net.heal() < 1100);
    assert!(net.agree() && net.states[4].stats().keys == 1000);
    assert!((0..4).all(|member| net.states[4].is_synced_with(Peer::new(member))));
}

#[test]
fn a_truncated_and_reordered_response_is_completed_in_the_next_round() {
    let mut net = apart(2);
    net.fill(0, 100);
    net.link(0, 1);
    net.carry(0, 1, ALL);
    net.carry(1, 0, ALL);
    net.take_all(0, 1)[..50].iter().rev().for_each(|message| net.deliver(0, 1, message));
    net.settle();
    assert!(!net.agree() && !net.states[1].is_synced_with(Peer::new(0)));
    net.round();
    assert!(net.agree() && net.states[1].is_synced_with(Peer::new(0)));
}

#[test]
fn a_write_crosses_a_missing_link_through_a_third() {
    let mut net = linked(3);
    net.cut(0, 2);
    net.set(0, "k", b"v").unwrap();
    net.settle();
    net.round();
    assert!(net.all_have("k", Some("v")));
}

#[test]
fn a_peer_that_never_answers_delays_the_next_until_it_is_gone_or_the_round_ends() {
    for is_gone in [false, true] {
        let mut net = apart(3);
        for peer in [1, 2] {
            net.fill(peer, 1);
            net.link(0, peer);
            net.carry(peer, 0, ALL);
        }
        if is_gone {
            net.cut(0, 1);
        } else {
            net.advance(Config::default().compare_interval);
        }
        net.carry(0, 2, ALL);
        net.carry(2, 0, ALL);
        assert!(net.states[0].get("2/0").is_some());
    }
}

#[test]
fn a_response_that_takes_many_rounds_ends() {
    let mut net = apart(2);
    net.fill(0, 1000);
    net.fill(1, 20_000);
    net.link(0, 1);
    for _ in 0..15 {
        net.advance(Config::default().compare_interval);
        net.carry(0, 1, 100);
        net.carry(1, 0, 100);
    }
    assert!(net.states[1].is_synced_with(Peer::new(0)));
}

#[test]
fn a_leaver_is_confirmed_only_when_the_peer_has_everything() {
    for keys in [0, 20] {
        let mut net = linked(2);
        net.fill(0, keys);
        net.take_all(0, 1);
        net.states[0].leave();
        let is_confirmed = (0..30).any(|_| {
            net.carry(0, 1, 1);
            net.carry(1, 0, 1);
            net.states[0].is_confirmed_by(Peer::new(1))
        });
        assert!(is_confirmed && net.agree());
        net.set(0, "late", b"v").unwrap();
        assert!(!net.states[0].is_confirmed_by(Peer::new(1)));
    }
}

#[test]
fn all_can_leave_at_once() {
    let mut net = linked(2);
    net.states.iter_mut().for_each(State::leave);
    net.settle();
    assert!(net.states[0].is_confirmed_by(Peer::new(1)) && net.states[1].is_confirmed_by(Peer::new(0)));
}
