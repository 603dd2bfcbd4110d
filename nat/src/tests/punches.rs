//! Hole punching, at both ends of a circuit.

use alloc::{vec, vec::Vec};
use core::{assert_matches, net::SocketAddr, time::Duration};

use septa_core::{
    Role,
    machine::{DialogueId, Failure, Protocol, Wish},
    node::{Path, Punch, Scope},
    testing::swarm::peer_id,
};

use super::{HOUR, TICK, VIOLATION, addr, client, multi, node, only, secs};
use crate::{
    Config,
    dcutr::{DCUTR, wire::Message},
    testing::{
        harness::{Harness, State},
        remote::{HOME, OUTSIDE, PORT, Remote, public_addr, relay_addr},
    },
};

const FAR: usize = 2;
/// The time for which the addresses of a circuit without latency are dialed.
const WINDOW: Duration = millis(500);

const fn millis(millis: u64) -> Duration {
    Duration::from_millis(millis)
}

/// A node whose relay sees it at its NAT's address.
fn behind_nat(config: Config) -> Harness {
    let mut node = node(config);
    node.connect(&Remote::dialed(1).seeing(OUTSIDE));
    node
}

/// A node with a circuit, of which it is the listener or the dialer.
fn relayed(role: Role, scope: Scope) -> Harness {
    let mut node = behind_nat(Config::default());
    node.connect(&Remote { role, ..Remote::dialed(FAR) }.serving(DCUTR).relayed(scope));
    node
}

/// Answers the listener's CONNECT, and returns the addresses that it dials in that try.
fn try_with(node: &mut Harness, addrs: impl IntoIterator<Item = SocketAddr>) -> Vec<SocketAddr> {
    let stream = only(node.take_opened());
    node.send(stream, Message::Connect(addrs.into_iter().collect()).encode());
    let Wish::Punch(punch) = only(node.take_commands()) else { panic!("no punch") };
    node.pass(WINDOW);
    punch.addrs
}

/// Resets each try of the listener, as an older Septa does after the third. Returns their number.
fn reset_tries(node: &mut Harness) -> usize {
    let mut count = 0;
    while let Some(stream) = node.opened.pop() {
        node.fail(stream, Failure::Reset);
        count += 1;
    }
    count
}

fn punch(role: Role, window: Duration) -> Wish {
    Wish::Punch(Punch { peer: peer_id(FAR), addrs: vec![public_addr(FAR)], role, port: PORT, window })
}

fn sent(node: &Harness, stream: DialogueId) -> Message {
    Message::decode(node.last_sent(stream)).unwrap()
}

#[test]
fn the_listener_dials_half_a_round_trip_after_sync_and_for_four_of_them() {
    for (rtt, window) in [(100, 500), (200, 800), (2000, 5000)] {
        let mut node = relayed(Role::Listener, Scope::Global);
        let stream = only(node.take_opened());
        assert_eq!((&node.streams[&stream].protocol, sent(&node, stream)), (&DCUTR, Message::Connect(vec![OUTSIDE])));
        node.pass(millis(rtt));
        node.send(stream, Message::Connect(vec![public_addr(FAR)]).encode());
        assert_eq!((sent(&node, stream), node.state(stream)), (Message::Sync, State::Closed));
        node.pass(millis(rtt / 2) - TICK);
        assert_eq!(node.take_commands(), []);
        node.pass(TICK);
        assert_eq!(node.take_commands(), [punch(Role::Listener, millis(window))]);
        node.opened_after(millis(window));
    }
}

#[test]
fn the_dialer_expects_the_peer_from_connect_on_and_dials_at_sync() {
    let mut node = relayed(Role::Dialer, Scope::Global);
    assert_eq!(node.opened, []);
    let stream = node.ask(FAR, DCUTR, Message::Connect(vec![public_addr(FAR)]).encode());
    assert_eq!(sent(&node, stream), Message::Connect(vec![OUTSIDE]));
    node.pass(millis(200));
    assert_eq!(node.take_commands(), [punch(Role::Dialer, Duration::ZERO)]);
    node.send(stream, Message::Sync.encode());
    assert_eq!((node.take_commands(), node.state(stream)), (vec![punch(Role::Dialer, millis(800))], State::Closed));
}

#[test]
fn the_listener_tries_three_times_and_then_stays_relayed() {
    let mut node = relayed(Role::Listener, Scope::Global);
    (0..3).for_each(|_| assert_eq!(try_with(&mut node, [public_addr(FAR)]), [public_addr(FAR)]));
    node.pass(secs(14));
    assert_eq!((node.take_commands(), node.opened), (vec![Wish::StayRelayed(peer_id(FAR))], vec![]));
}

#[test]
fn the_listener_retries_with_backoff_and_no_further_addresses() {
    let mut node = relayed(Role::Listener, Scope::Global);
    try_with(&mut node, (2..10).map(public_addr));
    reset_tries(&mut node);
    assert_eq!(node.take_commands(), [Wish::StayRelayed(peer_id(FAR))]);

    for pause in [15, 30, 60, 120, 240, 480, 600, 600] {
        let stream = node.opened_after(secs(pause));
        node.send(stream, Message::Connect(vec![public_addr(10), public_addr(FAR)]).encode());
        assert_eq!(node.take_commands(), [punch(Role::Listener, WINDOW)]);
    }
    node.pass(100 * HOUR);
    assert_eq!(node.opened.len(), 250 - 8);
}

#[test]
fn the_dialer_takes_part_in_a_retry_only_after_half_of_its_pause() {
    let mut node = relayed(Role::Dialer, Scope::Global);
    for pause in [0, 0, 0, 15, 30, 60, 120, 240, 480, 600, 600] {
        if pause > 0 {
            node.pass(secs(pause) / 2 - TICK);
            let early = node.open(FAR, DCUTR);
            assert_eq!(node.state(early), State::Reset);
            node.pass(TICK);
        }
        let stream = node.ask(FAR, DCUTR, Message::Connect(vec![public_addr(FAR)]).encode());
        node.send(stream, Message::Sync.encode());
        assert_eq!(node.take_commands().last(), Some(&punch(Role::Dialer, WINDOW)));
    }
}

#[test]
fn either_end_dials_a_public_peer_again_unless_the_circuit_is_restricted() {
    for (role, is_restricted) in [(Role::Dialer, false), (Role::Listener, false), (Role::Listener, true)] {
        let mut far = Remote { role, ..Remote::dialed(FAR) }.relayed(Scope::Global);
        far.info.get_or_insert_default().listen_addrs = vec![multi(public_addr(FAR))];
        if let Path::Relayed(circuit) = &mut far.path {
            circuit.is_restricted = is_restricted;
        }
        let mut node = behind_nat(Config::default());
        node.connect(&far);
        reset_tries(&mut node);
        node.pass(secs(5));
        node.take_commands();

        node.pass(secs(60));
        let dial = Wish::Dial { addr: relay_addr(FAR), scope: Scope::Global };
        assert_eq!(node.take_commands(), vec![dial; if is_restricted { 0 } else { 2 }]);
        assert_eq!(node.opened, [], "the peer does not list the protocol");
    }
}

#[test]
fn the_retries_of_many_circuits_take_turns() {
    let mut node = behind_nat(Config::default());
    for peer in 10..30 {
        node.connect(&Remote::accepted(peer).serving(DCUTR).relayed(Scope::Global));
        assert_eq!(reset_tries(&mut node), 3);
    }

    node.pass(secs(13));
    let mut peers = Vec::new();
    for _ in 10..30 {
        let stream = node.opened_after(secs(2));
        peers.push(node.streams[&stream].peer);
    }
    peers.sort_unstable();
    assert_eq!(peers, Vec::from_iter(10..30));
}

#[test]
fn the_retries_of_peers_leave_half_of_the_places_to_new_circuits() {
    let mut node = behind_nat(Config::default());
    for peer in 10..26 {
        node.connect(&Remote::dialed(peer).relayed(Scope::Global));
        let stream = node.open(peer, DCUTR);
        node.fail(stream, Failure::TimedOut);
    }

    node.pass(secs(15));
    for peer in 10..26 {
        let stream = node.open(peer, DCUTR);
        assert_eq!(node.state(stream), if peer < 18 { State::Receiving } else { State::Reset });
    }
    node.connect(&Remote::dialed(FAR).relayed(Scope::Global));
    let stream = node.open(FAR, DCUTR);
    assert_eq!(node.state(stream), State::Receiving);
}

#[test]
fn the_listeners_port_is_tried_before_the_spare_one_if_the_nat_keeps_ports() {
    for keeps_ports in [true, false] {
        let mut node = node(Config::default());
        let spare = node.nat.spare_port();
        let observed = SocketAddr::new(OUTSIDE.ip(), if keeps_ports { spare } else { 5000 });
        node.connect(&Remote { local: (HOME.ip(), spare).into(), ..Remote::dialed(1) }.seeing(observed));
        node.connect(&Remote { role: Role::Listener, ..Remote::dialed(FAR) }.serving(DCUTR).relayed(Scope::Global));

        let from_spare = (spare, vec![observed, OUTSIDE]);
        let first = if keeps_ports { (PORT, vec![OUTSIDE]) } else { from_spare.clone() };
        for (port, named) in [first, from_spare] {
            let stream = only(node.take_opened());
            assert_eq!(sent(&node, stream), Message::Connect(named));
            node.send(stream, Message::Connect(vec![public_addr(FAR)]).encode());
            assert_matches!(only(node.take_commands()), Wish::Punch(punch) if punch.port == port);
            node.pass(WINDOW);
        }
    }
}

#[test]
fn the_dialer_takes_part_in_three_tries_one_at_a_time() {
    let mut node = relayed(Role::Dialer, Scope::Global);
    for _ in 0..3 {
        let stream = node.ask(FAR, DCUTR, Message::Connect(vec![public_addr(FAR)]).encode());
        let second = node.open(FAR, DCUTR);
        assert_eq!(node.state(second), State::Reset);
        node.send(stream, Message::Sync.encode());
    }
    let fourth = node.open(FAR, DCUTR);
    assert_eq!(node.state(fourth), State::Reset);
}

#[test]
fn a_peer_makes_the_node_dial_8_addresses_over_all_tries() {
    let addrs = |peers: &[usize]| Vec::from_iter(peers.iter().copied().map(public_addr));
    let mut node = relayed(Role::Listener, Scope::Global);
    assert_eq!(try_with(&mut node, addrs(&[1, 2, 3, 3, 4, 5])), addrs(&[1, 2, 3, 4, 5]));
    assert_eq!(try_with(&mut node, addrs(&[6, 7, 8, 9, 1])), addrs(&[6, 7, 8, 1]));
    assert_eq!(try_with(&mut node, addrs(&[10, 2])), addrs(&[2]));

    let mut node = relayed(Role::Dialer, Scope::Global);
    node.ask(FAR, DCUTR, Message::Connect((1..=9).map(public_addr).collect()).encode());
    assert_matches!(only(node.take_commands()), Wish::Punch(punch) if punch.addrs == addrs(&[1, 2, 3, 4, 5, 6, 7, 8]));
}

#[test]
fn private_addresses_are_dialed_only_for_a_near_peer_and_special_ones_never() {
    let private = ["10.0.0.1:1", "100.64.0.1:1", "[fd00::1]:1"].map(addr);
    let special =
        ["127.0.0.1:1", "0.0.0.0:1", "224.0.0.1:1", "255.255.255.255:1", "192.0.2.1:1", "8.8.8.8:0", "[::1]:1"];
    for (scope, expected) in [(Scope::Global, &[][..]), (Scope::Network, &private)] {
        let named = special.map(addr).into_iter().chain(private);
        assert_eq!(try_with(&mut relayed(Role::Listener, scope), named), expected);
    }
}

#[test]
fn own_addresses_are_never_dialed() {
    let neighbour = addr("9.9.9.9:5");
    assert_eq!(try_with(&mut relayed(Role::Listener, Scope::Network), [HOME, OUTSIDE, neighbour]), [neighbour]);
}

#[test]
fn the_private_address_is_named_only_to_a_near_peer() {
    for (scope, addrs) in [(Scope::Global, vec![OUTSIDE]), (Scope::Network, vec![OUTSIDE, HOME])] {
        let mut node = relayed(Role::Listener, scope);
        let stream = only(node.take_opened());
        assert_eq!(sent(&node, stream), Message::Connect(addrs));
    }
}

#[test]
fn the_node_names_at_most_8_addresses() {
    let mut node = behind_nat(Config { announce: (10..18).map(public_addr).map(multi).collect(), ..Config::default() });
    node.connect(&Remote::accepted(FAR).relayed(Scope::Global));
    let stream = only(node.take_opened());
    assert_eq!(sent(&node, stream), Message::Connect([OUTSIDE].into_iter().chain((10..17).map(public_addr)).collect()));
}

#[test]
fn the_listener_runs_16_punches_at_once_and_the_next_waits() {
    let mut node = behind_nat(Config::default());
    (10..27).for_each(|peer| node.connect(&Remote::accepted(peer).relayed(Scope::Global)));
    assert_eq!(node.take_opened().len(), 16);
    node.disconnect(10);
    let stream = only(node.take_opened());
    assert_eq!(node.streams[&stream].peer, 26);
}

#[test]
fn the_dialer_runs_16_punches_at_once_and_the_next_waits() {
    let dialed = |node: &mut Harness| {
        let is_dial = |wish: &&Wish| matches!(wish, Wish::Punch(punch) if !punch.window.is_zero());
        node.take_commands().iter().filter(is_dial).count()
    };
    let mut node = behind_nat(Config::default());
    for peer in 10..27 {
        node.connect(&Remote::dialed(peer).relayed(Scope::Global));
        let stream = node.ask(peer, DCUTR, Message::Connect(vec![public_addr(peer)]).encode());
        node.send(stream, Message::Sync.encode());
    }
    assert_eq!(dialed(&mut node), 16);
    // The dials of a try go on if the peer only opens the stream of the next.
    node.open(11, DCUTR);
    assert_eq!(dialed(&mut node), 0);
    node.disconnect(10);
    assert_eq!(dialed(&mut node), 1);
}

#[test]
fn the_punch_that_has_waited_longest_gets_the_next_place() {
    for waiting in [[30, 31], [31, 30]] {
        let mut node = behind_nat(Config::default());
        for peer in (10..26).chain(waiting) {
            node.connect(&Remote::accepted(peer).relayed(Scope::Global));
            node.pass(millis(1));
        }
        let running = node.take_opened();

        // The next try of a peer that has had its turn waits behind both.
        node.fail(running[0], Failure::Reset);
        let stream = only(node.take_opened());
        assert_eq!(node.streams[&stream].peer, waiting[0]);
    }
}

#[test]
fn a_punch_is_refused_on_a_direct_connection_and_by_the_listener_of_a_circuit() {
    let mut node = relayed(Role::Listener, Scope::Global);
    let own = only(node.take_opened());
    node.send(own, Message::Connect(Vec::new()).encode());
    for peer in [1, FAR] {
        let stream = node.open(peer, DCUTR);
        assert_eq!(node.state(stream), State::Reset);
    }
}

#[test]
fn a_message_out_of_turn_ends_all_tries() {
    for role in [Role::Listener, Role::Dialer] {
        let mut node = relayed(role, Scope::Global);
        let stream = node.opened.pop().unwrap_or_else(|| node.open(FAR, DCUTR));
        node.send(stream, Message::Sync.encode());
        assert_eq!(node.state(stream), VIOLATION);
        node.pass(HOUR);
        assert_eq!((node.take_commands(), node.opened), (vec![Wish::StayRelayed(peer_id(FAR))], vec![]));
    }
}

#[test]
fn a_missing_protocol_is_tried_once_more_when_the_peer_lists_it() {
    let (mut node, peer) = (behind_nat(Config::default()), Remote::accepted(FAR).relayed(Scope::Global));
    node.connect(&peer);
    for _ in 0..2 {
        let stream = only(node.take_opened());
        node.fail(stream, Failure::Unsupported);
        node.pass(secs(6));
        assert_eq!(node.opened, []);
        node.identify(&peer.clone().serving(DCUTR));
    }
    assert_eq!(node.opened, []);
}

#[test]
fn a_reset_is_tried_again_but_a_missing_answer_is_not() {
    for (failure, tries) in [(Failure::Reset, 1), (Failure::TimedOut, 0)] {
        let mut node = relayed(Role::Listener, Scope::Global);
        let stream = only(node.take_opened());
        node.fail(stream, failure);
        assert_eq!(node.opened.len(), tries, "{failure:?}");
    }
}

#[test]
fn the_dialer_waits_5_seconds_for_a_try_and_still_takes_a_late_one() {
    let mut node = relayed(Role::Dialer, Scope::Global);
    node.pass(secs(5) - TICK);
    assert_eq!(node.take_commands(), []);
    node.pass(TICK);
    assert_eq!(node.take_commands(), [Wish::StayRelayed(peer_id(FAR))]);
    node.ask(FAR, DCUTR, Message::Connect(vec![public_addr(FAR)]).encode());
    assert_eq!(node.take_commands(), [punch(Role::Dialer, Duration::ZERO)]);
}

#[test]
fn the_listener_waits_until_its_relay_has_observed_it() {
    let mut node = node(Config::default());
    node.connect(&Remote::dialed(1));
    node.connect(&Remote::accepted(FAR).relayed(Scope::Global));
    assert_eq!(node.opened, []);
    node.identify(&Remote::dialed(1).seeing(OUTSIDE));
    assert_eq!(node.opened.len(), 1);
}

#[test]
fn a_listener_behind_a_symmetric_nat_tries_once() {
    let mut node = relayed(Role::Listener, Scope::Global);
    node.connect(&Remote::dialed(3).seeing(addr("9.9.9.9:5")));
    try_with(&mut node, [public_addr(FAR)]);
    assert_eq!((node.take_commands(), node.opened), (vec![Wish::StayRelayed(peer_id(FAR))], vec![]));
}

#[test]
fn four_announced_public_addresses_are_dialed_once_and_count_among_the_8() {
    let mut node = behind_nat(Config::default());
    let mut far = Remote::accepted(FAR).serving(DCUTR).relayed(Scope::Global);
    let announced = [addr("10.0.0.1:1")].into_iter().chain((2..=6).map(public_addr));
    far.info.as_mut().unwrap().listen_addrs = announced.map(multi).collect();
    node.connect(&far);
    try_with(&mut node, []);
    let plain =
        |peer| Wish::Dial { addr: multi(public_addr(peer)).with_peer(peer_id(FAR)).unwrap(), scope: Scope::Global };
    assert_eq!(node.take_commands(), [2, 3, 4, 5].map(plain));
    assert_eq!(try_with(&mut node, (10..15).map(public_addr)), [10, 11, 12, 13].map(public_addr));
    assert_eq!(node.take_commands(), []);
}

#[test]
fn a_peer_that_does_not_punch_is_dialed_at_once() {
    let mut node = behind_nat(Config::default());
    let mut far = Remote::dialed(FAR).relayed(Scope::Global);
    far.info.get_or_insert_default().listen_addrs = vec![multi(public_addr(FAR))];
    node.connect(&far);
    assert_eq!(node.take_commands(), [Wish::Dial { addr: relay_addr(FAR), scope: Scope::Global }]);
}

#[test]
fn without_hole_punching_a_relayed_peer_learns_no_address() {
    let mut node = behind_nat(Config { hole_punching: false, ..Config::default() });
    node.connect(&Remote::accepted(FAR).serving(DCUTR).relayed(Scope::Global));
    assert_eq!((node.take_commands(), node.opened), (vec![Wish::StayRelayed(peer_id(FAR))], vec![]));
}

#[test]
fn an_address_that_the_user_announces_is_not_dialed() {
    let mut node = behind_nat(Config { announce: vec![multi(public_addr(7))], ..Config::default() });
    node.connect(&Remote::accepted(FAR).relayed(Scope::Global));
    assert_eq!(try_with(&mut node, [7, 8].map(public_addr)), [public_addr(8)]);
}

#[test]
fn a_relay_whose_stale_observation_has_spoiled_a_punch_is_dialed_again_once_its_circuit_has_ended() {
    for is_stale in [false, true] {
        let mut node = client(&[1]);
        let relay = Remote::dialed(1).seeing(OUTSIDE);
        node.join(&relay, None);
        node.take_commands();
        if is_stale {
            let mut info = relay.remote_info().unwrap();
            info.mark_observation_stale();
            node.call(|nat, now| nat.handle_identified(now, &peer_id(1), &info));
        }

        node.connect(&Remote::accepted(FAR).serving(DCUTR).relayed(Scope::Global));
        try_with(&mut node, [public_addr(FAR)]);
        assert_eq!(node.take_commands(), []);
        node.disconnect(FAR);
        assert_eq!(node.take_commands(), Vec::from_iter(is_stale.then_some(Wish::Reconnect(peer_id(1)))));
    }
}
