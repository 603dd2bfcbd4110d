//! The message-level harness.

use alloc::{vec, vec::Vec};
use core::{assert_matches, time::Duration};

use super::world::{SECOND, message, probes};
use crate::{
    machine::{Failure, Limits, Protocol, Question, Wish},
    testing::{
        hosts::addr,
        identity,
        machines::{Courier, Messages, PROBE, Questions, Receipt, Seen},
        swarm::{Condition, Swarm, peer_id},
    },
};

const LATENCY: Duration = Duration::from_millis(20);

fn events<M: Protocol>(swarm: &mut Swarm<M>, node: usize) -> Vec<M::Event> {
    core::iter::from_fn(|| swarm.machine_mut(node).poll_event()).collect()
}

fn request(to: usize, body: &'static str) -> Question {
    Question { id: 0, to: peer_id(to), body: body.into(), timeout: 2 * SECOND }
}

#[test]
fn a_courier_dials_and_times_out() {
    let swarm = &mut Swarm::new((0..3).map(|_| Courier::default()), LATENCY);
    swarm.set_online(2, false);
    for to in [1, 1, 1, 1, 2, 1] {
        let now = swarm.now();
        swarm.machine_mut(0).send(now, peer_id(to), addr(to), "x".into()).unwrap();
        swarm.run(Courier::TIMEOUT);
        let receipt = events(swarm, 0);
        assert_matches!(receipt[..], [Receipt::Delivered(1..=4) | Receipt::Unreachable(5) | Receipt::TimedOut(6)]);
    }
}

#[test]
fn a_full_machine_holds_the_sender_at_one_window() {
    let swarm = &mut Swarm::new(probes::<Messages>(2, Limits::default()), LATENCY);
    swarm.connect(0, 1);
    swarm.machine_mut(1).form.set_full(true);
    (0..10).for_each(|number| swarm.machine_mut(0).form.broadcast(vec![number; 65_536]));
    swarm.run(SECOND);
    assert_eq!((swarm.delivered(), swarm.machines()[0].form.queued()), (0, 6));
    swarm.machine_mut(1).form.set_full(false);
    swarm.run(SECOND);
    assert!(events(swarm, 1).into_iter().skip(1).eq((0..10).map(|number| message(vec![number; 65_536]))));
}

#[test]
fn a_cut_loses_messages_in_transit_and_a_kept_peer_returns() {
    let swarm = &mut Swarm::new(probes::<Messages>(2, Limits::default()), LATENCY);
    swarm.machine_mut(0).wishes.push_back(Wish::Keep(peer_id(1)));
    swarm.run(SECOND);
    swarm.machine_mut(0).form.broadcast("lost");
    swarm.run(LATENCY / 2);
    swarm.disconnect(0, 1);
    swarm.connect(0, 1);
    for is_online in [true, false, true] {
        swarm.set_online(1, is_online);
        swarm.run(5 * SECOND);
    }
    let visit = [Seen::Peer(peer_id(0), PROBE), Seen::Gone(peer_id(0))];
    assert_eq!(events(swarm, 1), Vec::from_iter(visit.into_iter().cycle().take(5)));
}

#[test]
fn silent_faults_hold_messages_back_and_only_a_crash_loses_them() {
    let swarm = &mut Swarm::new(probes::<Messages>(5, Limits::default()), LATENCY);
    for node in 1..5 {
        swarm.connect(0, node);
        swarm.machine_mut(node).form.broadcast(if node == 1 { "late" } else { "last" });
    }
    swarm.run(LATENCY / 2);
    assert_eq!(events(swarm, 0).len(), 4);
    swarm.cut(1, 0);
    swarm.set_condition(2, Condition::Paused);
    swarm.set_condition(3, Condition::Killed);
    swarm.set_condition(4, Condition::Crashed);
    swarm.machine_mut(0).form.broadcast("x");
    swarm.run(SECOND);
    assert_eq!(events(swarm, 0), [message("last"), message("last"), Seen::Gone(peer_id(3))]);
    assert_eq!([1, 2].map(|node| events(swarm, node).contains(&message("x"))), [true, false]);
    swarm.heal();
    swarm.set_condition(2, Condition::Running);
    swarm.run(60 * SECOND);
    assert_eq!(events(swarm, 0), [message("late"), Seen::Gone(peer_id(4))]);
    assert_eq!(events(swarm, 2), [message("x")]);
}

#[test]
#[cfg_attr(debug_assertions, ignore = "slow")]
fn ten_thousand_nodes_ask_and_answer() {
    let mut swarm = Swarm::of_exchanges(probes::<Questions>(10_000, Limits::default()), LATENCY);
    (0..10_000).for_each(|node| swarm.machine_mut(node).form.unasked.push_back(request((node * 7 + 1) % 10_000, "x")));
    swarm.run(SECOND);
    assert!(swarm.machines().iter().all(|probe| probe.seen == [message("x"), Seen::Answer(0, Ok("x".into()))]));
}

#[test]
fn requests_fail_as_they_do_on_hosts() {
    let swarm =
        &mut Swarm::of_exchanges(probes::<Questions>(4, Limits { max_outbound: 1, ..Limits::default() }), LATENCY);
    swarm.machine_mut(2).protocols = Some(Vec::new());
    swarm.machine_mut(3).form.replies = true;
    let requests = [(3, "?"), (9, "x"), (2, "x"), (1, ""), (1, "?"), (1, "?")];
    swarm.machine_mut(0).form.unasked.extend(requests.map(|(to, body)| request(to, body)));
    swarm.run(3 * SECOND);
    swarm.disconnect(1, 0);
    let failures =
        [Failure::Unreachable, Failure::Unsupported, Failure::Closed, Failure::TimedOut, Failure::Disconnected];
    let outcomes = [Ok("?".into())].into_iter().chain(failures.map(Err));
    assert_eq!(events(swarm, 0), Vec::from_iter(outcomes.map(|outcome| Seen::Answer(0, outcome))));
    assert!(swarm.machines()[1].form.deferred.is_empty());
}

#[test]
fn other_failed_dials_do_not_add_redials_of_a_kept_peer() {
    let swarm = &mut Swarm::new(probes::<Messages>(2, Limits::default()), LATENCY);
    swarm.set_online(1, false);
    for wish in [Wish::Keep, Wish::Connect] {
        swarm.machine_mut(0).wishes.push_back(wish(peer_id(1)));
        swarm.run(SECOND * 6 / 10);
    }
    // The next redial begins at 2.08 s. One that followed the `Connect` would begin at 1.64 s.
    swarm.set_online(1, true);
    for connected in [0, 1] {
        swarm.run(SECOND * 6 / 10);
        assert_eq!(swarm.machines()[0].connected.len(), connected);
    }
}

#[test]
fn each_link_has_its_own_latency() {
    let swarm = Swarm::new(probes::<Messages>(3, Limits::default()), LATENCY);
    let mut swarm = swarm.with_latencies(|_, to| SECOND * to as u32);
    (1..3).for_each(|node| swarm.connect(0, node));
    swarm.machine_mut(0).form.broadcast("x");
    for delivered in [0, 1, 1, 2] {
        swarm.run(SECOND / 2);
        assert_eq!(swarm.delivered(), delivered);
    }
}

#[test]
fn peers_take_turns_on_a_slow_uplink_and_the_rest_stays_in_the_machine() {
    let swarm = Swarm::new(probes::<Messages>(3, Limits::default()), LATENCY);
    let swarm = &mut swarm.with_upload(50_000.try_into().unwrap());
    (1..3).for_each(|node| swarm.connect(0, node));
    (0..10).for_each(|number| swarm.machine_mut(0).form.broadcast(vec![number; 49_999]));
    swarm.run(4 * SECOND + LATENCY);
    assert_eq!([1, 2].map(|node| swarm.machines()[node].seen.len() - 1), [3, 1]);
    swarm.run(6 * SECOND);
    assert_eq!((swarm.delivered(), swarm.machines()[0].form.queued()), (10, 8));
    assert_eq!([1, 2].map(|node| events(swarm, node).len() - 1), [6, 4]);
    swarm.run(10 * SECOND);
    assert_eq!(swarm.delivered(), 20);
}

#[test]
fn a_restarted_node_keeps_its_peer_id_and_forgets_its_commands() {
    let ids = [0, 1, 2].map(|number| identity(number).peer_id());
    let swarm = &mut Swarm::new(probes::<Messages>(3, Limits::default()), LATENCY).with_peer_ids(ids);
    (0..2).for_each(|node| swarm.machine_mut(node).wishes.push_back(Wish::Keep(ids[node + 1])));
    swarm.run(SECOND);
    assert_eq!(swarm.restart(1, Default::default()).seen.len(), 4);
    swarm.run(2 * SECOND);
    assert!(swarm.neighbours(1).eq([0]));
    assert_eq!(events(swarm, 0), [Seen::Peer(ids[1], PROBE), Seen::Gone(ids[1]), Seen::Peer(ids[1], PROBE)]);
}

#[test]
fn long_responses_share_an_uplink_and_short_ones_pass_them() {
    let swarm = &mut Swarm::of_exchanges(probes::<Questions>(3, Limits::default()), LATENCY)
        .with_upload(1_000_000.try_into().unwrap())
        .with_sizes(|message| if message == b"long" { 250_000 } else { 1 });
    swarm.machine_mut(1).form.unasked.extend(vec![request(0, "long"); 5]);
    swarm.run(SECOND / 10);
    swarm.machine_mut(2).form.unasked.extend([request(0, "long"), request(0, "short")]);
    swarm.run(SECOND / 10);
    assert_eq!([1, 2].map(|node| events(swarm, node).len()), [0, 1]);
    swarm.run(SECOND * 3 / 4);
    assert_eq!([1, 2].map(|node| events(swarm, node).len()), [2, 1]);
    assert_eq!(swarm.machines()[0].form.sent, 4);
    swarm.disconnect(0, 1);
    assert_eq!(swarm.machines()[0].form.sent, 7);
}
