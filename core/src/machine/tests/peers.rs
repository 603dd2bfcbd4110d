//! Peers that come, move and leave, and commands.

use alloc::vec::Vec;
use core::time::Duration;

use super::world::{SECOND, World, message, probes};
use crate::{
    Host, Instant, Role, Seed, SignedPeerRecord,
    connection::{self, DenyReason},
    crypto::RustCrypto,
    machine::{Limits, Wish},
    node::{self, DialFailure, Dialed, Intent, Node, PeerState, Scope},
    protocol::identify::Info,
    testing::{
        credentials,
        hosts::{LATENCY, addr, peer},
        identity,
        machines::{Messages, PROBE, Probe, Seen},
    },
};

fn world(hosts: usize) -> World<Probe<Messages>> {
    World::new(hosts, probes(hosts, Limits::default()))
}

fn learn(host: usize) -> Wish {
    Wish::Learn { peer: peer(host), addr: addr(host), source: None }
}

fn binding(world: &mut World<Probe<Messages>>, host: usize) -> [u8; 32] {
    world.machine(host).connected[&peer(1 - host)].channel_binding
}

#[test]
fn a_peer_arrives_with_binding_role_addresses_and_record_and_can_update_them() {
    let mut world = world(2);
    let record = SignedPeerRecord::seal(&identity(2), &RustCrypto, Default::default(), 1, &[addr(1)]).unwrap();
    let info = Info { signed_peer_record: Some(record.envelope().to_vec()), ..Info::default() };
    world.net.hosts[1].announce(info).unwrap();
    let world = &mut world.star();
    let arrival = world.machine(0).connected[&peer(1)].clone();
    assert_eq!((arrival.role, arrival.addrs(), arrival.record()), (Role::Listener, &[addr(1)][..], Some(&record)));
    assert_eq!((arrival.channel_binding, world.machine(0).updates), (binding(world, 1), 0));

    world.net.hosts[1].announce(Info { listen_addrs: [addr(9)].into(), ..Info::default() }).unwrap();
    world.run(10 * SECOND);
    assert_eq!(world.machine(0).connected[&peer(1)].addrs(), [addr(9)]);
}

#[test]
fn a_peer_that_is_slow_to_identify_itself_arrives_first() {
    let limits = Limits { identify_timeout: Duration::from_millis(1), ..Limits::default() };
    let mut world = World::new(2, probes::<Messages>(2, limits)).star();
    assert_eq!(world.machine(1).updates, 1);
}

#[test]
fn a_peer_that_refuses_identify_arrives_at_once() {
    let mut world = World::new(2, probes::<Messages>(1, Limits::default()));
    let node = Node::new(node::Config::default(), peer(1), Instant::EPOCH, Seed::from_bytes([9; 32])).unwrap();
    world.net.hosts[1] = Host::bare(node, connection::Config::default(), credentials(2), Instant::EPOCH);
    world.net.keep(1, 0);
    world.run(10 * LATENCY);
    assert!(world.machine(0).connected.contains_key(&peer(1)));
}

#[test]
fn the_last_messages_of_a_peer_come_before_it_is_gone() {
    let mut world = world(2).star();
    (0..100).for_each(|_| world.machine(1).form.broadcast("bye"));
    world.machine(1).wishes.push_back(Wish::Disconnect(peer(0)));
    let mut seen = world.next_events(0);
    assert_eq!(seen.pop(), Some(Seen::Gone(peer(1))));
    assert_eq!(seen, alloc::vec![message("bye"); 100]);
    assert!(world.machine(0).connected.is_empty());
    world.run(30 * SECOND);
    assert_eq!((world.net.hosts[0].held(), world.net.hosts[1].held()), (0, 0));
}

#[test]
fn a_peer_that_reconnects_goes_and_arrives_with_a_new_binding() {
    let world = &mut world(2).star();
    let old = binding(world, 0);
    world.net.cut(world.net.sockets[0]);
    world.run(10 * SECOND);
    assert_eq!(world.events(0), [Seen::Gone(peer(1)), Seen::Peer(peer(1), PROBE)]);
    assert_ne!(binding(world, 0), old);
}

#[test]
fn after_crossing_dials_both_ends_use_the_connection_that_stays() {
    for (first, delay) in (0..2).flat_map(|first| (0..8).map(move |delay| (first, LATENCY / 2 * delay))) {
        let world =
            &mut World::new(2, probes::<Messages>(2, Limits { identify_timeout: Duration::ZERO, ..Limits::default() }));
        world.net.keep(first, 1 - first);
        world.run(delay);
        world.net.keep(1 - first, first);
        world.run(SECOND / 4);
        // Traffic would keep a retiring connection open.
        for _ in 0..10 {
            (0..2).for_each(|host| world.machine(host).form.broadcast("beat"));
            world.run(SECOND);
            assert!((0..2).all(|host| world.events(host).contains(&message("beat"))), "{first}, {delay:?}");
        }
        assert_eq!((world.net.sockets.len(), binding(world, 0)), (2, binding(world, 1)));
    }
}

#[test]
fn every_dial_has_one_outcome() {
    let mut world = world(2);
    world.machine(0).wishes.extend([learn(1), learn(7)]);
    world.machine(0).wishes.extend([8, 7, 7, 1].map(|host| Wish::Connect(peer(host))));
    let failed = |host, attempts| Seen::DialFailed { peer: peer(host), attempts };
    assert_eq!(world.next_events(0), [failed(8, 0), failed(7, 1), Seen::Peer(peer(1), PROBE)]);
    world.machine(0).wishes.extend([Wish::Connect(peer(1)), Wish::Disconnect(peer(1))]);
    assert_eq!(world.next_events(0), [Seen::Gone(peer(1))]);
}

#[test]
fn a_kept_peer_is_dialed_again_until_it_is_released_and_nothing_is_stored() {
    let mut world = world(2);
    world.machine(0).wishes.push_back(Wish::Keep(peer(1)));
    world.run(SECOND);
    for (wish, state) in [(learn(1), PeerState::Established), (Wish::Release(peer(1)), PeerState::Disconnected)] {
        world.machine(0).wishes.push_back(wish);
        world.run(30 * SECOND);
        world.net.cut(world.net.sockets[0]);
        world.run(60 * SECOND);
        let node = world.net.hosts[0].node();
        assert_eq!((node.state(&peer(1)), node.book().intent(&peer(1))), (state, Some(Intent::Dormant)));
    }
}

#[test]
fn a_full_machine_has_five_seconds_for_the_last_messages_of_a_peer() {
    for (disconnects, wait, count) in [(true, 4, 10), (false, 4, 10), (true, 6, 0), (false, 6, 0)] {
        let mut world = world(2).star();
        world.machine(0).form.set_full(true);
        (0..10).for_each(|_| world.machine(1).form.broadcast([7; 4000].to_vec()));
        let (now, host) = (world.net.now, &mut world.net.hosts[1]);
        world.carriers.pop().unwrap().stop(now, host);
        if disconnects {
            host.shutdown_gracefully(now, 60 * SECOND)
        } else {
            host.serve(now, &Default::default())
        }
        world.run(wait * SECOND);
        world.machine(0).form.set_full(false);
        let mut seen = world.next_events(0);
        assert_eq!((seen.pop(), seen.len()), (Some(Seen::Gone(peer(1))), count), "{disconnects}, {wait}");
    }
}

#[test]
fn a_peer_cannot_teach_a_loopback_address_and_can_be_reported() {
    let mut world = world(2).star();
    let named = |addr| Wish::Learn { peer: peer(5), addr, source: Some(peer(1)) };
    let loopback = "/ip4/127.0.0.1/tcp/9".parse().unwrap();
    world.machine(0).wishes.extend([named(loopback), named(addr(5)), Wish::Report(peer(1))]);
    world.run(SECOND);
    assert_eq!(Vec::from_iter(world.net.hosts[0].node().book().dial_addrs(&peer(5))), [&addr(5)]);
    assert!(world.has_reported(1));
}

#[test]
fn bytes_that_the_machine_has_not_read_are_a_sign_of_life() {
    let mut world = world(2).star();
    world.machine(0).form.set_full(true);
    world.machine(1).form.broadcast("unread");
    let heard = world.net.now.saturating_add(LATENCY);
    world.run(2 * SECOND);
    world.machine(0).wishes.extend([Wish::LastHeard(peer(1)), Wish::LastHeard(peer(5))]);
    assert_eq!(world.next_events(0), [Seen::LastHeard(Some(heard)), Seen::LastHeard(None)]);
}

#[test]
fn dialing_the_address_of_a_connected_peer_confirms_it_and_disturbs_neither_end() {
    let world = &mut world(2);
    let dial = |host| Wish::Dial { addr: addr(host), scope: Scope::Machine };
    let reached = |host| Seen::Dialed(Dialed { addr: addr(host), reached: [peer(host)].into(), failed: Vec::new() });
    world.machine(0).wishes.push_back(dial(1));
    assert_eq!(world.next_events(0), [reached(1), Seen::Peer(peer(1), PROBE)]);
    assert_eq!(world.events(1), [Seen::Peer(peer(0), PROBE)]);
    for (from, to) in [(0, 1), (1, 0)] {
        world.machine(from).wishes.extend([dial(to), dial(to)]);
        assert_eq!(world.next_events(from), [reached(to)]);
        assert_eq!((world.events(to), world.net.hosts[to].node().stats().counters.connections_opened), (Vec::new(), 1));
    }
    world.machine(0).wishes.push_back(dial(0));
    assert_eq!(
        world.next_events(0),
        [Seen::Dialed(Dialed::failure(addr(0), DialFailure::Denied(DenyReason::SelfDial)))]
    );
}
