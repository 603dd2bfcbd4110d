//! Machines of all three forms on nodes. The carrier's policy is tested in core.

use std::{assert_matches, pin::pin, time::Duration};

use bytes::Bytes;
use futures_util::{
    AsyncReadExt, FutureExt,
    future::{Either, select},
};
use septa_core::{
    Role,
    testing::{
        machines::{Courier, Messages, PROBE, Probe, Questions, Receipt, Seen, Steps},
        swarm::peer_id,
    },
};
use septa_driver::{
    machine::{Failure, Limits, Opening, Question, Runnable, Running, Step, Wish},
    node::{AcceptError, Intent, MAX_WAITING_EVENTS},
};

use crate::{
    node::{LONG, Nodes},
    scripted::scripted,
    world::{calm, conditions},
};

const SECOND: Duration = Duration::from_secs(1);

/// Fails a test that hangs. Keep-alives would otherwise keep the simulation running up to its step limit.
async fn bounded<T>(world: &Nodes, test: impl Future<Output = T>) -> T {
    match select(pin!(test), pin!(world.sleep(10 * LONG))).await {
        Either::Left((output, _)) => output,
        Either::Right(_) => panic!("the test hangs"),
    }
}

/// Two listening nodes that know each other's address, each with a probe.
async fn probes<F: Default + Send + 'static, K>(world: &Nodes, limits: Limits) -> [Running<Probe<F>>; 2]
where
    Probe<F>: Runnable<K, Event = Seen>,
{
    for (number, other) in [(0, 1), (1, 0)] {
        let addr = world.nodes[number].bind(&world.addr(number as u32)).await.unwrap();
        world.nodes[other].add_peer(world.peer(number), &[addr], Intent::Dormant).unwrap();
    }
    [0, 1].map(|number| world.nodes[number].run(Probe { limits, ..Probe::default() }).unwrap())
}

async fn connected(world: &Nodes, limits: Limits) -> [Running<Probe<Messages>>; 2] {
    let [alice, bob] = probes::<Messages, _>(world, limits).await;
    alice.with(|probe, _| probe.wishes.push_back(Wish::Keep(world.peer(1))));
    assert_eq!(alice.next().await, Some(Seen::Peer(world.peer(1), PROBE)));
    assert_eq!(bob.next().await, Some(Seen::Peer(world.peer(0), PROBE)));
    [alice, bob]
}

#[test]
fn a_courier_dials_times_out_reopens_and_refuses_messages_when_full() {
    for conditions in conditions(4) {
        let world = Nodes::new(conditions, 3);
        world.run(async {
            world.nodes[1].bind(&world.addr(1)).await.unwrap();
            let [alice, bob] = [0, 1].map(|number| world.nodes[number].run(Courier::default()).unwrap());
            let send = |to: u32, body: &'static str| {
                alice
                    .with(|courier, now| courier.send(now, world.peer(to as usize), world.addr(to), body.into()))
                    .unwrap()
            };
            let lost = send(2, "no listener");
            assert_eq!(alice.next().await, Some(Receipt::Unreachable(lost)));
            for sent in ["a", "b", "c", "d"].map(|body| send(1, body)) {
                assert_eq!(alice.next().await, Some(Receipt::Delivered(sent)));
            }
            let refused = send(1, "e");
            assert_eq!(alice.next().await, Some(Receipt::TimedOut(refused)));

            // The restart resets the stream in which this message waits.
            let resent = send(1, "f");
            world.sleep(SECOND).await;
            bob.stop().await;
            assert_eq!(bob.with(|courier, _| courier.take()), ["a", "b", "c", "d"]);
            let bob = world.nodes[1].run(Courier::default()).unwrap();
            assert_eq!(alice.next().await, Some(Receipt::Delivered(resent)), "{conditions:?}");
            assert_eq!(bob.with(|courier, _| courier.take()), ["f"]);
        });
        world.end();
    }
}

#[test]
fn a_peer_arrives_with_its_record_shows_signs_of_life_and_returns() {
    let world = Nodes::new(calm(), 2);
    world.run(async {
        let ([alice, _bob], peer) = (connected(&world, Limits::default()).await, world.peer(1));
        let (arrival, updates) = alice.with(|probe, _| (probe.connected[&peer].clone(), probe.updates));
        assert_eq!((arrival.role, arrival.record().unwrap().addrs(), updates), (Role::Dialer, &[world.addr(1)][..], 0));
        let connection = world.nodes[0].connection(&peer).unwrap();
        assert_eq!(Some(arrival.channel_binding), connection.channel_binding());

        let _announced = world.nodes[1].accept(crate::world::OTHER).unwrap();
        assert!(alice.until(|probe| probe.updates == 1).await);

        world.sleep(SECOND).await;
        connection.ping().await.unwrap();
        let heard = world.hosts[0].now();
        world.sleep(SECOND).await;
        alice.with(|probe, _| probe.wishes.push_back(Wish::LastHeard(peer)));
        assert_eq!(alice.next().await, Some(Seen::LastHeard(Some(heard))));

        world.simulation.reset_connections();
        assert_eq!([alice.next().await, alice.next().await], [Seen::Gone(peer), Seen::Peer(peer, PROBE)].map(Some));
    });
    world.end();
}

#[test]
fn after_crossing_dials_messages_flow_on_the_connection_that_stays() {
    for conditions in conditions(8) {
        let world = Nodes::new(conditions, 2);
        world.run(async {
            let both = probes::<Messages, _>(&world, Limits::default()).await;
            (0..2)
                .for_each(|end| both[end].with(|probe, _| probe.wishes.push_back(Wish::Connect(world.peer(1 - end)))));
            for body in ["beat"; 20].into_iter().chain(["last"]) {
                both.iter().for_each(|end| end.with(|probe, _| probe.form.broadcast(body)));
                world.sleep(SECOND).await;
            }
            for (end, node) in both.iter().zip(&world.nodes) {
                let last = std::iter::from_fn(|| end.next().now_or_never()?).last();
                assert_eq!((last, node.stats().connections), (Some(Seen::Message("last".into())), 1), "{conditions:?}");
            }
        });
        world.end();
    }
}

#[test]
fn a_slow_application_holds_the_sender_back_and_loses_nothing() {
    let world = Nodes::new(calm(), 2);
    world.run(bounded(&world, async {
        let [alice, bob] = connected(&world, Limits { max_events: 3, ..Limits::default() }).await;
        let body = |number: u8| Bytes::from(vec![number; 20_000]);
        alice.with(|probe, _| (100..200).for_each(|number| probe.form.broadcast(body(number))));
        world.sleep(SECOND).await;
        assert!(alice.with(|probe, _| probe.form.queued()) > 50);
        for number in 100..200 {
            assert!(bob.next().await == Some(Seen::Message(body(number))));
        }
    }));
    world.end();
}

#[test]
fn a_machine_ends_with_its_handle_or_its_node_and_can_start_late() {
    let world = Nodes::new(calm(), 2);
    world.run(bounded(&world, async {
        let ([alice, bob], peer) = (connected(&world, Limits::default()).await, world.peer(0));
        let run = || world.nodes[0].run(Probe::<Messages>::default());
        assert_eq!(run().err(), Some(AcceptError::Taken { protocol: PROBE }));
        alice.with(|probe, _| probe.form.broadcast("bye"));
        drop(alice);
        assert_eq!([bob.next().await, bob.next().await], [Seen::Message("bye".into()), Seen::Gone(peer)].map(Some));

        world.sleep(LONG).await;
        let alice = run().unwrap();
        assert_eq!(bob.next().await, Some(Seen::Peer(peer, PROBE)));
        assert_eq!(alice.next().await, Some(Seen::Peer(world.peer(1), PROBE)));
        world.nodes[0].shutdown_gracefully(LONG).await.unwrap();
        assert_eq!([alice.next().await, alice.next().await], [Some(Seen::Gone(world.peer(1))), None]);
        assert_eq!(run().err(), Some(AcceptError::ShutDown));
    }));
    world.end();
}

#[test]
fn a_panic_ends_only_the_machine() {
    let world = Nodes::new(calm(), 2);
    let outcome = world.simulation.block_on(bounded(&world, async {
        let [alice, bob] = connected(&world, Limits::default()).await;
        // The probe panics at a message above its limit, which the carrier has read only once.
        bob.with(|probe, _| probe.limits.max_message_len = 0);
        alice.with(|probe, _| probe.form.broadcast("x"));
        assert!(!bob.until(|_| false).await);
        assert_eq!(alice.next().await, Some(Seen::Gone(world.peer(1))));
        world.nodes[0].connection(&world.peer(1)).unwrap().ping().await
    }));
    assert_matches!(outcome, Ok(Ok(_)));
    assert_eq!(world.nodes[1].health().panicked_tasks, 1);
}

#[test]
fn every_dial_has_an_outcome_when_the_events_of_the_node_overflow() {
    let world = Nodes::new(calm(), 2);
    world.run(async {
        let alice = world.nodes[0].run(Probe::<Messages>::default()).unwrap();
        let peers = (0..MAX_WAITING_EVENTS + 100).map(peer_id);
        let wishes = |peer| [Wish::Learn { peer, addr: world.addr(1), source: None }, Wish::Connect(peer)];
        alice.with(|probe, _| probe.wishes.extend(peers.clone().flat_map(wishes)));
        for _ in peers {
            assert_matches!(alice.next().await, Some(Seen::DialFailed { .. }));
        }
    });
    world.end();
}

#[test]
fn an_exchange_dials_defers_and_fails() {
    for conditions in conditions(4) {
        let world = Nodes::new(conditions, 3);
        world.run(async {
            let [alice, bob] = probes::<Questions, _>(&world, Limits::default()).await;
            let ask = async |to, body: &'static str, expected: Result<&'static str, Failure>| {
                let request = Question { id: 1, to: world.peer(to), body: body.into(), timeout: 5 * SECOND };
                alice.with(|probe, _| probe.form.unasked.push_back(request));
                assert_eq!(alice.next().await, Some(Seen::Answer(1, expected.map(Bytes::from))), "{conditions:?}");
            };
            ask(1, "echo", Ok("echo")).await;
            ask(2, "echo", Err(Failure::Unreachable)).await;
            ask(1, "", Err(Failure::Closed)).await;
            ask(1, "?", Err(Failure::TimedOut)).await;
            world.sleep(SECOND).await;
            assert!(bob.with(|probe, _| probe.form.deferred.is_empty()));
            bob.with(|probe, _| probe.form.replies = true);
            ask(1, "?", Ok("?")).await;
            bob.stop().await;
            ask(1, "echo", Err(Failure::Unsupported)).await;
        });
        world.end();
    }
}

#[test]
fn a_dialogue_hands_its_stream_over() {
    for conditions in conditions(4) {
        let world = Nodes::new(conditions, 2);
        world.run(async {
            let [alice, bob] = probes::<Steps, _>(&world, Limits::default()).await;
            bob.with(|probe, _| probe.form.script = vec![Step::Receive, Step::Send("ok".into()), Step::HandOver]);
            alice.with(|probe, _| {
                probe.form.script = vec![Step::Send("connect".into()), Step::Receive, Step::HandOver];
                probe.form.openings.push_back(Opening { to: world.peer(1), timeout: LONG });
            });
            let mut far = bob.next_stream().await.unwrap().stream;
            far.send(b"early").await.unwrap();
            let mut near = alice.next_stream().await.unwrap().stream;
            drop((alice, bob));
            world.sleep(2 * LONG).await;
            far.send(b" and late").await.unwrap();
            far.finish().unwrap();
            let mut raw = String::new();
            near.read_to_string(&mut raw).await.unwrap();
            assert_eq!(raw, "early and late");
        });
        world.end();
    }
}

#[test]
fn a_peer_that_refuses_identify_arrives_at_once() {
    let world = Nodes::new(calm(), 2);
    world.run(async {
        world.nodes[1].bind(&world.addr(1)).await.unwrap();
        let bob = world.nodes[1].run(Probe::<Messages>::default()).unwrap();
        let stranger = scripted(world.hosts[0].clone(), world.addr(1).socket_addr().unwrap(), [], |_, _| None);
        let mut stranger = pin!(stranger);
        select(&mut stranger, pin!(world.sleep(SECOND))).await;
        let arrivals = bob.with(|probe, _| Vec::from_iter(probe.connected.values().map(|peer| peer.info.clone())));
        assert_eq!(arrivals, [None]);
    });
}
