//! Listeners that fail, and the limits of connections.

use std::{assert_matches, io, time::Duration};

use septa_core::{Identity, connection::DenyReason};
use septa_driver::{
    Node,
    node::{Config, DialFailure, Event, EventFilter, EventKind, ReachError},
};

use crate::world::{World, calm};

#[test]
fn failing_accepts_are_reported_and_tried_again_ever_more_slowly() {
    let world = World::new(calm());
    let mut events = world.bob.subscribe(EventFilter::new().kind(EventKind::Failing).kind(EventKind::Recovered));
    world.run(async {
        let addr = world.listen().await;
        // After a success, the pauses start again from the shortest.
        for pauses in [&[5, 10, 20, 40, 80, 160, 320, 640, 1000, 1000][..], &[5]] {
            let before = world.simulation.now();
            world.simulation.fail_accepts(addr.socket_addr().unwrap(), io::ErrorKind::Other, pauses.len() as _);
            assert_matches!(events.next().await, Some(Event::Failing { .. }));
            assert_matches!(events.next().await, Some(Event::Recovered { .. }));
            let took = world.simulation.now().saturating_duration_since(before);
            assert_eq!(took, Duration::from_millis(pauses.iter().sum()));
        }
        world.alice.connect_to(&addr).await.unwrap();
    });
    world.end();
}

#[test]
fn a_listener_that_backs_off_ends_at_once() {
    let world = World::new(calm());
    world.run(async {
        world.listen().await;
        world.simulation.fail_accepts(world.bob_addr().socket_addr().unwrap(), io::ErrorKind::Other, 1000);
        world.simulation.sleep(Duration::from_secs(30)).await;
        let before = world.simulation.now();
        world.bob.shutdown_gracefully(Duration::from_secs(5)).await.unwrap();
        assert_eq!(world.simulation.now(), before);
    });
    world.end();
}

#[test]
fn silent_dialers_hold_up_handshakes_no_longer_than_their_deadline() {
    let config = Config { max_pending_inbound: 2, ..Config::default() };
    let world = World::with(calm(), |alice| alice, |bob| bob.config(config));
    world.run(async {
        let addr = world.listen().await;
        let mut silent = Vec::new();
        for _ in 0..2 {
            silent.push(world.alice.runtime().connect(addr.socket_addr().unwrap()).await.unwrap());
        }
        world.simulation.sleep(Duration::from_secs(9)).await;
        assert_eq!(world.bob.stats().connections, 2);
        world.simulation.sleep(Duration::from_millis(1001)).await;
        assert_eq!(world.bob.stats().connections, 0);
        world.alice.connect_to(&addr).await.unwrap();
    });
    world.end();
}

pub(crate) fn one_connection() -> Config {
    let limits = Config { max_connections: 1, max_inbound: 1, reserved_connections: 0, ..Config::default() };
    Config { high_watermark: 1, low_watermark: 1, ..limits }
}

fn carol(world: &World) -> Node {
    Node::builder(Identity::from_ed25519_seed([3; 32])).build(world.simulation.host("carol")).unwrap()
}

#[test]
fn inbound_connections_beyond_the_limit_are_dropped_and_reported() {
    let world = World::with(calm(), |alice| alice, |bob| bob.config(one_connection()));
    let carol = carol(&world);
    let mut limits = world.bob.subscribe(EventFilter::new().kind(EventKind::LimitReached));
    world.run(async {
        let (near, _far) = world.connected().await;
        let addr = world.bob.listen_addrs().remove(0);
        assert!(carol.connect_to(&addr).await.is_err());
        assert_matches!(limits.next().await, Some(Event::LimitReached { .. }));
        // A connection that ends makes room.
        near.close(0);
        world.simulation.sleep(Duration::from_secs(3)).await;
        carol.connect_to(&addr).await.unwrap();
    });
    world.end();
}

#[test]
fn outbound_connections_beyond_the_limit_are_refused() {
    let world = World::with(calm(), |alice| alice.config(one_connection()), |bob| bob);
    let carol = carol(&world);
    world.run(async {
        let (near, _far) = world.connected().await;
        let addr = carol.bind("/ip4/10.0.0.3/tcp/4001").await.unwrap();
        let error = world.alice.connect_to(&addr).await.unwrap_err();
        let denied = DialFailure::Denied(DenyReason::Limit);
        assert_matches!(&error, ReachError::Failed { attempts, .. } if attempts[0].why == denied);
        near.close(0);
        world.simulation.sleep(Duration::from_secs(3)).await;
        world.alice.connect_to(&addr).await.unwrap();
    });
    world.end();
}
